"""Runs the Swift tests: one process for each unit test target and for each suite of system tests.

Within one process, a busy test would occupy the threads that a test with a timeout needs.
"""

import json
import re
import subprocess
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor

from . import processes
from .report import Report

BUNDLE: list[str] = [".build/release/martletPackageTests.xctest", "--testing-library", "swift-testing"]
#: The comment with which the trait `.alone` skips a test beside other processes.
ALONE: str = "runs alone"
#: System tests mostly wait, so this many processes share a core.
PROCESSES_PER_CORE: int = 2
MAX_PROCESSES: int = 12
#: The longest suites start first, so that none of them is left running by itself.
LONGEST: re.Pattern[str] = re.compile("WebUI|Manual|Drill|Consul|Smoke|Recovery|WriteWait")
#: Ends a test's ID in events, and in the list if its name is ambiguous.
LOCATION: re.Pattern[str] = re.compile(r"/[^/\n]+:\d+:\d+$", re.MULTILINE)


def list_tests() -> list[str]:
    return LOCATION.sub("", subprocess.check_output([*BUNDLE, "--list-tests"], text=True)).splitlines()


def run_group(name: str, tests: list[str], report: Report, shared: bool) -> list[str]:
    """Runs tests in one process, and returns those that asked to run alone."""
    events = processes.log_of(name).with_suffix(".jsonl")
    began = time.monotonic()
    command = [*BUNDLE, "--no-parallel", "--event-stream-version", "0", "--event-stream-output-path", str(events)]
    for test in tests:
        command += ["--filter", "^" + re.escape(test)]
    passed = processes.run(name, command, {"MARTLET_TEST_SHARED": "1" if shared else "0"})

    pending = set(tests)
    started: dict[str, float] = {}
    deferred: list[str] = []
    # A crash can leave the last line incomplete.
    for line in events.read_text(errors="replace").split("\n")[:-1] if events.exists() else []:
        event = json.loads(line)["payload"]
        test = LOCATION.sub("", event.get("testID", ""))
        if test not in pending:
            continue
        if event["kind"] == "testStarted":
            started[test] = event["instant"]["absolute"]
        elif event["kind"] == "testEnded":
            report.finished[test] = event["instant"]["absolute"] - started[test]
            pending.remove(test)
        elif event["kind"] == "testSkipped":
            reason = event["messages"][0]["text"].partition(' skipped: "')[2].removesuffix('"')
            if shared and reason == ALONE:
                deferred.append(test)
            else:
                report.skipped[test] = reason
            pending.remove(test)
    if pending:
        with processes.log_of(name).open("a") as log:
            print("These tests did not finish:", *sorted(pending), sep="\n  ", file=log)
    report.ended(name, passed and not pending, time.monotonic() - began)
    return deferred


def run_all(tests: list[str], report: Report) -> None:
    units: defaultdict[str, list[str]] = defaultdict(list)
    systems: defaultdict[str, list[str]] = defaultdict(list)
    for test in tests:
        if test.startswith("SystemTests."):
            systems[test.partition("/")[0]].append(test)
        else:
            units[test.partition(".")[0]].append(test)

    def run_shared(groups: dict[str, list[str]], width: int) -> list[str]:
        names = sorted(groups, key=lambda name: not LONGEST.search(name))
        pool = ThreadPoolExecutor(min(width, MAX_PROCESSES))
        deferred = pool.map(lambda name: run_group(name, groups[name], report, shared=True), names)
        return [test for group in deferred for test in group]

    alone = run_shared(units, processes.CORES) + run_shared(systems, processes.CORES * PROCESSES_PER_CORE)
    for test in alone:
        run_group(re.sub(r"\(.*", "", test).replace("/", "."), [test], report, shared=False)
