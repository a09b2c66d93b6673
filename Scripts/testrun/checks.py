"""The checks besides the Swift tests.

They have no timeouts, so they run at a lower priority, in the time that the build and the tests leave idle.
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
#: This gives a check a tenth of a test's share. At the lowest priority, other work on the machine would starve it.
NICE: list[str] = ["nice", "-n", "10"]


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

LONG_SIMULATIONS: list[Check] = [
    simulation("simulator", "run --from 1 --seeds 1000 --all-bounds --all-checks"),
    simulation("simulated restores", "run --from 1 --seeds 1000 --restores --all-checks"),
    # A disk call has six kinds of torn write, so every fifth point still covers each call and each kind.
    simulation("crash points", "crash-points --stride 5"),
]

#: Each of these uses one core, so they start before the simulations, which can use all that are left at the end.
TOOLS: list[Check] = [
    # Only a debug build checks the bounds of unsafe buffers. That would cost the server 11 to 25 %.
    Check(
        "fuzzing with bounds checks", f".build/debug/kvfuzz run all --cases 1000 --finds {processes.LOGS}",
        build="debug --product kvfuzz --disable-index-store",
    ),
    Check("lint", "Scripts/lint.sh", tool="linters"),
    Check("API reference", "Scripts/docc.sh"),
    Check(
        "allocations", ".build/release/kvmicro --check Benchmarks/Micro/thresholds.txt",
        build="release --product kvmicro",
    ),
]
SLOW: list[Check] = TOOLS + LONG_SIMULATIONS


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
        passed = builds(check) and processes.run(check.name, [*NICE, "bash", "-c", check.command])
        report.ended(check.name, passed, time.monotonic() - began)

    list(ThreadPoolExecutor(CONCURRENT_CHECKS).map(run, checks))
