"""Installs the tools, builds, and runs the tests and checks. Scripts/test.sh has the usage."""

import argparse
import os
import re
import shutil
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

from . import checks, processes, suites
from .report import Report

PROGRESS_SECONDS: int = 30


def only_target(filters: list[re.Pattern[str]]) -> str | None:
    """The test target that contains everything that the filters select, if they name one."""
    if len(filters) != 1 or "|" in filters[0].pattern:
        return None
    name = re.split(r"\W", filters[0].pattern.removeprefix("^"))[0]
    return name if f'/{name}"' in Path("Package.swift").read_text() and name.endswith("Tests") else None


def build(target: str | None, report: Report) -> bool:
    report.say(f"building {target or 'the programs and tests'} (logs: {processes.LOGS})")
    began = time.monotonic()
    result = ThreadPoolExecutor(1).submit(
        processes.run, "build", ["Scripts/swiftpm.sh", "build", "release", "--product", "martletPackageTests"],
        {"MARTLET_TEST_TARGET": target} if target else {},
    )
    while wait([result], PROGRESS_SECONDS).not_done:
        report.say(processes.log_of("build").read_text(errors="replace").strip().rpartition("\n")[2][:100])
    report.ended("build", result.result(), time.monotonic() - began)
    return result.result()


def main() -> int:
    parser = argparse.ArgumentParser(prog="Scripts/test.sh")
    parser.add_argument("--filter", action="append", default=[], type=re.compile)
    parser.add_argument("--skip", action="append", default=[], type=re.compile)
    options = parser.parse_args()
    is_whole = not options.filter and not options.skip

    shutil.rmtree(processes.LOGS, ignore_errors=True)
    processes.LOGS.mkdir(parents=True)
    report = Report()
    # A whole run installs its tools during the build. Otherwise each test installs what it needs.
    os.environ["MARTLET_TEST_TOOLS"] = "check" if is_whole else "install"
    pool = ThreadPoolExecutor(1)
    installs = [pool.submit(processes.run, "tools", ["Scripts/test-tools.sh", "install"])] if is_whole else []
    if not build(only_target(options.filter), report):
        return report.summarize()
    if not all(install.result() for install in installs):
        if os.environ.get("CI"):
            report.failed.append("tools")
            return report.summarize()
        for line in processes.log_of("tools").read_text(errors="replace").splitlines():
            if " is missing: " in line:
                report.say(line)

    tests = [
        test for test in suites.list_tests()
        if (not options.filter or any(pattern.search(test) for pattern in options.filter))
        and not any(pattern.search(test) for pattern in options.skip)
    ]
    if not tests:
        sys.exit("no test matches; names have the form TARGET.SUITE/FUNCTION(), such as RaftCoreTests.ScriptTests")
    report.total = len(tests)
    background = checks.start_all(report) if is_whole else []
    suites.run_all(tests, report)
    for check in background:
        check.result()
    return report.summarize()


if __name__ == "__main__":
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, signal.default_int_handler)
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
    finally:
        processes.stop_all()
