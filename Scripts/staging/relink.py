"""Links a program of a SwiftPM build again, with the Swift runtime inside it. No Swift is compiled.

    relink.py PROGRAM OUTPUT [--static]

With --static, it also contains the system's libraries, and runs in any root directory.

`swift build --static-swift-stdlib` would compile every module again, and the tests cannot share that build.
"""

import argparse
import json
import re
import subprocess
import sys
import tempfile
from pathlib import Path

#: The options of swiftpm.sh that select the shared runtime, and SwiftPM's search path for shared libraries.
DROPPED: re.Pattern[str] = re.compile(r"\n(-resource-dir\n|-driver-use-frontend-path\n|-Xlinker\n-rpath=).*")
#: Objects that were compiled for the shared FoundationEssentials do not name the archives that it contains.
FOUNDATION: list[str] = ["-l_FoundationCollections", "-l_FoundationCShims"]


def link_command(program: Path) -> list[str]:
    """Reads the command from the build's plan: BUILD/release.yaml for BUILD/TRIPLE/release/PROGRAM."""
    plan = program.parent.parent.parent / f"{program.parent.name}.yaml"
    text = plan.read_text() if plan.exists() else ""
    for step in re.finditer(r'\.exe":\n.*\n +inputs: (.*)\n +outputs: (.*)\n.*\n +args: (.*)', text):
        inputs, outputs, command = map(json.loads, step.groups())
        if Path(outputs[0]).resolve() != program:
            continue
        # The build of another program may have changed some of the modules, but not their dependents.
        linked = program.stat().st_mtime_ns
        objects = [Path(name) for name in inputs if name.endswith(".o")]
        if not all(file.exists() and file.stat().st_mtime_ns <= linked for file in objects):
            sys.exit(f"the Swift runtime cannot be linked into {program}, because it is outdated; omit --bin")
        return list(command)
    sys.exit(
        f"{program} needs the Swift runtime, and is not in its build directory, where that could be linked in; "
        "omit --bin, or name the output of Scripts/build-release.sh"
    )


def static_options(scratch: Path) -> list[str]:
    """Compiles static.c into the directory, and returns the options for a static executable."""
    source = Path(__file__).with_name("static.c")
    toolchain = subprocess.check_output([source.parent.parent / "toolchain.sh"], text=True).strip()
    compiled = str(scratch / "static.o")
    subprocess.run([f"{toolchain}/bin/clang", "-O2", "-c", source, "-o", compiled], check=True)
    return ["-static-executable", compiled, "-Xlinker", "--wrap=__libc_dlopen_mode"]


def main(program: str, output: str, static: bool) -> int:
    command = DROPPED.sub("", "\n".join(link_command(Path(program).resolve()))).split("\n")
    command[command.index("-o") + 1] = output
    for line in Path(__file__).with_name("linker-options.txt").read_text().splitlines():
        if line.startswith("-"):
            command += ["-Xlinker", line]
    command = [word for word in command if word != "-static-stdlib"]
    with tempfile.TemporaryDirectory() as scratch:
        options = static_options(Path(scratch)) if static else ["-static-stdlib"]
        return subprocess.call(command + options + FOUNDATION)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("program")
    parser.add_argument("output")
    parser.add_argument("--static", action="store_true")
    sys.exit(main(**vars(parser.parse_args())))
