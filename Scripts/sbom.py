#!/usr/bin/env python3
"""Prints a CycloneDX 1.6 SBOM of the Swift packages that a build resolved, the code they vendor, and
the system's libraries in the static kvctl.

    Scripts/sbom.py BUILD-DIRECTORY VERSION
"""

import json
import platform
import re
import subprocess
import sys
import uuid
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import quote

Component = dict[str, Any]


class Vendored(NamedTuple):
    """Third-party code inside a package. The groups of `pattern` in `file` are its version."""

    package: str
    repository: str
    file: str
    pattern: str
    cpe: str | None = None


BORINGSSL = r"BoringSSL Commit: ([0-9a-f]{40})"
VENDORED: list[Vendored] = [
    Vendored("swift-crypto", "google/boringssl", "Package.swift", BORINGSSL),
    Vendored("swift-nio-ssl", "google/boringssl", "Package.swift", BORINGSSL),
    Vendored("swift-crypto", "xkcp/xkcp", "Sources/CXKCP/vendored-sources.txt", r"-g([0-9a-f]{7,})\)"),
    Vendored(
        "swift-nio", "nodejs/llhttp", "Sources/CNIOLLHTTP/include/c_nio_llhttp.h",
        r"VERSION_MAJOR (\d+)\s.*VERSION_MINOR (\d+)\s.*VERSION_PATCH (\d+)", "llhttp:llhttp",
    ),
]
#: An archive of each source package that the static kvctl contains, with its license.
ARCHIVES: dict[str, str] = {
    "libc.a": "LGPL-2.1-or-later",
    "libstdc++.a": "GPL-3.0-or-later WITH GCC-exception-3.1",
    "liblz4.a": "BSD-2-Clause",
    "libyaml.a": "MIT",
    "libz.a": "Zlib",
}


def output(*command: str | Path) -> str:
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip()


def library(name: str, version: str, purl: str, url: str) -> Component:
    return {
        "type": "library", "bom-ref": purl, "name": name, "version": version, "purl": purl,
        "externalReferences": [{"type": "vcs", "url": url}],
    }


def package(dependency: dict[str, Any], checkout: Path) -> Component:
    url: str = dependency["packageRef"]["location"].removesuffix(".git")
    state: dict[str, str] = dependency["state"]["checkoutState"]
    version = state.get("version") or state["revision"]
    component = library(url.split("/")[-1], version, f"pkg:swift/{url.split('://')[-1]}@{version}", url)
    terms = "".join(path.read_text() for path in checkout.glob("LICENSE*"))
    if "Apache License" in terms:
        exception = " WITH Swift-exception" if "Runtime Library Exception" in terms else ""
        component["licenses"] = [{"expression": "Apache-2.0" + exception}]
    return component


def vendored(code: Vendored, checkout: Path) -> Component:
    path = checkout / code.file
    found = re.search(code.pattern, path.read_text()) if path.exists() else None
    if not found:
        sys.exit(f"sbom.py: {path} has no version of {code.repository}; update VENDORED in Scripts/sbom.py")
    version = ".".join(found.groups())
    component = library(
        code.repository.split("/")[1], version, f"pkg:github/{code.repository}@{version}",
        f"https://github.com/{code.repository}",
    )
    component["bom-ref"] = f"{code.package}/{component['name']}"
    component["description"] = f"Vendored in {code.package}"
    if code.cpe:
        component["cpe"] = f"cpe:2.3:a:{code.cpe}:{version}:*:*:*:*:*:*:*"
    return component


def runtime() -> Component:
    banner = output("swiftc", "--version")
    version = banner.split("Swift version ")[1].split()[0]
    component = library(
        "swift", version, f"pkg:github/swiftlang/swift@swift-{version}-RELEASE", "https://github.com/swiftlang/swift"
    )
    component["description"] = "The Swift runtime, backtracer, FoundationEssentials and libdispatch"
    component["cpe"] = f"cpe:2.3:a:apple:swift:{version}:*:*:*:*:*:*:*"
    component["licenses"] = [{"expression": "Apache-2.0 WITH Swift-exception"}]
    return component


def system_libraries() -> list[Component]:
    """The source packages of the archives that the toolchain links on this machine."""
    clang = Path(output(Path(__file__).with_name("toolchain.sh"))) / "bin/clang"
    vendor = platform.freedesktop_os_release()["ID"]
    components: list[Component] = []
    for archive, terms in ARCHIVES.items():
        path = Path(output(clang, f"-print-file-name={archive}")).resolve()
        owner = output("dpkg-query", "--search", path).split(": ")[0]
        name, version = output("dpkg-query", "--show", "-f", "${source:Package} ${source:Version}", owner).split()
        purl = f"pkg:deb/{vendor}/{name}@{quote(version, safe=':')}?arch=source"
        components.append({
            "type": "library", "bom-ref": purl, "name": name, "version": version, "purl": purl,
            "description": "Linked into the static kvctl", "licenses": [{"expression": terms}],
        })
    return components


def bill(build: Path, version: str) -> dict[str, Any]:
    state = build / "workspace-state.json"
    if not state.exists():
        sys.exit(f"sbom.py: {state} is missing; name a SwiftPM build directory, or run: swift package resolve")
    components = [runtime(), *system_libraries()]
    edges: dict[str, list[str]] = {"martlet": [component["bom-ref"] for component in components]}
    for dependency in sorted(json.loads(state.read_text())["object"]["dependencies"], key=lambda d: d["subpath"]):
        checkout = build / "checkouts" / dependency["subpath"]
        component = package(dependency, checkout)
        inside = [vendored(code, checkout) for code in VENDORED if code.package == component["name"]]
        components += [component, *inside]
        edges["martlet"].append(component["bom-ref"])
        if inside:
            edges[component["bom-ref"]] = [each["bom-ref"] for each in inside]
    return {
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        # The same inputs give the same file.
        "serialNumber": uuid.uuid5(uuid.NAMESPACE_OID, json.dumps([version, components])).urn,
        "version": 1,
        "metadata": {"component": {"type": "application", "bom-ref": "martlet", "name": "martlet", "version": version}},
        "components": components,
        "dependencies": [{"ref": ref, "dependsOn": needs} for ref, needs in edges.items()],
    }


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    print(json.dumps(bill(Path(sys.argv[1]), sys.argv[2]), indent=2))
