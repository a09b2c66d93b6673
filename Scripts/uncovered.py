"""Prints the regions of code that never ran, according to two coverage exports of llvm-cov.

Usage: uncovered.py SIMULATION TESTS REASONS

REASONS lists the regions that are expected not to run. Any other such region makes the exit code 1.
Entries that match no region are reported.
"""
import fnmatch
import json
import re
import sys
from pathlib import Path

MODULES = ("RaftCore", "KVCore", "DurableLog", "Replica")
CODE = 0  # The kind of a region that isn't skipped, expanded or a gap.


def regions(export):
    """The count of each region, over all specialisations of its function."""
    counts = {}
    for function in json.loads(Path(export).read_text())["data"][0]["functions"]:
        file = Path(function["filenames"][0])
        if "Sources" not in file.parts or not set(file.parts) & set(MODULES):
            continue
        for line, column, end_line, end_column, count, _, _, kind in function["regions"]:
            if kind == CODE:
                place = (file, (line, column), (end_line, end_column))
                counts[place] = counts.get(place, 0) + count
    return counts


def unentered(counts):
    """Outermost regions that were never entered: what stands inside is no news."""
    end = {}
    for file, start, stop in sorted(place for place, count in counts.items() if count == 0):
        if stop <= end.get(file, (0, 0)):
            continue
        end[file] = stop
        yield file, start[0]


class Reason:
    """A line of the file of reasons: a pattern for files, one for code, and why."""

    def __init__(self, line):
        self.text = line
        self.file, code, _ = line.split(" :: ")
        self.code = re.compile(code)
        self.uses = 0

    def covers(self, file, text):
        if not fnmatch.fnmatch(file, self.file) or not self.code.search(text):
            return False
        self.uses += 1
        return True


def main():
    simulation, tests, reasons = sys.argv[1:]
    known = [Reason(line) for line in Path(reasons).read_text().splitlines() if line and not line.startswith("#")]
    simulated, counts = regions(simulation), regions(tests)
    for place, count in simulated.items():
        counts[place] = counts.get(place, 0) + count
    left = 0
    for file, line in unentered(counts):
        text = file.read_text().splitlines()[line - 1].strip()
        name = f"{next(part for part in file.parts if part in MODULES)}/{file.name}"
        if any(reason.covers(name, text) for reason in known):
            continue
        left += 1
        print(f"{name}:{line}: {text}")
    for reason in known:
        if not reason.uses:
            print(f"no longer matches any code: {reason.text}")
    tested = sum(count > 0 and not simulated.get(place) for place, count in counts.items())
    print(f"{len(counts)} regions, of which only unit tests enter {tested}")
    print(f"{left} uncovered regions without a reason, {sum(reason.uses for reason in known)} with one")
    sys.exit(1 if left else 0)


if __name__ == "__main__":
    main()
