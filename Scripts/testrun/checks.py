"""The checks besides the Swift tests. None has a timeout, so they use only idle processor time."""

import os
import subprocess
import time
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass

from . import processes
from .report import Report


@dataclass
class Check:
    name: str
    script: str
    #: A tool of test-tools.sh that the check needs.
    tool: str | None = None


BUILD: str = "Scripts/swiftpm.sh build"
CHECKS: list[Check] = [
    Check("lint", "Scripts/lint.sh", tool="linters"),
    Check("allocations", f"""
        {BUILD} release --product kvmicro
        .build/release/kvmicro --check Benchmarks/Micro/thresholds.txt"""),
    Check("simulator", f"""
        {BUILD} release --product kvsim
        .build/release/kvsim run --from 1 --seeds 1000 --all-bounds --all-checks
        .build/release/kvsim run --from 1 --seeds 1000 --restores --all-checks
        .build/release/kvsim crash-points"""),
    # Only a debug build checks the bounds of unsafe buffers. That would cost the server 11 to 25 %.
    Check("fuzzing with bounds checks", f"""
        {BUILD} debug --product kvfuzz --disable-index-store
        .build/debug/kvfuzz run all --cases 1000 --finds {processes.LOGS}"""),
    Check("API reference", "Scripts/docc.sh"),
]


def run_check(check: Check, report: Report) -> None:
    # The policy belongs to this thread, and its child processes inherit it.
    os.nice(19)
    with suppress(OSError):
        os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
    if check.tool:
        found = subprocess.run(["Scripts/test-tools.sh", "check", check.tool], capture_output=True, text=True)
        if found.returncode != 0:
            report.skipped[check.name] = found.stdout.strip().rpartition("\n")[2]
            return
    began = time.monotonic()
    passed = processes.run(check.name, ["bash", "-ec", check.script])
    report.ended(check.name, passed, time.monotonic() - began)


def start_all(report: Report) -> list[Future[None]]:
    pool = ThreadPoolExecutor(2)
    return [pool.submit(run_check, check, report) for check in CHECKS]
