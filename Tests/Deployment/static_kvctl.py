"""Runs the static kvctl on Debian, on musl and in an empty root, as a user without a name.

    unshare --mount --net static_kvctl.py DEBIAN SMALL PACKAGES

DEBIAN is a root directory. SMALL has the Debian packages of musl and BusyBox.
"""

import shutil
import socket
import struct
import subprocess
import sys
import threading
from contextlib import ExitStack
from pathlib import Path
from urllib.request import urlopen

from harness import HANG_SECONDS
from harness.processes import running, scratch_directory, wait_for

SHOP: Path = Path(__file__).resolve().parent / "guest/shop.c"
#: The network namespace is this test's own, so the ports can be fixed.
URL: str = "https://store.test:2379"
TRUSTING: list[str] = ["--cacert", "/mnt/cert"]
debian, small, packages = (Path(argument).resolve() for argument in sys.argv[1:4])


def run(*command: object, code: int = 0, says: str = "") -> str:
    result = subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=HANG_SECONDS)
    assert result.returncode == code and says in result.stderr, result
    return result.stdout


def serve_dns(server: socket.socket) -> None:
    """Knows one record: store.test is 127.0.0.1."""
    while True:
        query, client = server.recvfrom(512)
        question = query[12:query.index(0, 12) + 5]
        is_known = question[:-4] == b"\5store\4test\0"
        count = int(is_known and question[-4:] == b"\0\1\0\1")
        header = query[:2] + struct.pack("!5H", 0x8180 if is_known else 0x8183, 1, count, 0, 0)
        record = struct.pack("!3HIH4B", 0xC00C, 1, 1, 0, 4, 127, 0, 0, 1)
        server.sendto(header + question + record * count, client)


def prepare() -> None:
    assert not run("ip", "route"), __doc__
    run("ip", "link", "set", "lo", "up")
    for name in "empty", "etc", "mnt":
        Path(name).mkdir()
    for name in "martlet", "martlet-static":
        run("dpkg-deb", "-x", *packages.glob(f"{name}_*.deb"), "package")
    for package in small.glob("*.deb"):
        run("dpkg-deb", "-x", package, "musl")
    Path("musl/bin").mkdir(exist_ok=True)
    Path("musl/bin/sh").hardlink_to(next(Path("musl").glob("**/bin/busybox")))
    shutil.copy("package/usr/lib/martlet/kvctl", "mnt")
    run("cc", "-static", SHOP, "-o", "mnt/shop")
    run(
        "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "key",
        "-out", "mnt/cert", "-subj", "/CN=store", "-addext", "subjectAltName=DNS:store.test,DNS:store,DNS:listed",
    )
    Path("etc/resolv.conf").write_text("nameserver 127.0.0.2\nsearch test\n")
    Path("etc/hosts").write_text("127.0.0.1 listed\n")
    Path("etc/ssl").mkdir()
    run("chmod", "-R", "a+rX", ".")


def kvctl(root: Path, url: str = URL) -> list[str]:
    return [
        "env", "-i", "unshare", f"--root={root}", "--setuid=12345", "--setgid=12345", "/mnt/kvctl", "--endpoints", url,
    ]


def check_names(root: Path) -> None:
    run(*kvctl(root), *TRUSTING, "endpoint", "health", "--wait", f"{HANG_SECONDS}s")
    # Only modules: Debian has the first, and no root has the second.
    Path("etc/nsswitch.conf").write_text("hosts: hesiod resolve\npasswd: compat\ngroup: compat\n")
    for name in "store.test", "store", "listed":
        run(*kvctl(root, f"https://{name}:2379"), *TRUSTING, "member", "list")
    run(*kvctl(root, "https://absent.test:2379"), *TRUSTING, "member", "list", code=1, says="cannot resolve")
    Path("etc/nsswitch.conf").unlink()


def check_trust(root: Path) -> None:
    run(*kvctl(root), "member", "list", code=1, says="not in the system's CA list")
    shutil.copy("mnt/cert", "etc/ssl/cert.pem")
    run(*kvctl(root), "member", "list")
    Path("etc/ssl/cert.pem").unlink()


def serves(theme: str) -> bool:
    with urlopen("http://127.0.0.1:8000/", timeout=HANG_SECONDS) as response:
        return bool(response.read() == theme.encode())


def has_stopped() -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", 8000)) != 0


def check_run(root: Path) -> None:
    client = [*kvctl(root), *TRUSTING]
    supervisor = [*client, "run", "/shop/", "--expand"]
    run(*client, "put", "/shop/application.yaml", "theme: light")
    with running([*supervisor, "--", "/mnt/shop"], "run.log"):
        assert wait_for(lambda: serves("light"))
        run(*client, "put", "/shop/application.yaml", "theme: dunkelgrün")
        assert wait_for(lambda: serves("dunkelgrün"))
    # kvctl has been killed, so this is its guard's work.
    assert wait_for(has_stopped)

    once = ["--once", "--", "/mnt/kvctl", "--version"]
    # Debian has this converter, but it belongs to that system's glibc.
    run(*supervisor, "--encoding", "GBK", *once, code=2, says="--encoding GBK is unknown")
    checked = [*supervisor, "--check", 'test -n "$THEME"', *once]
    if root.name == "empty":
        run(*checked, code=127, says="/bin/sh")
    else:
        run(*checked)


def check(root: Path) -> None:
    with ExitStack() as mounts:
        for source in Path("etc"), Path("mnt"), Path("/proc"), Path("/dev"):
            (root / source.name).mkdir(exist_ok=True)
            run("mount", "--bind", "-o", "ro", source, root / source.name)
            mounts.callback(run, "umount", "--lazy", root / source.name)
        check_names(root)
        check_trust(root)
        check_run(root)


with scratch_directory():
    prepare()
    run("unshare", "--root=mnt", "/kvctl", "version", code=1, says="/proc is missing")
    dns = socket.socket(type=socket.SOCK_DGRAM)
    dns.bind(("127.0.0.2", 53))
    threading.Thread(target=serve_dns, args=[dns], daemon=True).start()
    tls = ["--listen-client-urls", "https://127.0.0.1:2379", "--cert-file", "mnt/cert", "--key-file", "key"]
    with running(["package/usr/bin/kvserver", *tls], "kvserver.log"):
        for directory in debian, Path("musl"), Path("empty"):
            check(directory)
print("static kvctl: names, TLS and kvctl run passed on Debian, on musl and in an empty root")
