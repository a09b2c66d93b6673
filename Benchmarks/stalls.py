"""Measures how long large operations hold the event loop; Benchmarks/stalls.sh runs it."""

import base64
import contextlib
import json
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator

import lone_member
from crowd import rpc

KEYS: int = 1_000_000
LEASES: int = 100_000
WATCHERS: int = 100_000
WILLS: int = 10_000
PENDING_CHANGES: int = 100_000
start_member: Callable[..., tuple["subprocess.Popen[bytes]", int]] = lone_member.start


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def numbered(number: int) -> str:
    """A key of kvload."""
    return f"bench/{number:010}"


# The kinds of operation that the manual has a figure for.
WHOLE_STORE: str = "Hash, list, compare, delete or compact everything"
CATCH_UP: str = "Send the deletion of all keys to a watcher"
JSON_CATCH_UP: str = "Send that deletion as JSON"
OTHER: str = "Any other"
#: In milliseconds, by kind.
longest_reads: dict[str, float] = {}

EVERYTHING: dict[str, object] = {"key": encoded("bench/"), "range_end": encoded("bench0")}
PUT: dict[str, object] = {"success": [{"request_put": {"key": encoded("a")}}]}
FILL: tuple[str, ...] = ("fill", "--keys", str(KEYS), "--value-bytes", "16")


class Member:
    def __init__(self, programs: str, port: int) -> None:
        self.programs: str = programs
        self.endpoint: str = f"127.0.0.1:{port}"

    def start_load(self, *arguments: str) -> "subprocess.Popen[bytes]":
        command = [f"{self.programs}/kvload", *arguments, "--endpoint", self.endpoint]
        return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def load(self, *arguments: str) -> bytes:
        process = self.start_load(*arguments)
        output, _ = process.communicate()
        if process.returncode != 0:
            raise RuntimeError(f"kvload {arguments} failed: {output!r}")
        return output

    def kvctl(self, *arguments: str) -> None:
        command = [f"{self.programs}/kvctl", "--endpoints", self.endpoint, "--command-timeout", "60s", *arguments]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)

    def call(self, path: str, body: dict[str, object], reason: str = "") -> bytes:
        headers = {"Grpc-Metadata-martlet-reason": reason} if reason else {}
        request = urllib.request.Request(f"http://{self.endpoint}/v3/{path}", json.dumps(body).encode(), headers)
        return bytes(urllib.request.urlopen(request, timeout=60).read())

    @contextlib.contextmanager
    def watch_all(self, revision: int, as_json: bool = False) -> Iterator[None]:
        if as_json:
            request = json.dumps({"create_request": {**EVERYTHING, "start_revision": revision}})
            command = ["curl", "-sN", "--noproxy", "*", f"http://{self.endpoint}/v3/watch", "-d", request]
        else:
            command = [f"{self.programs}/kvctl", "--endpoints", self.endpoint, "watch", "--prefix", "bench/",
                       "--rev", str(revision)]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as watcher:
            try:
                # Its output is discarded, so nothing says when it has started or caught up.
                time.sleep(2)
                yield
            finally:
                watcher.kill()

    @contextlib.contextmanager
    def many_watchers(self, *options: str) -> Iterator["subprocess.Popen[bytes]"]:
        with self.start_load("watch", "--watchers", str(WATCHERS), "--hold", "600", *options) as watchers:
            try:
                assert watchers.stdout and watchers.stdout.readline().strip() == b"ready"
                yield watchers
            finally:
                watchers.kill()

    def measure(self, title: str, operation: Callable[[], object], kind: str = WHOLE_STORE) -> None:
        """A serializable read waits for nothing but the loop."""
        reads = self.start_load("run", "serializable-range", "--rate", "1000", "--until-input-ends")
        time.sleep(0.3)
        start = time.monotonic()
        operation()
        seconds = time.monotonic() - start
        time.sleep(1)
        longest = json.loads(reads.communicate()[0])["latency"]["maximumMicroseconds"] / 1000
        longest_reads[kind] = max(longest, longest_reads.get(kind, 0))
        print(f"| {title} | {seconds * 1000:,.0f} ms | {longest:,.0f} ms |", flush=True)


def flood(member: Member, frames: bytes) -> None:
    """Sends HTTP/2 frames beyond the member's limit, and waits until it closes the connection."""
    host, port = member.endpoint.split(":")
    with socket.create_connection((host, int(port)), timeout=60) as link, contextlib.suppress(ConnectionError):
        link.sendall(rpc.PREFACE + frames)
        while link.recv(1 << 20):
            pass


def await_expiry(member: Member) -> None:
    while b'"leases"' in member.call("lease/leases", {}):
        time.sleep(0.05)


def overload(member: Member) -> None:
    pings = rpc.frame(rpc.PING, 0, 0, bytes(8)) * 300_000
    member.measure("Flood with PINGs", lambda: flood(member, pings), OTHER)
    resets = b"".join(
        rpc.frame(rpc.HEADERS, rpc.END_HEADERS, stream, rpc.header_block("KV/Range", b""))
        + rpc.frame(rpc.RST_STREAM, 0, stream, bytes(4)) for stream in range(1, 200_000, 2))
    member.measure("Flood with stream resets", lambda: flood(member, resets), OTHER)
    for lease in range(1, 10_001):
        member.call("lease/grant", {"ID": lease, "TTL": 3})
    member.measure("Wait for the last of 10,000 leases with a TTL of 3 s", lambda: await_expiry(member), OTHER)
    puts = member.start_load("run", "put", "--connections", "32", "--streams", "32", "--until-input-ends")
    member.measure("Get /health beside 1,024 puts in flight", lambda: urllib.request.urlopen(
        f"http://{member.endpoint}/health", timeout=60).read(), OTHER)
    puts.communicate()


