"""Containers from an unpacked image, made of namespaces. Run inside `unshare --net --mount --pid`."""

import contextlib
import itertools
import json
import os
import re
import signal
import socket
import struct
import subprocess
import threading
import time
from collections.abc import Callable
from pathlib import Path

from harness import HANG_SECONDS

REPOSITORY = Path(__file__).resolve().parents[2]
GATEWAY = "10.244.0.1"


def run(*command: object, **options: object) -> str:
    result = subprocess.run(
        list(map(str, command)), capture_output=True, text=True, timeout=10 * HANG_SECONDS, **options)
    assert result.returncode == 0, f"{command} exited with {result.returncode}:\n{result.stdout}{result.stderr}"
    return result.stdout


def example(page: str, name: str) -> str:
    """The code block of a guide that is marked as run here."""
    text = (REPOSITORY / "docs/guides" / page).read_text()
    return re.search(rf"Tests/Deployment runs it as {name} -->\n *```\w+\n(.*?)```", text, re.DOTALL)[1]


class Network:
    """A bridge without IPv6, and a DNS server. Every host gets an address that was never used."""

    def __init__(self) -> None:
        assert os.getpid() == 1 and not run("ip", "-brief", "address", "show", "up"), __doc__
        self.resolve: Callable[[str], list[str]] = lambda _: []
        self.numbers = itertools.count(2)
        run("mount", "-t", "tmpfs", "tmpfs", "/run")
        run("ip", "-batch", "-", input=f"""link set lo up
            link add pods address 02:00:00:00:00:01 type bridge
            address add {GATEWAY}/16 dev pods
            link set pods up\n""")
        self.dns = socket.socket(type=socket.SOCK_DGRAM)
        self.dns.bind((GATEWAY, 53))
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self) -> None:
        while True:
            query, sender = self.dns.recvfrom(512)
            labels, end = [], 12
            while length := query[end]:
                labels.append(query[end + 1:end + 1 + length].decode().lower())
                end += 1 + length
            addresses = self.resolve(".".join(labels))
            answers = addresses if query[end + 1:end + 3] == b"\0\1" else []
            reply = query[:2] + struct.pack(">5H", 0x8580 if addresses else 0x8583, 1, len(answers), 0, 0)
            records = (struct.pack(">3HIH", 0xC00C, 1, 1, 5, 4) + socket.inet_aton(each) for each in answers)
            self.dns.sendto(reply + query[12:end + 5] + b"".join(records), sender)

    def add_host(self) -> str:
        """Returns the address, which is also the name of the host's network namespace."""
        number = next(self.numbers)
        address = f"10.244.{number >> 8}.{number & 255}"
        run("ip", "-batch", "-", input=f"""netns add {address}
            link add veth{number} type veth peer name eth0 netns {address}
            link set veth{number} master pods up\n""")
        run("ip", "netns", "exec", address, "sh", "-ec", f"""
            [ ! -d /proc/sys/net/ipv6 ] || echo 1 >/proc/sys/net/ipv6/conf/all/disable_ipv6
            ip link set lo up; ip address add {address}/16 dev eth0; ip link set eth0 up""")
        return address


class Image:
    def __init__(self, directory: str) -> None:
        self.root = Path(directory, "root").resolve()
        config = json.loads(Path(directory, "config.json").read_text())["OCIv1"]["config"]
        self.user: str = config["User"]
        self.environment: dict[str, str] = dict(pair.split("=", 1) for pair in config["Env"])


class Container:
    """PID 1 of its own namespace, on a read-only root, without capabilities."""

    def __init__(
        self, image: Image, name: str, address: str, environment: dict[str, str],
        mounts: dict[str, tuple[Path, bool]], user: str | None = None, search: str = "",
    ) -> None:
        """`mounts` has the source of each target, and whether it is read-only."""
        self.name = name
        files = Path(f"hosts/{address}").resolve()
        files.mkdir(parents=True)
        (files / "hosts").write_text(f"127.0.0.1 localhost\n{address} {name}\n")
        (files / "resolv.conf").write_text(f"nameserver {GATEWAY}\n" + search)
        mounts = {**mounts, **{f"/etc/{file}": (files / file, True) for file in ("hosts", "resolv.conf")}}
        self.sandbox = ["--ro-bind", str(image.root), "/", "--proc", "/proc", "--dev", "/dev", "--chdir", "/"]
        for target, (source, read_only) in mounts.items():
            point = image.root / target[1:]
            point.mkdir(parents=True, exist_ok=True) if source.is_dir() else point.touch()
            self.sandbox += ["--ro-bind" if read_only else "--bind", str(source), target]
        self.sandbox += ["--unshare-pid", "--as-pid-1", "--unshare-uts", "--hostname", name, "--clearenv"]
        for pair in {**image.environment, **environment}.items():
            self.sandbox += ["--setenv", *pair]
        uid, gid = (user or image.user).split(":")
        self.sandbox += ["setpriv", "--reuid", uid, "--regid", gid, "--clear-groups", "--bounding-set=-all"]
        self.sandbox = ["nsenter", f"--net=/run/netns/{address}", "bwrap", *self.sandbox]

    def start(self, command: list[str]) -> None:
        with open(f"{self.name}.log", "a") as log:
            self.process = subprocess.Popen([*self.sandbox, *command], stdout=log, stderr=log)

    def execute(self, *command: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [*self.sandbox, *command], capture_output=True, text=True, timeout=HANG_SECONDS, check=False)

    def stop(self, grace_seconds: int) -> int:
        """Sends SIGTERM to PID 1 and returns its exit code."""
        pid, deadline = self.process.pid, time.monotonic() + grace_seconds
        # The kernel drops the signal if PID 1 has only just started, and has no handler yet.
        while self.process.poll() is None and time.monotonic() < deadline:
            with contextlib.suppress(FileNotFoundError, ProcessLookupError, ValueError):
                [child] = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
                masks = re.findall(r"Sig(?:Blk|Cgt):\s(\w+)", Path(f"/proc/{child}/status").read_text())
                if any(int(mask, 16) >> signal.SIGTERM - 1 & 1 for mask in masks):
                    os.kill(int(child), signal.SIGTERM)
                    break
            time.sleep(0.02)
        return self.process.wait(grace_seconds)
