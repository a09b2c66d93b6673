"""Validates the SBOM against the CycloneDX schema, and compares it with Package.swift.

    sbom.py PACKAGES
"""

import json
import re
import sys
from pathlib import Path

from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator
from packageurl import PackageURL

REPOSITORY = Path(__file__).resolve().parents[2]
[path] = Path(sys.argv[1]).glob("martlet_*.cdx.json")
text, validator = path.read_text(), JsonStrictValidator(SchemaVersion.V1_6)
assert (error := validator.validate_str(text)) is None, error
assert validator.validate_str(text.replace('"library"', '"librar"')) is not None

bill = json.loads(text)
references = [component["bom-ref"] for component in bill["components"]]
assert sorted(references) == sorted({ref for edge in bill["dependencies"] for ref in edge["dependsOn"]})
names = [PackageURL.from_string(component["purl"]).name for component in bill["components"]]
declared = re.findall(r'url: "[^"]+/([\w-]+)"', (REPOSITORY / "Package.swift").read_text())
assert declared and {*declared, "swift-atomics", "swift", "glibc", "libyaml"} <= set(names), names
assert names.count("boringssl") == 2
print(f"SBOM: {len(names)} components, valid CycloneDX 1.6")
