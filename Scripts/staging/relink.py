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

#: The compiler wrapper of swiftpm.sh, and SwiftPM's search path for shared libraries.
DROPPED: re.Pattern[str] = re.compile(r"\n(-driver-use-frontend-path\n|-Xlinker\n-rpath=).*")
#: The directory of the shared runtime. That of the static one is beside it.
RUNTIME: re.Pattern[str] = re.compile(r"\n-resource-dir\n.*/swift(?=\n|$)")
#: The options that select the system to link for.
PLATFORM: re.Pattern[str] = re.compile(r"(?<=\n)(?:-target\n|--sysroot=).*")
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


def static_options(scratch: Path, platform: list[str]) -> list[str]:
    """Compiles static.c into the directory, and returns the options that must precede all other inputs."""
    source = Path(__file__).with_name("static.c")
    toolchain = subprocess.check_output([source.parent.parent / "toolchain.sh"], text=True).strip()
    clang = [f"{toolchain}/bin/clang", *platform]
    compiled = str(scratch / "static.o")
    subprocess.run([*clang, "-O2", "-c", source, "-o", compiled], check=True)
    # On arm64, Debian 12's libc.a and libm.a reach only the first 4,096 entries of the global offset table, and
    # lld silently truncates a larger offset. It orders the entries by the first mention of their symbols, so these
    # archives come first. swiftc moves -l options behind the objects, except those of an autolink file.
    libraries = scratch / "first.autolink"
    libraries.write_text("-lc\n-lm\n")
    options = ["-static-executable", str(libraries), compiled, "-Xlinker", "--wrap=__libc_dlopen_mode"]
    # The liblz4.a of newer Debian releases needs this archive. clang prints an absolute path only if it exists.
    if subprocess.check_output([*clang, "-print-file-name=libxxhash.a"], text=True).startswith("/"):
        options.append("-lxxhash")
    return options


def main(program: str, output: str, static: bool) -> int:
    original = "\n".join(link_command(Path(program).resolve()))
    command = RUNTIME.sub(r"\g<0>_static", DROPPED.sub("", original)).split("\n")
    platform = [word for option in PLATFORM.findall(original) for word in option.split("\n")]
    command[command.index("-o") + 1] = output
    for line in Path(__file__).with_name("linker-options.txt").read_text().splitlines():
        if line.startswith("-"):
            command += ["-Xlinker", line]
    command = [word for word in command if word != "-static-stdlib"]
    with tempfile.TemporaryDirectory() as scratch:
        options = static_options(Path(scratch), platform) if static else ["-static-stdlib"]
        return subprocess.call([command[0], *options, *command[1:], *FOUNDATION])


if __name__ == "__main__":
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("program")
    parser.add_argument("output")
    parser.add_argument("--static", action="store_true")
    sys.exit(main(**vars(parser.parse_args())))
