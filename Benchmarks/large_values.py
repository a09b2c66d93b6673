"""Measures the disk writes, backups and catch-up of a store of 500 MB; Benchmarks/whole-store.sh runs it."""

import base64
import contextlib
import http.client
import json
import os
import shutil
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import lone_member

KEYS: int = 50_000
VALUE_BYTES: int = 10_000
PUTS_PER_TRANSACTION: int = 50
free_port: Callable[[], int] = lone_member.free_port
megabytes: Callable[["subprocess.Popen[bytes]", str], float] = lone_member.megabytes


def encoded(data: bytes) -> str:
    return base64.b64encode(data).decode()


def report(title: str, figure: str) -> None:
    print(f"| {title} | {figure} |", flush=True)


class Member:
    def __init__(self, programs: str, directory: Path, peers: dict[str, str], name: str) -> None:
        self.directory: Path = directory / name
        self.port: int = free_port()
        url = f"http://127.0.0.1:{self.port}"
        self.command: list[str] = [
            f"{programs}/kvserver", "--name", name, "--data-dir", str(self.directory),
            "--listen-client-urls", url, "--advertise-client-urls", url, "--listen-peer-urls", peers[name],
            "--initial-advertise-peer-urls", peers[name],
            "--initial-cluster", ",".join(f"{other}={peer}" for other, peer in peers.items()),
        ]
        self.process: subprocess.Popen[bytes] = subprocess.Popen(self.command, stderr=subprocess.DEVNULL)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def restart(self) -> float:
        """Returns the seconds until the member serves a linearizable read."""
        self.kill()
        start = time.monotonic()
        self.process = subprocess.Popen(self.command, stderr=subprocess.DEVNULL)
        self.revision()
        return time.monotonic() - start

    def call(self, path: str, body: dict[str, Any] | str) -> Any:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)) as connection:
            connection.request("POST", "/v3/" + path, body if isinstance(body, str) else json.dumps(body))
            response = connection.getresponse()
            text = response.read()
        if response.status != 200:
            raise OSError(f"{path}: {text!r}")
        return json.loads(text)

    def revision(self) -> int:
        """Waits until the member is current."""
        while self.process.poll() is None:
            with contextlib.suppress(OSError):
                return int(self.call("kv/range", {"key": encoded(b"x")})["header"]["revision"])
            time.sleep(0.05)
        raise RuntimeError(f"{self.command} has exited")

    def put(self, numbers: range, value_bytes: int = VALUE_BYTES) -> None:
        """The values of a transaction are random, and too far apart to be compressed together."""
        values = [encoded(os.urandom(value_bytes)) for _ in range(PUTS_PER_TRANSACTION)]
        for start in range(0, len(numbers), PUTS_PER_TRANSACTION):
            keys = [encoded(b"big/%012d" % number) for number in numbers[start:start + PUTS_PER_TRANSACTION]]
            pairs = zip(keys, values, strict=False)
            puts = ",".join(f'{{"requestPut":{{"key":"{key}","value":"{value}"}}}}' for key, value in pairs)
            self.call("kv/txn", f'{{"success":[{puts}]}}')

    def update_all(self) -> None:
        """Compacts after each tenth, and lets a snapshot finish, as at a moderate rate."""
        for start in range(0, KEYS, KEYS // 10):
            self.put(range(start, start + KEYS // 10))
            self.call("kv/compaction", {"revision": self.revision()})
            self.await_snapshot()

    def await_snapshot(self) -> None:
        while any(self.directory.glob("snap*.tmp")):
            time.sleep(0.1)

    def written_bytes(self) -> int:
        lines = Path(f"/proc/{self.process.pid}/io").read_text().splitlines()
        return next(int(line.split()[1]) for line in lines if line.startswith("write_bytes"))

    def cpu_seconds(self) -> float:
        tasks = Path(f"/proc/{self.process.pid}/task").glob("*/schedstat")
        return sum(int(task.read_text().split()[0]) for task in tasks) / 1e9

    def backup_seconds(self) -> float:
        command = [
            "curl", "-sS", "--noproxy", "*", "--http2-prior-knowledge", "-H", "content-type: application/grpc",
            "--data-binary", "@-", "-o", "/dev/null", "-w", "%{time_total} %{size_download}",
            f"http://127.0.0.1:{self.port}/etcdserverpb.Maintenance/Snapshot",
        ]
        seconds, size = subprocess.run(command, input=bytes(5), stdout=subprocess.PIPE, check=True).stdout.split()
        assert int(size) > KEYS * VALUE_BYTES, f"the backup has only {int(size)} bytes"
        return float(seconds)


def start_cluster(programs: str, directory: Path, size: int, stack: contextlib.ExitStack) -> list[Member]:
    peers = {f"n{number}": f"http://127.0.0.1:{free_port()}" for number in range(size)}
    stack.callback(shutil.rmtree, directory)
    members = [Member(programs, directory, peers, name) for name in peers]
    for member in members:
        stack.callback(member.kill)
    for member in members:
        member.revision()
    return members


def measure_writes(member: Member) -> None:
    """Counts from the first update, when the member has no obsolete segments to reuse yet."""
    member.update_all()
    before = member.written_bytes()
    passes = 3
    for _ in range(passes):
        member.update_all()
    ratio = (member.written_bytes() - before) / (passes * KEYS * VALUE_BYTES)
    report("Bytes written per byte put, bulk updates", f"{ratio:.1f}")


def measure_emptying(member: Member) -> None:
    member.call("kv/deleterange", {"key": encoded(b"big/"), "range_end": encoded(b"big0")})
    member.call("kv/compaction", {"revision": member.revision()})
    member.call("maintenance/defragment", {})
    time.sleep(15)
    disk = sum(file.stat().st_blocks * 512 for file in member.directory.iterdir())
    report("Disk, 15 s after emptying and defragmenting", f"{disk / 1e6:,.0f} MB")
    report("Memory then", f"{megabytes(member.process, 'VmRSS'):,.0f} MB")
    member.restart()
    report("Memory to restart that empty store", f"{megabytes(member.process, 'VmHWM'):,.0f} MB")


def measure_old_revision(member: Member) -> None:
    member.put(range(100), value_bytes=16)
    revision = member.revision()
    for _ in range(10_000):
        member.put(range(100), value_bytes=16)
    before = member.cpu_seconds()
    request = {"key": encoded(b"big/"), "range_end": encoded(b"big0"), "revision": revision}
    assert len(member.call("kv/range", request)["kvs"]) == 100
    report("Reading an old revision of 100 keys with 10,000 versions each",
           f"{(member.cpu_seconds() - before) * 1_000:.0f} ms of CPU")


def measure_catch_up(members: list[Member]) -> None:
    """The follower has data of its own to load, and then needs a snapshot and the log after it."""
    *others, absent = members
    others[0].update_all()
    absent.revision()
    absent.kill()
    others[0].revision()
    others[0].update_all()
    others[0].put(range(KEYS // 2))
    for member in others:
        member.await_snapshot()
    report("A follower's catch-up", f"{absent.restart():.1f} s")
    absent.await_snapshot()
    report("Its next restart, to the first read", f"{absent.restart():.1f} s")


def main(programs: str, folder: str) -> None:
    print(f"| {KEYS:,} values of {VALUE_BYTES // 1_000} kB | |\n|---|--:|")
    with contextlib.ExitStack() as stack:
        [member] = start_cluster(programs, Path(folder, "one"), 1, stack)
        measure_writes(member)
        report("Backup", f"{member.backup_seconds():.1f} s")
        measure_emptying(member)
        measure_old_revision(member)
    with contextlib.ExitStack() as stack:
        measure_catch_up(start_cluster(programs, Path(folder, "three"), 3, stack))
