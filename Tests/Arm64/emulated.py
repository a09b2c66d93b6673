"""Builds for arm64, and runs tests and checks under emulation. run.sh starts it in the root of root.sh."""

import os
import re
import shutil
import subprocess
import sys
import time

from testrun import checks, processes, suites
from testrun.report import Report

X86: str = "/x86/bin"
ARM64: str = ".build/release"
#: The last -resource-dir counts, so this one replaces that of swiftpm.sh.
BUILD: list[str] = [
    "Scripts/swiftpm.sh", "build", "release", "--destination", "Tests/Arm64/destination.json",
    "-Xswiftc", "-resource-dir", "-Xswiftc", "/sysroot/usr/libexec/swift/lib/swift",
    "--pkg-config-path", "/sysroot/usr/lib/aarch64-linux-gnu/pkgconfig",
    "--disable-sandbox", "--disable-automatic-resolution",
]
#: Whole test targets, suites and single tests.
TESTS: list[str] = [
    "RaftCoreTests", "DurableLogTests", "KVCoreTests", "ReplicaTests", "ValidationTests",
    "CertificatesTests", "HTTP2Tests", "SocketTransportTests", "FileAccessTests", "KVServerTests",
    "kvctlTests.ProcessTreeModelTests", "SystemTests.ProcessTreeTests",
    "SmokeTests", "SystemTests.ReleasedDataTests", "SystemTests.GuideTests/actors",
]
#: Its unoptimized loops over 33 MiB take many minutes under emulation.
OMITTED: str = "DurableLogTests.SnapshotFileTests/largeContent()"
CHECKS: list[checks.Check] = [
    checks.Check("mixed cluster", f"PYTHONPATH=Tests/SystemTests/Python python3 -B Tests/Arm64/mixed.py {X86} {ARM64}"),
    checks.Check("static kvctl", f"PYTHONPATH=Tests/SystemTests/Python python3 -B Tests/Arm64/static_kvctl.py {ARM64}"),
    checks.Check("simulator hashes", f"Tests/Arm64/compare-seeds.sh {X86} {ARM64}"),
]


def build(report: Report) -> bool:
    os.environ["MARTLET_TEST_TARGET"] = ",".join(sorted({name.partition(".")[0] for name in TESTS}))
    report.say(f"building for arm64 (log: {processes.log_of('build')})")
    began = time.monotonic()
    passed = all(processes.run("build", [*BUILD, "--product", name]) for name in ("martletPackageTests", "kvsim"))
    report.ended("build", passed, time.monotonic() - began)
    return passed


def listed_tests() -> list[str]:
    available = [test for test in suites.list_tests() if test != OMITTED]
    tests: list[str] = []
    for name in TESTS:
        found = [test for test in available if re.match(rf"{re.escape(name)}\b", test)]
        assert found, f"{name} has no tests; update TESTS in {__file__}"
        tests += found
    return tests


def main(patterns: list[str]) -> int:
    def is_selected(name: str) -> bool:
        return not patterns or any(re.search(pattern, name) for pattern in patterns)

    shutil.rmtree(processes.LOGS, ignore_errors=True)
    processes.LOGS.mkdir(parents=True)
    # Otherwise the tests would search with Bundle.allBundles, which crashes in this Foundation.
    os.environ["MARTLET_TEST_PROGRAMS"] = os.path.abspath(ARM64)
    report = Report()
    report.say(subprocess.getoutput("swift --version").splitlines()[0])
    if build(report):
        tests = list(filter(is_selected, listed_tests()))
        selected_checks = [check for check in CHECKS if is_selected(check.name)]
        if not tests and not selected_checks:
            sys.exit("no test or check matches; tests are named TARGET.SUITE/FUNCTION()")
        report.total = len(tests)
        checks.run_all(selected_checks, report)
        suites.run_all(tests, report)
    return report.summarize()


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(130)
    finally:
        processes.stop_all()
