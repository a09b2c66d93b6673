"""Runs Scripts/test.sh and .ci/run in a checkout whose builds, tests and checks only record their calls.

    levels.py REPOSITORY
"""

import os
import shutil
import subprocess
import sys
from pathlib import Path

from harness.processes import scratch_directory

repository = Path(sys.argv[1])
RECORDER = '''#!/bin/sh
echo "${0##*/} $*" >>calls
[ "${0##*/}" != "$FAILS" ]
'''
BUNDLE = '''#!/usr/bin/env python3
import json, os, sys
if "--list-tests" in sys.argv:
    for target in os.environ.get("MARTLET_TEST_TARGET", "NewTests,RaftCoreTests,SystemTests").split(","):
        print(f"{target}.Suite/test()")
    sys.exit()
test = sys.argv[-1][1:].replace("\\\\", "")
with open("calls", "a") as calls, open(sys.argv[sys.argv.index("--event-stream-output-path") + 1], "w") as events:
    print(test.partition(".")[0], file=calls)
    for kind in ("testStarted", "testEnded"):
        print(json.dumps({"payload": {"kind": kind, "testID": test, "instant": {"absolute": 0}}}), file=events)
sys.exit(test.partition(".")[0] == os.environ["FAILS"])
'''


def install(name, text):
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).write_text(text)
    Path(name).chmod(0o755)


def run(command, code=0, fails=""):
    """Returns the output, and the tests and checks that ran."""
    Path("calls").write_text("")
    result = subprocess.run(
        command.split(), env={**os.environ, "FAILS": fails}, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        text=True)
    assert result.returncode == code, result
    setup = ("swiftpm.sh", "require-linux.sh", "require-swift.sh", "install-packages.sh")
    return result.stdout, sorted(call for call in Path("calls").read_text().splitlines() if not call.startswith(setup))


with scratch_directory():
    shutil.copytree(repository / "Scripts/testrun", "Scripts/testrun")
    for name in (".ci/run", "Scripts/test.sh"):
        install(name, (repository / name).read_text())
    for name in ("swiftpm", "require-linux", "require-swift", "install-packages", "test-tools", "lint", "docc"):
        install(f"Scripts/{name}.sh", RECORDER)
    for name in ("release/kvsim", "release/kvmicro", "debug/kvfuzz"):
        install(f".build/{name}", RECORDER)
    install(".build/release/martletPackageTests.xctest", BUNDLE)
    Path("Package.swift").write_text('"Tests/Group/NewTests" "Tests/RaftCoreTests" "Tests/SystemTests"')

    output, quick = run("Scripts/test.sh")
    assert [call.split()[0] for call in quick] == ["NewTests", "RaftCoreTests", "kvsim", "kvsim"], quick
    assert "Left out: the system tests" in output and "Scripts/test.sh --all" in output, output

    # The verdict of an earlier run does not count for other code.
    install("Sources/New.swift", "")
    assert "files have changed" in run("Scripts/test.sh --rest", code=1)[0]
    assert run("Scripts/test.sh --filter SystemTests --filter NewTests")[1] == ["NewTests", "SystemTests"]
    assert run("Scripts/test.sh --skip NewTests")[1] == ["RaftCoreTests", "SystemTests"]
    assert "must directly follow" in run("Scripts/test.sh --rest", code=1)[0]

    # CI runs everything once, whichever part fails.
    _, everything = run("Scripts/test.sh --all")
    assert len(set(everything)) == len(everything) and {*quick, "SystemTests", "lint.sh "} < set(everything)
    for fails in ("", "RaftCoreTests", "SystemTests"):
        output, calls = run(".ci/run", code=int(bool(fails)), fails=fails)
        assert calls == everything, calls
        assert f"3 tests {'failed' if fails else 'passed'}" in output.splitlines()[-1], output
    output, calls = run(".ci/run", code=1, fails="swiftpm.sh")
    assert not calls and "0 tests failed" in output.splitlines()[-1], output
