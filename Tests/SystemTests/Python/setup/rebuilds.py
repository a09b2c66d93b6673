"""Checks when build.sh calls SwiftPM, in a copy of the scripts where a stand-in records the calls.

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
    script("Scripts/swiftpm.sh", 'echo "$3" >>calls; eval "${DURING-}"')
    both = ["--target=MartletClusterPrograms"]
    assert goals() == both and goals() == []
    assert goals("kvserver kvctl kvagent") == ["--product=kvagent"]

    for change in "echo a >Sources/a", "echo b >>Sources/a", "mv Sources/a Sources/b", "rm Sources/b", ">Package.swift":
        subprocess.run(change, shell=True, check=True)
        assert goals() == both and goals() == [], change
    Path(".build/release/kvctl").write_text("from another build")
    assert goals() == ["--product=kvctl"]

    for during, code in ("false", 1), ("echo edit >Sources/c", 0):
        os.environ.update(MARTLET_COMMIT=str(code), DURING=during)
        assert goals(code=code) == both
        del os.environ["DURING"]
        assert goals() == both and goals() == [], during

    script("bin/uname", "echo Darwin")
    os.environ["PATH"] = f"{directory}/bin:{os.environ['PATH']}"
    refusal = subprocess.run(["Scripts/cluster.sh", "env"], capture_output=True, text=True)
    assert refusal.returncode == 2 and "Linux only" in refusal.stderr, refusal
