"""Measures the ways to read a whole store; Benchmarks/whole-store.sh runs it."""

import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

import large_values
import lone_member
from delivery import Store, start_member, stop_member

KEY_COUNTS = (250_000, 500_000, 1_000_000)
RUNS = 7
# A gRPC frame with the RangeRequest for the prefix "k/".
REQUEST = b"\0\0\0\0\x08\x0a\x02k/\x12\x02k0"

megabytes: Callable[["subprocess.Popen[bytes]", str], float] = lone_member.megabytes


def read(server: "subprocess.Popen[bytes]", port: int, method: str, keys: int) -> tuple[float, float]:
    """The milliseconds of one request, and the megabytes by which it raised the member's memory."""
    command = [
        "curl", "-sS", "--noproxy", "*", "--http2-prior-knowledge", "-H", "content-type: application/grpc",
        "--data-binary", "@-", "-o", "/dev/null", "-w", "%{time_total} %{size_download}",
        f"http://127.0.0.1:{port}/etcdserverpb.KV/{method}",
    ]
    # This resets the peak to the current size.
    Path(f"/proc/{server.pid}/clear_refs").write_text("5")
    before = megabytes(server, "VmRSS")
    seconds, size = subprocess.run(command, input=REQUEST, stdout=subprocess.PIPE, check=True).stdout.split()
    assert int(size) > 50 * keys, f"{method} sent only {int(size)} bytes"
    return float(seconds) * 1_000, megabytes(server, "VmHWM") - before


def export(programs: str, port: int, file: str) -> tuple[float, float]:
    """The seconds of an export from the running member, and kvctl's peak memory in megabytes."""
    start = time.monotonic()
    command = [f"{programs}/kvctl", "--endpoints", f"127.0.0.1:{port}", "snapshot", "export", file]
    process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    peak = 0.0
    while process.poll() is None:
        try:
            peak = megabytes(process, "VmHWM")
        except StopIteration:  # An exited process has no memory figures.
            break
        time.sleep(0.01)
    assert process.wait() == 0, f"{command} failed"
    return time.monotonic() - start, peak


def main(programs: str, folder: str) -> None:
    server, port = start_member(programs, f"{folder}/data")
    try:
        store, stored = Store(port), 0
        print("| Keys | `Range` | `RangeStream` | Its memory | Export | Its memory |\n|--:|--:|--:|--:|--:|--:|")
        for keys in KEY_COUNTS:
            store.fill(f"k/{keys}/", keys - stored)
            stored = keys
            runs = [(read(server, port, "RangeStream", keys), read(server, port, "Range", keys)) for _ in range(RUNS)]
            stream, unary = (statistics.median(run[side][0] for run in runs) for side in (0, 1))
            growth = max(run[0][1] for run in runs)
            seconds, peak = export(programs, port, f"{folder}/{keys}.db")
            reads = f"{unary:.0f} ms | {stream:.0f} ms | {growth:.1f} MB"
            print(f"| {keys:,} | {reads} | {seconds:.1f} s | {peak:.0f} MB |")
    finally:
        stop_member(server)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        main(os.path.abspath(sys.argv[1]), directory)
        print()
        large_values.main(os.path.abspath(sys.argv[1]), directory)
