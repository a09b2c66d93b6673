"""The checks besides the Swift tests.

They run beside the tests, and at the same priority: at a lower one, any other work on the machine
would starve them.
"""

import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from . import processes
from .report import Report

#: With only one check at a time, the last ones would outlast the tests.
CONCURRENT_CHECKS: int = 2


@dataclass
class Check:
    name: str
    command: str
    #: The arguments of `swiftpm.sh build` for the program that the check runs.
    build: str | None = None
    #: A tool of test-tools.sh that the check needs.
    tool: str | None = None


def simulation(name: str, arguments: str) -> Check:
    return Check(name, f".build/release/kvsim {arguments} --jobs {processes.CORES}", build="release --product kvsim")


#: These seeds follow those of the long run, which needs all of its own to reach every bound and check.
QUICK: list[Check] = [
    simulation("50 simulator seeds", "run --from 1001 --seeds 50"),
    simulation("400 rolling changes", "fleet --cases 400"),
]

#: The longest start first.
SLOW: list[Check] = [
    simulation("simulator", "run --from 1 --seeds 1000 --all-bounds --all-checks"),
    # Only a debug build checks the bounds of unsafe buffers. That would cost the server 11 to 25 %.
    Check(
        "fuzzing with bounds checks", f".build/debug/kvfuzz run all --cases 1000 --finds {processes.LOGS}",
        build="debug --product kvfuzz --disable-index-store",
    ),
    Check("lint", "Scripts/lint.sh", tool="linters"),
    simulation("simulated restores", "run --from 1 --seeds 1000 --restores --all-checks"),
    Check("API reference", "Scripts/docc.sh"),
    Check(
        "allocations", ".build/release/kvmicro --check Benchmarks/Micro/thresholds.txt",
        build="release --product kvmicro",
    ),
    simulation("crash points", "crash-points"),
]


def run_all(checks: list[Check], report: Report) -> None:
    built: set[str] = set()
    # Builds cannot overlap. Taking turns here keeps them in the order of the checks.
    build_turn = threading.Lock()

    def builds(check: Check) -> bool:
        if check.build is None or check.build in built:
            return True
        with build_turn:
            if processes.run(check.name, ["Scripts/swiftpm.sh", "build", *check.build.split()]):
                built.add(check.build)
        return check.build in built

    def run(check: Check) -> None:
        if check.tool:
            found = subprocess.run(["Scripts/test-tools.sh", "check", check.tool], capture_output=True, text=True)
            if found.returncode != 0:
                report.skipped[check.name] = found.stdout.strip().rpartition("\n")[2]
                return
        began = time.monotonic()
        passed = builds(check) and processes.run(check.name, ["bash", "-c", check.command])
        report.ended(check.name, passed, time.monotonic() - began)

    list(ThreadPoolExecutor(CONCURRENT_CHECKS).map(run, checks))