def fill_history(member: Member) -> None:
    """Writes more than a tenth of the default quota."""
    value = encoded("x" * 100_000)
    for number in range(2_200):
        member.call("kv/put", {"key": encoded(f"kept/{number}"), "value": value}, reason="test")


def keys_and_leases(member: Member) -> None:
    member.load(*FILL, "--lease", "1", "--leases", str(LEASES))
    member.measure("None", lambda: None, OTHER)
    member.measure("HashKV", lambda: member.call("maintenance/hashkv", {}))
    member.measure("List all leases", lambda: member.kvctl("lease", "list"))
    member.measure("List a lease with all keys", lambda: member.kvctl("lease", "timetolive", "1", "--keys"))
    member.measure("The same as JSON", lambda: member.call("lease/timetolive", {"ID": 1, "keys": True}))
    comparison = {**EVERYTHING, "target": "VERSION", "result": "GREATER", "version": 0}
    member.measure("Compare all keys in a write", lambda: member.call("kv/txn", {"compare": [comparison], **PUT}))
    member.measure("Compare all keys in a read", lambda: member.call("kv/txn", {"compare": [comparison]}))
    member.measure("Read the leader of an election with all keys", lambda: member.call(
        "election/leader", {"name": encoded("bench")}))
    member.measure("Revoke a lease with all keys", lambda: member.kvctl("lease", "revoke", "1"))
    member.measure("Compact", lambda: member.kvctl("compaction", str(json.loads(member.load("status"))["revision"])))
    member.load(*FILL)
    member.measure("Delete all keys, with a reason", lambda: member.kvctl("del", "--prefix", "bench/", "-m", "test"))
    member.measure("Fill the change history until it drops that deletion", lambda: fill_history(member), OTHER)


def watches(member: Member) -> None:
    member.load(*FILL)
    with member.many_watchers() as watchers:
        member.measure("Delete all keys, with watchers", lambda: member.call("kv/deleterange", EVERYTHING))
        member.measure("Add a role, with watchers", lambda: member.kvctl("role", "add", "reader"), OTHER)
        member.measure("Disconnect all watchers", watchers.kill, OTHER)
    with member.many_watchers("--one-key"):
        member.measure("Put one key that all watchers watch", lambda: member.kvctl("put", numbered(0), "v"), OTHER)
    member.load(*FILL)
    revision = json.loads(member.load("status"))["revision"] + 1
    with member.watch_all(revision):
        member.measure(
            "Delete all keys, with one watcher of all", lambda: member.call("kv/deleterange", EVERYTHING), CATCH_UP)
    with contextlib.ExitStack() as stack:
        member.measure("Catch up on that deletion", lambda: stack.enter_context(member.watch_all(revision)), CATCH_UP)
    with contextlib.ExitStack() as stack:
        member.measure(
            "The same as JSON", lambda: stack.enter_context(member.watch_all(revision, as_json=True)), JSON_CATCH_UP)


def delete_provisionally(member: Member, number: int) -> None:
    """Deletes the `number`th thousand keys, pending a confirmation."""
    keys = {"key": encoded(numbered(1_000 * number)), "range_end": encoded(numbered(1_000 * (number + 1)))}
    txn = {"success": [{"request_delete_range": keys}]}
    member.call("memory/provisional", {"lease": (1 << 41) + number, "txn": txn})


def wills(member: Member) -> None:
    for lease in range(1 << 40, (1 << 40) + WILLS):
        member.call("lease/grant", {"ID": lease, "TTL": 40})
        member.call("memory/will", {"lease": lease, "txn": PUT})
    member.measure("Checkpoint the leases with last wills", lambda: time.sleep(3), OTHER)
    member.measure("List all last wills", lambda: member.call("memory/wills", {}))
    member.load("fill", "--keys", str(PENDING_CHANGES + 1_000), "--value-bytes", "16")
    last = PENDING_CHANGES // 1_000
    for number in range(last + 1):
        member.call("lease/grant", {"ID": (1 << 41) + number, "TTL": 600})
    for number in range(last):
        delete_provisionally(member, number)
    member.measure(
        "Delete a range provisionally, with pending changes", lambda: delete_provisionally(member, last), OTHER)


def on_new_member(programs: str, *groups: Callable[[Member], None]) -> None:
    with tempfile.TemporaryDirectory() as directory:
        process, port = start_member(programs, f"{directory}/member")
        try:
            for operations in groups:
                operations(Member(programs, port))
        finally:
            process.kill()
            process.wait()


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    print("| Operation | Duration | Longest concurrent read |\n|---|---|---|")
    on_new_member(sys.argv[1], keys_and_leases, watches, wills)
    on_new_member(sys.argv[1], overload)
    print("\n| Kind of operation | Longest read, ms |\n|---|--:|")
    for kind, longest in longest_reads.items():
        print(f"| {kind} | {longest:,.0f} |")
