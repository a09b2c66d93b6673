"""Installs the tools, builds, and runs the tests and checks. Scripts/test.sh has the usage."""

import argparse
import fcntl
import os
import re
import shutil
import signal
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

from . import checks, processes, suites
from .report import Report

PROGRESS_SECONDS: int = 30


def pattern(text: str) -> re.Pattern[str]:
    if not text:
        raise argparse.ArgumentTypeError("the regular expression is empty")
    try:
        return re.compile(text)
    except re.error as error:
        raise argparse.ArgumentTypeError(f"invalid regular expression: {error}") from None


def select(tests: list[str], filters: list[re.Pattern[str]], skips: list[re.Pattern[str]]) -> list[str]:
    selected = [
        test for test in tests
        if (not filters or any(one.search(test) for one in filters)) and not any(one.search(test) for one in skips)
    ]
    if not selected or not all(any(map(one.search, selected)) for one in filters):
        sys.exit("a filter matches no test; names have the form TARGET.SUITE/FUNCTION()")
    for test, count in Counter(selected).items():
        if count > 1:
            sys.exit(f"{count} tests are named {test}, so their results cannot be told apart; rename one")
    return selected


def only_target(filters: list[re.Pattern[str]]) -> str | None:
    """The test target whose name starts the only filter. Other targets are neither built nor run."""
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
        last_line = processes.log_of("build").read_text(errors="replace").strip().rpartition("\n")[2]
        report.say(last_line[:100] or "planning the build")
    report.ended("build", result.result(), time.monotonic() - began)
    return result.result()


def main() -> int:
    parser = argparse.ArgumentParser(prog="Scripts/test.sh")
    parser.add_argument("--filter", action="append", default=[], type=pattern)
    parser.add_argument("--skip", action="append", default=[], type=pattern)
    options = parser.parse_args()
    is_whole = not options.filter and not options.skip

    # Another run would replace the logs and the test bundle. The lock lasts until this process exits.
    processes.LOGS.parent.mkdir(exist_ok=True)
    try:
        fcntl.flock(os.open(f"{processes.LOGS}.lock", os.O_CREAT), fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        sys.exit("Scripts/test.sh is already running in this checkout; wait for it, or use another")
    os.environ.pop("MARTLET_TEST_TARGET", None)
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
        for line in processes.log_of("tools").read_text(errors="replace").splitlines():
            if " is missing: " in line:
                report.say(line)

    tests = select(suites.list_tests(), options.filter, options.skip)
    if not is_whole:
        report.say("only a whole run includes: " + ", ".join(check.name for check in checks.CHECKS))
    report.total = len(tests)
    background = pool.submit(checks.run_all, checks.CHECKS if is_whole else [], report)
    suites.run_all(tests, report)
    background.result()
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
