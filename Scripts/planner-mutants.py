#!/usr/bin/env python3
"""Disables each rule of the agent's file planner in turn, and fails unless FilePlanningTests notices.

The bugs are in Tests/Mutants/planner. The tests run in a package of their own, without dependencies.
"""
import argparse
import os
import re
import runpy
import subprocess
import sys
from pathlib import Path

ROOT: Path = Path(__file__).resolve().parent.parent
TREE: Path = ROOT / ".build-mutants/planner"
MANIFEST: str = """// swift-tools-version:6.2
import PackageDescription

let package = Package(name: "planner", targets: [
    .target(name: "MartletFilePlanning", path: "Sources/Agent/FilePlanning"),
    .testTarget(name: "FilePlanningTests", dependencies: ["MartletFilePlanning"], path: "Tests"),
])
"""
SWITCH: str = """import Foundation

private let chosen = Int(ProcessInfo.processInfo.environment["MARTLET_BUG"] ?? "")

func isPlanted(_ number: Int) -> Bool { number == chosen }
"""
SWIFT_TEST: list[str] = ["swift", "test", "--package-path", str(TREE), "-c", "release", "--disable-xctest"]
#: The model takes much longer than all other tests.
MODEL: str = "FilePromiseTests/promises"


def first_failure(bug: int, *selection: str) -> str | None:
    result = subprocess.run([*SWIFT_TEST, "--skip-build", *selection], env=os.environ | {"MARTLET_BUG": str(bug)},
                            capture_output=True, text=True)
    if result.returncode == 0:
        return None
    test = re.search(r'Test "(.*?)" recorded an issue', result.stdout + result.stderr)
    return test[1] if test else "a crash"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="only check that every bug still matches the source")
    parser.add_argument("--only", type=int, nargs="+", metavar="N", help="the numbers of the bugs")
    options = parser.parse_args()
    planting = runpy.run_path(str(ROOT / "Scripts/plant-bugs.py"))
    bugs = planting["bugs"]("Tests/Mutants/planner")
    files = {str(path.relative_to(ROOT)): path.read_text() for path in ROOT.glob("Sources/Agent/FilePlanning/*.swift")}
    planting["plant"](files, bugs)
    if options.check:
        return 0

    files |= {f"Tests/{path.name}": path.read_text() for path in ROOT.glob("Tests/Agent/FilePlanningTests/*.swift")}
    files |= {"Package.swift": MANIFEST, "Sources/Agent/FilePlanning/Planted.swift": SWITCH}
    for path in [*TREE.glob("Sources/**/*.swift"), *TREE.glob("Tests/*.swift")]:
        if str(path.relative_to(TREE)) not in files:
            path.unlink()
    for name, text in files.items():
        planting["write"](TREE / name, text)
    if subprocess.run(SWIFT_TEST, stdout=subprocess.DEVNULL).returncode != 0:
        sys.exit("the tests fail without any bug; run Scripts/test.sh --filter FilePlanningTests")

    missed = 0
    for number in options.only or bugs:
        failure = first_failure(number, "--skip", MODEL) or first_failure(number, "--filter", MODEL)
        missed += failure is None
        print(f"{number} {bugs[number][0]}: {'caught by: ' + failure if failure else 'MISSED'}", flush=True)
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
