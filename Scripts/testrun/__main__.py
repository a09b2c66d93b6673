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

from . import checks, handover, levels, processes, suites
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


def build(report: Report) -> bool:
    report.say(f"building the programs and tests (logs: {processes.LOGS})")
    began = time.monotonic()
    result = ThreadPoolExecutor(1).submit(
        processes.run, "build", ["Scripts/swiftpm.sh", "build", "release", "--product", "martletPackageTests"])
    while wait([result], PROGRESS_SECONDS).not_done:
        last_line = processes.log_of("build").read_text(errors="replace").strip().rpartition("\n")[2]
        report.say(last_line[:100] or "planning the build")
    report.ended("build", result.result(), time.monotonic() - began)
    return result.result()


def report_missing_tools(report: Report) -> None:
    if os.environ.get("CI"):
        report.failed.append("tools")
    for line in processes.log_of("tools").read_text(errors="replace").splitlines():
        if " is missing: " in line:
            report.say(line)


def run(level: levels.Level, report: Report) -> None:
    # The checks' builds get it too, because SwiftPM plans again whenever it changes.
    os.environ.pop("MARTLET_TEST_TARGET", None)
    if level.targets:
        os.environ["MARTLET_TEST_TARGET"] = ",".join(level.targets)
    # A whole run installs its tools during the build. Otherwise each test installs what it needs.
    is_whole = level.omissions is None
    os.environ["MARTLET_TEST_TOOLS"] = "check" if is_whole else "install"
    pool = ThreadPoolExecutor(2)
    early = pool.submit(checks.run_all, level.early_checks, report)
    install = pool.submit(processes.run, "tools", ["Scripts/test-tools.sh", "install"]) if is_whole else None
    if not build(report):
        return
    if install and not install.result():
        report_missing_tools(report)

    tests = select(suites.list_tests(), level.filters, level.skips)
    report.total += len(tests)
    background = pool.submit(checks.run_all, level.checks, report)
    suites.run_all(tests, report)
    early.result()
    background.result()


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="Scripts/test.sh")
    parser.add_argument("--all", action="store_true")
    parser.add_argument("--rest", action="store_true")
    parser.add_argument("--filter", action="append", default=[], type=pattern)
    parser.add_argument("--skip", action="append", default=[], type=pattern)
    options = parser.parse_args()
    if options.rest and (options.all or options.filter or options.skip):
        parser.error("--rest takes no other option")
    return options


def lock_checkout() -> None:
    """Another run would replace the logs and the test bundle. The lock lasts until this process exits."""
    processes.LOGS.parent.mkdir(exist_ok=True)
    try:
        fcntl.flock(os.open(f"{processes.LOGS}.lock", os.O_CREAT), fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        sys.exit("Scripts/test.sh is already running in this checkout; wait for it, or use another")


def main() -> int:
    options = parse()
    lock_checkout()
    if options.rest:
        report = handover.take()
        if "build" not in report.failed:
            run(levels.rest(), report)
        return report.summarize()

    shutil.rmtree(processes.LOGS, ignore_errors=True)
    processes.LOGS.mkdir(parents=True)
    report = Report()
    if options.filter or options.skip:
        level = levels.selection(options.filter, options.skip)
        run(level, report)
    elif options.all:
        level = levels.everything()
        run(level, report)
    else:
        level = levels.quick()
        inputs = handover.fingerprint()
        run(level, report)
        handover.save(report, inputs)
    return report.summarize(level.omissions)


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
