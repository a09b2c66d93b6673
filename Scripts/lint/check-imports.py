#!/usr/bin/env python3
"""Checks that each Swift target in Package.swift declares exactly the modules that it imports."""
import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

ROOT: Path = Path(__file__).resolve().parents[2]
IMPORT: re.Pattern[str] = re.compile(
    r"^\s*(?:@\S+ |public |package |internal )*import (?:struct |class |enum |func )?(\w+)[\w.]*$", re.M
)
# The toolchain's modules, and the one that plant-bugs.py adds.
IMPLICIT: set[str] = {
    "Dispatch", "Foundation", "FoundationEssentials", "Glibc", "Musl", "Synchronization", "Testing", "Planted",
}
# Dependencies that are run or linked, but not imported.
NOT_IMPORTED: dict[str, set[str]] = {
    "SystemTests": {"KVServer", "kvagent", "kvctl"},
    "ProcessSupport": {"CSerialTests"},
    "ClusterPrograms": {"KVServer", "kvctl"},
}


def problems(target: dict[str, Any]) -> list[str]:
    name = target["name"]
    files = list((ROOT / target["path"]).rglob("*.swift"))
    if not files:
        return []
    used = {module for file in files for module in IMPORT.findall(file.read_text())} - IMPLICIT
    used |= NOT_IMPORTED.get(name, set())
    declared = {fields[0] for dependency in target["dependencies"] for fields in dependency.values()}
    return [f"{name} imports {module}: add it to Package.swift" for module in sorted(used - declared)] + [
        f"{name} does not import {module}: remove it from Package.swift" for module in sorted(declared - used)
    ]


def main() -> None:
    manifest = json.loads(subprocess.check_output(["swift", "package", "dump-package"], cwd=ROOT))
    found = [problem for target in manifest["targets"] for problem in problems(target)]
    if found:
        sys.exit("\n".join(found))


if __name__ == "__main__":
    main()
