"""Checks when build.sh calls SwiftPM or refuses to, in a copy of the scripts where a stand-in records the calls.

    rebuilds.py SCRIPTS
"""

import os
import shutil
import subprocess
import sys
from pathlib import Path

from harness.processes import scratch_directory


def script(path, text):
    Path(path).write_text(f"#!/bin/bash\n{text}\n")
    Path(path).chmod(0o755)


def goals(programs="kvserver kvctl", code=0):
    Path("calls").write_text("")
    result = subprocess.run(["Scripts/build.sh", *programs.split()], capture_output=True, text=True)
    assert result.returncode == code, result
    return Path("calls").read_text().split()


with scratch_directory() as directory:
    shutil.copytree(sys.argv[1], "Scripts")
    for name in "Sources", "bin", ".build/release":
        Path(name).mkdir(parents=True)
    Path("Package.swift").write_text("// swift-tools-version:6.2\n")
    script("Scripts/swiftpm.sh", 'echo "$3" >>calls; eval "${DURING-}"')
    both = ["--target=MartletClusterPrograms"]
    assert goals() == both and goals() == []
    assert goals("kvserver kvctl kvagent") == ["--product=kvagent"]

    edits = "echo a >Sources/a", "echo b >>Sources/a", "mv Sources/a Sources/b", "rm Sources/b", "echo >>Package.swift"
    for change in edits:
        subprocess.run(change, shell=True, check=True)
        assert goals() == both and goals() == [], change
    Path(".build/release/kvctl").write_text("from another build")
    assert goals() == ["--product=kvctl"]

    for during, code in ("false", 1), ("echo edit >Sources/c", 0):
        os.environ.update(MARTLET_COMMIT=str(code), DURING=during)
        assert goals(code=code) == both
        del os.environ["DURING"]
        assert goals() == both and goals() == [], during

    os.environ["PATH"] = f"{directory}/bin:{os.environ['PATH']}"
    for version in "6.2", "6.2.3", "6.10-dev":
        script("bin/swift", f"echo 'swift-driver version: 1.1 Swift version {version} (swift-{version}-RELEASE)'")
        Path("Sources/a").write_text(version)
        assert goals() == both, version
    for output, cause in ("Swift version 6.0.3 (swift-6.0.3-RELEASE)", "is 6.0.3"), ("client 4.1", "no Swift version"):
        script("bin/swift", f"echo '{output}'")
        Path("calls").write_text("")
        refusal = subprocess.run(["Scripts/cluster.sh", "up"], capture_output=True, text=True)
        lines = (refusal.stdout + refusal.stderr).splitlines()
        assert refusal.returncode == 1 and len(lines) == 1 and Path("calls").read_text() == "", refusal
        assert "needs Swift 6.2 or later" in lines[0] and cause in lines[0], refusal

    script("bin/uname", "echo Darwin")
    refusal = subprocess.run(["Scripts/cluster.sh", "env"], capture_output=True, text=True)
    assert refusal.returncode == 2 and "Linux only" in refusal.stderr, refusal
