"""The checks besides the Swift tests.

They run one at a time beside the tests, and at the same priority: at a lower one, any other work on
the machine would starve them.
"""

import subprocess
import time
from dataclasses import dataclass

from . import processes
from .report import Report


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


CHECKS: list[Check] = [
    Check("lint", "Scripts/lint.sh", tool="linters"),
    Check(
        "allocations", ".build/release/kvmicro --check Benchmarks/Micro/thresholds.txt",
        build="release --product kvmicro",
    ),
    Check("API reference", "Scripts/docc.sh"),
    simulation("simulator", "run --from 1 --seeds 1000 --all-bounds --all-checks"),
    simulation("simulated restores", "run --from 1 --seeds 1000 --restores --all-checks"),
    simulation("crash points", "crash-points"),
    # Only a debug build checks the bounds of unsafe buffers. That would cost the server 11 to 25 %.
    Check(
        "fuzzing with bounds checks", f".build/debug/kvfuzz run all --cases 1000 --finds {processes.LOGS}",
        build="debug --product kvfuzz --disable-index-store",
    ),
]


def run_all(checks: list[Check], report: Report) -> None:
    built: set[str] = set()

    def passes(check: Check) -> bool:
        if check.build and check.build not in built:
            if not processes.run(check.name, ["Scripts/swiftpm.sh", "build", *check.build.split()]):
                return False
            built.add(check.build)
        return processes.run(check.name, ["bash", "-c", check.command])

    for check in checks:
        if check.tool:
            found = subprocess.run(["Scripts/test-tools.sh", "check", check.tool], capture_output=True, text=True)
            if found.returncode != 0:
                report.skipped[check.name] = found.stdout.strip().rpartition("\n")[2]
                continue
        began = time.monotonic()
        report.ended(check.name, passes(check), time.monotonic() - began)
