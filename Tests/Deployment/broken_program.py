"""Checks that package.sh refuses a program that does not start.

    broken_program.py PACKAGES
"""

import subprocess
import sys
from pathlib import Path

from harness import HANG_SECONDS
from harness.processes import scratch_directory

SCRIPT: Path = Path(__file__).resolve().parents[2] / "Scripts/package.sh"
#: The file in --bin, its path in the package, and the body of its main function.
CASES: list[tuple[str, str, str]] = [
    ("kvctl-static", "/usr/lib/martlet/kvctl", "return 0;"),
    ("swift-backtrace", "/usr/lib/martlet/swift-backtrace", 'puts("usage: swift-backtrace"); return 1;'),
]
packages: Path = Path(sys.argv[1]).resolve()

with scratch_directory():
    subprocess.run(["dpkg-deb", "-x", *packages.glob("martlet_*.deb"), "."], check=True)
    programs = Path("usr/bin").resolve()
    for name, packed, body in CASES:
        source = f"#include <stdio.h>\nint main(void) {{ {body} }}\n"
        subprocess.run(["cc", "-x", "c", "-", "-o", programs / name], input=source, text=True, check=True)
        result = subprocess.run(
            [SCRIPT, "--bin", programs, "--out", Path("out").resolve()],
            capture_output=True, text=True, timeout=10 * HANG_SECONDS,
        )
        assert result.returncode == 1 and f"{packed} does not work" in result.stderr, result
        assert not list(Path("out").glob("*"))
        (programs / name).unlink()
print("package.sh: a silent and a failing program were refused")
