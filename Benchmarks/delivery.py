"""Measures the latency of `kvctl run` and `kvctl watch --dir`; Benchmarks/delivery.sh runs it."""

import base64
import http.client
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import IO

import lone_member

KEYS, CHANGES, DIRECTORY_CHANGES = 1_000, 300, 15
FILE_COUNTS = (1_000, 2_500, 5_000, 10_000)
PAUSE_SECONDS = 0.05

start_member: Callable[..., tuple["subprocess.Popen[bytes]", int]] = lone_member.start
stop_member: Callable[["subprocess.Popen[bytes]"], None] = lone_member.stop

# Prints a line at its start and for each SIGHUP.
PROGRAM = """
import signal
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGHUP])
while True:
    print(flush=True)
    signal.sigwait([signal.SIGHUP])
"""


class Store:
    """Writes through the JSON gateway, so that no process start is part of a measurement."""

    def __init__(self, port: int) -> None:
        self.port = port
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=10)
        self.writes = 0
        self.revision = 0

    def put(self, keys: list[str]) -> None:
        """Gives these keys a new value of 32 bytes, in one transaction."""
        self.writes += 1
        value = base64.b64encode(b"%032d" % self.writes).decode()
        puts = [{"requestPut": {"key": base64.b64encode(key.encode()).decode(), "value": value}} for key in keys]
        self.connection.request("POST", "/v3/kv/txn", json.dumps({"success": puts}))
        response = self.connection.getresponse()
        body = response.read()
        assert response.status == 200, body
        self.revision = int(json.loads(body)["header"]["revision"])

    def fill(self, prefix: str, count: int) -> list[str]:
        keys = [f"{prefix}group{number % 50}/setting{number}" for number in range(count)]
        for start in range(0, count, 100):
            self.put(keys[start : start + 100])
        return keys


@contextmanager
def kvctl(programs: str, store: Store, *arguments: str) -> Iterator[IO[bytes]]:
    """Runs kvctl, and yields the output of its command."""
    command = [f"{programs}/kvctl", "--endpoints", f"127.0.0.1:{store.port}", *arguments]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        assert process.stdout
        try:
            yield process.stdout
        finally:
            process.terminate()


def await_line(output: IO[bytes]) -> None:
    assert output.readline(), "kvctl has exited"


def latencies(store: Store, keys: list[str], output: IO[bytes], changes: int) -> list[float]:
    """The sorted milliseconds from sending a write to the command's next line."""
    times = []
    for change in range(changes):
        time.sleep(PAUSE_SECONDS)
        start = time.monotonic()
        store.put([keys[change]])
        await_line(output)
        times.append((time.monotonic() - start) * 1_000)
    return sorted(times)


def measure_signal(programs: str, store: Store, folder: str) -> None:
    keys = store.fill("app/", KEYS)
    store.fill("shared/", 10)
    print(f"kvctl run --signal HUP, {KEYS:,} keys: from the write to the program's signal")
    for name, arguments in [
        ("--env", ["app/", "--env", f"{folder}/env"]),
        ("--dir", ["app/", "--dir", f"{folder}/dir"]),
        ("--env, two prefixes", ["shared/", "app/", "--env", f"{folder}/env"]),
    ]:
        program = [sys.executable, "-c", PROGRAM]
        with kvctl(programs, store, "run", *arguments, "--signal", "HUP", "--", *program) as output:
            await_line(output)
            times = latencies(store, keys, output, CHANGES)
        print(f"  {name:20} median {statistics.median(times):5.1f} ms, p99 {times[int(CHANGES * 0.99) - 1]:5.1f} ms")


def measure_directory(programs: str, store: Store, folder: str) -> None:
    print("kvctl watch --dir: until the command runs")
    for count in FILE_COUNTS:
        keys = store.fill(f"files{count}/", count)
        start = time.monotonic()
        with kvctl(programs, store, "watch", f"files{count}/", "--dir", f"{folder}/{count}", "--", "echo") as output:
            await_line(output)
            first = (time.monotonic() - start) * 1_000
            median = statistics.median(latencies(store, keys, output, DIRECTORY_CHANGES))
        print(
            f"  {count:6,} files: start {first:5.0f} ms ({first / count * 1_000:3.0f} µs per file), "
            f"one change {median:4.0f} ms ({median / count * 1_000:3.0f} µs per file)"
        )


def main(programs: str, folder: str) -> None:
    server, port = start_member(programs, f"{folder}/data")
    try:
        store = Store(port)
        measure_signal(programs, store, folder)
        measure_directory(programs, store, folder)
    finally:
        stop_member(server)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        main(os.path.abspath(sys.argv[1]), directory)
