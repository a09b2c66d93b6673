"""Measures a rolling change of real processes; Benchmarks/rolling.sh runs it."""

import os
import re
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable

import lone_member

start_member: Callable[[str, str], tuple["subprocess.Popen[bytes]", int]] = lone_member.start
stop_member: Callable[["subprocess.Popen[bytes]"], None] = lone_member.stop


def cpu_seconds(processes: list["subprocess.Popen[bytes]"]) -> float:
    ticks = 0
    for process in processes:
        with open(f"/proc/{process.pid}/stat") as stat:
            ticks += sum(map(int, stat.read().rsplit(")", 1)[1].split()[11:13]))
    return ticks / os.sysconf("SC_CLK_TCK")


def sent_bytes(port: int) -> float:
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics") as response:
        found = re.search(rb"^etcd_network_client_grpc_sent_bytes_total (\S+)", response.read(), re.MULTILINE)
    assert found, "the metric is missing"
    return float(found[1])


def measure(kvctl: list[str], port: int, count: int) -> None:
    app, key = f"app{count}", f"/app{count}/value"
    subprocess.run([*kvctl, "put", key, "old"], check=True, capture_output=True)
    command = [*kvctl, "run", f"/{app}/", "--app", app, "--max-unavailable", "25%", "--",
               "sh", "-c", "echo; exec sleep 3600"]
    instances: list[subprocess.Popen[bytes]] = []
    try:
        for _ in range(count):
            instances.append(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL))
            assert instances[-1].stdout and instances[-1].stdout.readline(), "kvctl has exited"
        subprocess.run([*kvctl, "put", key, "old", "--wait"], check=True, capture_output=True)
        start, cpu, sent = time.monotonic(), cpu_seconds(instances), sent_bytes(port)
        subprocess.run([*kvctl, "put", key, "new", "--wait"], check=True, capture_output=True)
        print(
            f"{count:4} instances: {time.monotonic() - start:4.0f} s; per instance "
            f"{(cpu_seconds(instances) - cpu) / count * 1_000:4.0f} ms of CPU time and "
            f"{(sent_bytes(port) - sent) / count / 1_000:5.0f} kB",
            flush=True,
        )
    finally:
        for instance in instances:
            instance.terminate()
        for instance in instances:
            instance.wait()


def main(programs: str, folder: str) -> None:
    server, port = start_member(programs, f"{folder}/data")
    try:
        for count in os.environ.get("INSTANCES", "30 300").split():
            measure([f"{programs}/kvctl", "--endpoints", f"127.0.0.1:{port}"], port, int(count))
    finally:
        stop_member(server)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        main(os.path.abspath(sys.argv[1]), directory)
