"""Installs the packages into a Debian root without Swift: the changelog, put, watch, lease and a crash report.

    bare_debian.py ROOT PACKAGES
"""

import re
import signal
import subprocess
import sys
from pathlib import Path

from harness import HANG_SECONDS
from harness.ports import free_ports
from harness.processes import running, scratch_directory, wait_for

GUIDES = Path(__file__).resolve().parents[2] / "docs/guides"
MAX_INSTALLED_BYTES = 150_000_000
root, packages = (Path(argument).resolve() for argument in sys.argv[1:3])
client, peer = free_ports(2)
INSIDE = [
    "chroot", str(root), "env", "-i", "PATH=/usr/sbin:/usr/bin", "DEBIAN_FRONTEND=noninteractive",
    f"MARTLET_ENDPOINTS=127.0.0.1:{client}",
]
AS_MARTLET = [*INSIDE, "setpriv", "--reuid=martlet", "--regid=martlet", "--clear-groups"]


def run(*command: object) -> str:
    result = subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=10 * HANG_SECONDS)
    assert result.returncode == 0, f"{command} exited with {result.returncode}:\n{result.stdout}{result.stderr}"
    return result.stdout


def example(page: str, name: str) -> str:
    """The code block of a guide that is marked as run here."""
    text = (GUIDES / page).read_text()
    return re.search(rf"Tests/Deployment runs it as {name} -->\n *```\w+\n(.*?)```", text, re.DOTALL)[1]


def shell(script: str) -> str:
    return run(*INSIDE, "bash", "-euo", "pipefail", "-c", script)


def unit_setting(unit: str, name: str) -> str:
    return re.search(rf"^{name}=(.*)", (root / "usr/lib/systemd/system" / unit).read_text(), re.MULTILINE)[1]


def install() -> int:
    (root / "packages").mkdir(exist_ok=True)
    run("mount", "--bind", "-o", "ro", packages, root / "packages")
    run("mount", "-t", "proc", "proc", root / "proc")
    shell("apt-get update && apt-get install -y --no-install-recommends /packages/martlet_*.deb")
    assert shell("find / -xdev -name 'libswift*' -o -name 'libFoundation*'") == ""
    size = int(shell("dpkg-query -W -f '${Installed-Size}' martlet")) * 1024
    assert size < MAX_INSTALLED_BYTES, size
    return size


def check_changelog() -> None:
    manual = root / "usr/share/doc/martlet"
    version = shell("dpkg-query -W -f '${Version}' martlet")
    for name in "martlet", "martlet-dbgsym", "martlet-static":
        run("dpkg-deb", "-x", *packages.glob(f"{name}_*.deb"), name)
        parsed = run("dpkg-parsechangelog", "--file", f"{name}/usr/share/doc/{name}/changelog.gz")
        assert parsed.startswith(f"Source: martlet\nVersion: {version}\n"), parsed
        assert "Timestamp: " in parsed and "/usr/share/doc/martlet/CHANGELOG.md" in parsed, parsed
    targets = {
        (page.parent / link).resolve()
        for page in manual.glob("**/*.md") for link in re.findall(r"\]\(([./]*CHANGELOG\.md)", page.read_text())
    }
    assert targets == {manual / "CHANGELOG.md"}, targets
    assert f"\n## {version}\n" in (manual / "CHANGELOG.md").read_text()


def use() -> None:
    shell(f"kvctl endpoint health --wait {HANG_SECONDS}s && kvctl put /app/greeting hello")
    with running([*INSIDE, "kvctl", "watch", "/app/", "--prefix", "--rev", "1"], "watch.log"):
        assert wait_for(lambda: "hello" in Path("watch.log").read_text())
        lease = shell("kvctl lease grant 10").split()[1]
        shell(f"kvctl put /app/leased value --lease {lease}")
        assert wait_for(lambda: "PUT\n/app/leased\nvalue\nDELETE\n/app/leased" in Path("watch.log").read_text())
    assert shell("kvctl get --prefix /app/").split() == ["/app/greeting", "hello"]
    assert "kvagent version" in shell("kvagent --version")


def resolve(report: str) -> None:
    assert "Program crashed" in report and ".swift" not in report, report
    shell("apt-get install -y --no-install-recommends /packages/martlet-dbgsym_*.deb")
    (root / "crash.log").write_text(report)
    resolved = shell(example("troubleshooting.md", "symbolize"))
    # Only the programs of build-release.sh have line tables.
    sections = run("readelf", "--sections", *root.glob("usr/lib/debug/.build-id/*/*"))
    line = r"\S+/SelectableEventLoop.swift:[1-9]" if ".debug_line" in sections else ""
    assert re.search(rf"SelectableEventLoop\S* at {line}", resolved), resolved
    other_build = re.sub(r" [0-9a-f]{40} ", " " + "0" * 40 + " ", report)
    result = subprocess.run([*INSIDE, "martlet-symbolize"], input=other_build, capture_output=True, text=True)
    assert result.returncode == 1 and "from the same build" in result.stderr, result


with scratch_directory():
    installed_bytes = install()
    check_changelog()
    settings = root / "etc/martlet/martlet.yaml"
    for default, port in (2379, client), (2380, peer):
        settings.write_text(settings.read_text().replace(f"localhost:{default}", f"127.0.0.1:{port}"))
    unit = [unit_setting("martlet.service", "Environment"), *unit_setting("martlet.service", "ExecStart").split()]
    with running([*AS_MARTLET, "env", *unit], "kvserver.log") as server:
        use()
        server.send_signal(signal.SIGSEGV)
        assert wait_for(lambda: "Backtrace took" in Path("kvserver.log").read_text())
    resolve(Path("kvserver.log").read_text())
    assert "the data stays in /var/lib/martlet" in shell("apt-get purge -y martlet")
    assert list(root.glob("var/lib/martlet/*")) and not (root / "usr/bin/kvserver").exists()
print(f"bare Debian: {installed_bytes / 1e6:.0f} MB installed; changelog, put, watch, lease and crash report passed")
