"""The command line of Benchmarks/advertised.sh."""

import argparse
import os
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from pathlib import Path
from typing import NoReturn

from . import verdict
from .parts import PARTS, Part
from .tables import CannotRun
from .workspace import ROOT, Workspace

MISSED: int = 1
CANNOT_RUN: int = 2
INTERRUPTED: int = 130
#: Most figures are maxima, which one slow sync on the host can spoil. A regression shows in both runs.
MAX_RUNS: int = 2
PROGRAMS: tuple[str, ...] = ("kvserver", "kvctl", "kvagent")


class _Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        self.exit(os.EX_USAGE, f"advertised.sh: {message}; see --help\n")


def parse() -> argparse.Namespace:
    parser = _Parser(
        prog="Benchmarks/advertised.sh", formatter_class=argparse.RawDescriptionHelpFormatter, allow_abbrev=False,
        description="Checks the times and ratios in the manual. Needs an idle machine for about 15 minutes.\n"
        "A part that misses a figure runs once more, and the better result counts.",
        epilog="\n".join([
            "parts:", *(f"  {part.name:10}{part.description}:\n{'':12}{part.margin}" for part in PARTS),
            "\nexit codes: 0 all met, 1 a figure or a guarantee was missed, 2 could not run, 64 invalid arguments"]))
    parser.add_argument(
        "--only", action="append", choices=[part.name for part in PARTS], metavar="PART",
        help="check only this part (repeatable)")
    parser.add_argument("--bin", type=Path, metavar="DIR", help="use the programs in DIR (default: build them)")
    parser.add_argument("--check-arguments", action="store_true", help=argparse.SUPPRESS)
    return parser.parse_args()


def prepare(source: Path) -> Workspace:
    """Builds and installs the tools before anything is measured."""
    for name in PROGRAMS:
        if not os.access(source / name, os.X_OK):
            raise CannotRun(f"{source / name} is missing; build it, or omit --bin")
    for script, *arguments in (
        ["Scripts/install-packages.sh", "curl=curl", "h2load=nghttp2-client", "openssl=openssl"],
        ["Benchmarks/install-etcd.sh"],
        ["Scripts/build.sh", "kvload"],
    ):
        if subprocess.run([ROOT / script, *arguments]).returncode != 0:
            raise CannotRun(f"{script} failed; see its output above")
    directory = Path(tempfile.mkdtemp(prefix=time.strftime("advertised-%Y%m%d-%H%M%S-"), dir=ROOT / ".build-compare"))
    programs = directory / "bin"
    programs.mkdir()
    for program in (*(source / name for name in PROGRAMS), ROOT / ".build/release/kvload"):
        (programs / program.name).symlink_to(program)
    return Workspace(programs, directory)


def check(part: Part, workspace: Workspace) -> list[str]:
    """Prints a part's table, and returns its failures."""
    advertised = part.advertised()
    runs: list[verdict.Run] = []
    for number in range(1, MAX_RUNS + 1):
        print(f"\n{part.name}, run {number}: {part.description}", flush=True)
        run = part.measure(Workspace(workspace.programs, workspace.directory / f"{part.name}-{number}"))
        runs.append(run)
        misses = verdict.missed(advertised, part.margin, runs)
        print(f"\n{verdict.table(advertised, part.margin, runs)}", flush=True)
        if run.faults or not misses:
            break
    return run.faults + misses


def check_all(parts: list[Part], workspace: Workspace) -> int:
    """Returns the exit code. A part that cannot run does not hide the results of the others."""
    began = time.monotonic()
    failures: list[str] = []
    errors: list[str] = []
    for part in parts:
        try:
            failures += [f"MISSED {part.name}: {failure}" for failure in check(part, workspace)]
        except CannotRun as error:
            errors.append(f"NOT MEASURED {part.name}: {error}")
            print(errors[-1], flush=True)
    outcome = "Failed" if failures or errors else "All figures were met"
    names = ", ".join(part.name for part in parts)
    print("", *failures, *errors, f"{outcome} ({names}; {time.monotonic() - began:.0f} s).", sep="\n")
    if failures:
        return MISSED
    return CANNOT_RUN if errors else 0


def main() -> int:
    options = parse()
    parts = [part for part in PARTS if not options.only or part.name in options.only]
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, signal.default_int_handler)
    try:
        for part in parts:
            if not part.advertised():
                raise CannotRun(f"the manual has no figures for {part.name}; update Benchmarks/advertised/parts.py")
        if options.check_arguments:
            return 0
        workspace = prepare(options.bin)
        print(f"programs: {options.bin}\nlogs and results in {workspace.directory}")
        return check_all(parts, workspace)
    except KeyboardInterrupt:
        return INTERRUPTED
    except (CannotRun, OSError) as error:
        print(f"advertised.sh: {error}", file=sys.stderr)
    except Exception:
        # Python's own exit code, 1, would read as a missed figure.
        traceback.print_exc()
    return CANNOT_RUN


if __name__ == "__main__":
    sys.exit(main())
