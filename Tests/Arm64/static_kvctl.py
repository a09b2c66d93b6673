"""Links and strips the static kvctl as package.sh does, and uses it with a member.

    static_kvctl.py ARM64-PROGRAMS
"""

import subprocess
import sys
from pathlib import Path

from harness.martlet import Martlet

RELINK: Path = Path(__file__).resolve().parents[2] / "Scripts/staging/relink.py"


def link(original: Path, static: Path) -> None:
    subprocess.run([sys.executable, RELINK, original, static, "--static"], check=True)
    subprocess.run(["/usr/libexec/swift/bin/llvm-objcopy", "--strip-all", static], check=True)
    headers = subprocess.check_output(["readelf", "--file-header", "--segments", static], text=True)
    assert "AArch64" in headers and "INTERP" not in headers, headers


def main(programs: Path) -> None:
    with Martlet(programs) as martlet:
        link(programs / "kvctl", martlet.directory / "kvctl")
        martlet.start_store()
        martlet.programs = martlet.directory
        # A name needs the C library's resolver, and `run` its functions for processes.
        martlet.endpoint = f"localhost:{martlet.members['store'].port}"
        martlet.kvctl("put", "/shop/application.yaml", "theme: light")
        value = martlet.kvctl("get", "/shop/application.yaml", "--print-value-only").stdout
        assert value == "theme: light\n", value
        theme = martlet.kvctl("run", "/shop/", "--expand", "--once", "--", "printenv", "THEME").stdout
        assert theme == "light\n", theme
        martlet.kvctl("snapshot", "save", martlet.directory / "backup")
        martlet.stop("store")
        martlet.restore(martlet.directory / "backup")
    print("put, get, run, and a backup and its restore passed")


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve())
