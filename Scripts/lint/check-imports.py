#!/usr/bin/env python3
"""Checks that each Swift target in Package.swift declares exactly the modules that it imports, and that
the library products use nothing that exists only on Linux."""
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
    "Darwin", "Dispatch", "Foundation", "FoundationEssentials", "Glibc", "Musl", "Synchronization", "Testing",
    "Planted",
}
# Modules and C APIs that macOS lacks. Code within `#if` is exempt.
LINUX_ONLY: re.Pattern[str] = re.compile(
    r"\b(Glibc|Musl|FoundationEssentials|st_[acm]tim|epoll_\w+|eventfd|timerfd_\w+|accept4|pipe2|fdatasync|prctl)\b"
)
PORTABLE_C_TARGETS: set[str] = {"CMartletPathValidation", "CMartletYAML", "CMartletZlib"}
# Dependencies that are run or linked, but not imported.
NOT_IMPORTED: dict[str, set[str]] = {
    "SystemTests": {"KVServer", "ProviderProbe", "greeter", "kvagent", "kvctl"},
    "SmokeTests": {"KVServer", "kvctl"},
    "MartletProcessSupport": {"CMartletTestProcess"},
    "MartletClusterPrograms": {"KVServer", "kvctl"},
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


def library_targets(manifest: dict[str, Any]) -> list[dict[str, Any]]:
    """The package's own targets that its library products depend on."""
    targets = {target["name"]: target for target in manifest["targets"]}
    pending = [name for product in manifest["products"] if "library" in product["type"] for name in product["targets"]]
    found: dict[str, dict[str, Any]] = {}
    while pending:
        name = pending.pop()
        if name in targets and name not in found:
            found[name] = targets[name]
            pending += [fields[0] for dependency in targets[name]["dependencies"] for fields in dependency.values()]
    return list(found.values())


def portability_problems(target: dict[str, Any]) -> list[str]:
    files = sorted((ROOT / target["path"]).rglob("*.swift"))
    if not files and target["name"] not in PORTABLE_C_TARGETS:
        return [f"a library depends on {target['name']}: if it builds on macOS, add it to PORTABLE_C_TARGETS"]
    found = []
    for file in files:
        depth = 0
        for number, line in enumerate(file.read_text().splitlines(), start=1):
            code = line.split("//")[0].strip()
            depth += code.startswith("#if") - code.startswith("#endif")
            if depth == 0 and (match := LINUX_ONLY.search(code)):
                found.append(f"{file.relative_to(ROOT)}:{number}: macOS lacks {match[1]}: guard it with #if")
    return found


def main() -> None:
    manifest = json.loads(subprocess.check_output(["swift", "package", "dump-package"], cwd=ROOT))
    found = [problem for target in manifest["targets"] for problem in problems(target)]
    found += [problem for target in library_targets(manifest) for problem in portability_problems(target)]
    if found:
        sys.exit("\n".join(found))


if __name__ == "__main__":
    main()
