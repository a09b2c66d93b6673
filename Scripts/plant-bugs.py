#!/usr/bin/env python3
"""Copies the sources and plants every bug of Tests/Mutants in the copy. kvsim enables one bug at run time.

Usage: plant-bugs.py TARGET    write the copy to the directory TARGET
       plant-bugs.py --check   only check that every bug still matches the source

See Tests/Mutants/README.md for the format.
"""
import re
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
MODULES = ["RaftCore", "Etcd/EtcdWire", "Store/KVCore", "Store/DurableLog", "Store/Replica", "Store/Locks",
           "Client/RollingCore", "Proof/Simulation", "Proof/kvsim"]
SWITCH = "isPlanted({})"


def bugs(directory="Tests/Mutants"):
    """All planted bugs: number, title, and (file, before, after) for each place."""
    found = {}
    for text in sorted((ROOT / directory).glob("*.txt")):
        for part in re.split(r"^== ", text.read_text(), flags=re.M)[1:]:
            heading, body = part.split("\n", 1)
            number, title = heading.split(" ", 1)
            places = re.findall(r"^-- (\S+)\n<<<\n(.*?)\n===\n(.*?)\n>>>$", body, flags=re.M | re.S)
            if not places:
                sys.exit(f"{text.name}: bug {number} does not match the source")
            if int(number) in found:
                sys.exit(f"{text.name}: bug {number} stands twice")
            found[int(number)] = (title, places)
    return dict(sorted(found.items()))


def plant(sources, all_bugs):
    """Changes the texts in `sources`, by file name."""
    faults = []
    for number, (title, places) in all_bugs.items():
        for file, before, after in places:
            count = sources[file].count(before)
            if count != 1:
                faults.append(f"bug {number} ({title}): its place stands {count} times in {file}")
                continue
            sources[file] = sources[file].replace(before, after.replace("BUG", SWITCH.format(number)))
    if faults:
        sys.exit("\n".join(faults))


def manifest():
    """The package with one more module, which holds the switch, and only what kvsim needs."""
    paths = ", ".join(f'"Sources/{module}"' for module in MODULES)
    return (ROOT / "Package.swift").read_text() + f"""
package.targets = package.targets.filter {{ !$0.isTest }} + [.target(name: "Planted")]
for target in package.targets where [{paths}].contains(target.path) {{
    target.dependencies.append("Planted")
}}
"""


def swift_list(all_bugs):
    rows = "\n".join(f'    ({number}, "{title}", "{places[0][0]}"),'
                     for number, (title, places) in all_bugs.items())
    return f"""import Foundation

/// Every planted bug, and its first file.
public let plantedBugs: [(number: Int, title: String, file: String)] = [
{rows}
]

private let chosen = Int(ProcessInfo.processInfo.environment["MARTLET_BUG"] ?? "") ?? 0

/// Whether this is the bug that was chosen.
@inline(__always)
public func isPlanted(_ number: Int) -> Bool {{ number == chosen }}
"""


def main():
    all_bugs = bugs()
    sources = {
        str(path.relative_to(ROOT)): path.read_text()
        for module in MODULES
        for path in (ROOT / "Sources" / module).rglob("*.swift")
    }
    original = dict(sources)
    plant(sources, all_bugs)
    if sys.argv[1:] == ["--check"]:
        print(f"{len(all_bugs)} planted bugs match the source")
        return
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    target = Path(sys.argv[1])
    for file, text in sources.items():
        if text != original[file]:
            text = "import Planted\n" + text
        write(target / file, text)
    for module in MODULES:
        for stale in (target / "Sources" / module).rglob("*.swift"):
            if str(stale.relative_to(target)) not in sources:
                stale.unlink()
    write(target / "Package.swift", manifest())
    write(target / "Sources/Planted/Planted.swift", swift_list(all_bugs))
    # The package names more than kvsim needs.
    groups = sorted({(ROOT / "Sources" / module).parent for module in MODULES})
    others = [ROOT / name for name in ("Tests", "Benchmarks", "Examples")]
    for folder in [*(entry for group in groups for entry in group.iterdir()), *others]:
        link = target / folder.relative_to(ROOT)
        link.parent.mkdir(parents=True, exist_ok=True)
        if not link.exists():
            link.symlink_to(folder)


def write(path, text):
    """Leaves files alone that are right already, so that a build goes on from the last one."""
    path.parent.mkdir(parents=True, exist_ok=True)
    if not path.exists() or path.read_text() != text:
        path.write_text(text)


if __name__ == "__main__":
    main()
