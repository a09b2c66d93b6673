"""Measures one agent in a large fleet, and how its costs grow; Benchmarks/agent.sh runs it."""

import base64
import contextlib
import http.client
import itertools
import json
import pathlib
import socket
import statistics
import struct
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterable

import lone_member
from consul import HOST, call, free_port, megabytes, start_member

INSTANCES, TEMPLATES, CHANGES_PER_SECOND, QUERIES_PER_SECOND = 100_000, 200, 100, 100
# Long enough for a whole period between two writes of the cache.
MAX_LOAD_SECONDS = 900
ROUNDS, REQUESTS = 3, 50
A, PTR, AAAA, SRV = 1, 12, 28, 33
serial = itertools.count(1)


def wait(condition: Callable[[], object], pause: float = 0.1) -> None:
    deadline = time.monotonic() + 120
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            if condition():
                return
        time.sleep(pause)
    raise TimeoutError("the agent did not get there in time")


def address(node: int) -> str:
    return f"10.0.{node >> 8}.{node & 255}"


def instance(service: str, node: int, port: int = 80, status: str = "passing") -> tuple[str, object]:
    check = {"id": f"service:{service}", "name": "ttl", "kind": "ttl", "status": status}
    return f"{service}/n{node}", {"host": address(node), "port": port, "status": status, "node": f"n{node}",
                                  "nodeAddress": address(node), "tags": ["v1"], "checks": [check]}


class Fleet:
    """A member and an agent. Services and nodes have ten instances each. Besides, the service `large` has
    a twentieth of `size`, the agent a hundredth as its own services, and a fiftieth are unreadable."""

    def __init__(self, stack: contextlib.ExitStack, programs: str, size: int) -> None:
        self.directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.size, self.port, dns_port = size, free_port(), free_port()
        server, self.store = start_member(programs, f"{self.directory}/data")
        stack.callback(lone_member.stop, server)
        self.put((f".node:n{node}", {"nodeAddress": address(node)}) for node in range(size // 10))
        self.put(self.numbered(number) for number in range(size))
        self.put(instance("large", node) for node in range(size // 20))
        self.put((f"foreign/{number}", {}) for number in range(size // 50))
        self.put([instance("sick", 65_000, status="critical")])
        self.write("services/local.json", {"services": [
            {"name": f"local{number}", "port": 80, "check": {"ttl": "1h", "status": "passing"}}
            for number in range(size // 100)]})
        for number in range(TEMPLATES):
            self.write(f"templates/{number}.json", {"template": {
                "contents": '{{range service "s%d"}}server {{.Address}}:{{.Port}};{{end}}' % number,
                "destination": f"{self.directory}/out/{number}"}})
        self.agent = subprocess.Popen(
            [f"{programs}/kvagent", "--config", self.directory, "--state", self.directory / "state", "--consul-api",
             "--endpoints", f"{HOST}:{self.store}", "--address", HOST, "--http", f"{HOST}:{self.port}",
             "--dns", f"{HOST}:{dns_port}"], stderr=subprocess.DEVNULL)
        stack.callback(lone_member.stop, self.agent)
        self.resolver = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        self.resolver.settimeout(10)
        self.resolver.connect((HOST, dns_port))
        wait(self.cache_time)
        wait(lambda: self.api("catalog/services").count(b'"local') == size // 100, 1)

    def numbered(self, number: int, port: int = 80, status: str = "passing") -> tuple[str, object]:
        return instance(f"s{number // 10}", number % (self.size // 10), port, status)

    def write(self, name: str, content: object) -> None:
        (self.directory / name).parent.mkdir(exist_ok=True)
        (self.directory / name).write_text(json.dumps(content))

    def put(self, pairs: Iterable[tuple[str, object]]) -> None:
        puts = ({"requestPut": {"key": base64.b64encode(f"/services/{key}".encode()).decode(),
                                "value": base64.b64encode(json.dumps(value).encode()).decode()}}
                for key, value in pairs)
        while batch := list(itertools.islice(puts, 128)):
            call(self.store, "POST", "/v3/kv/txn", {"success": batch})

    def change(self, pair: tuple[str, object]) -> None:
        self.put([pair])
        self.api("catalog/service/sick?consistent")

    def render(self, number: int) -> None:
        port = 1000 + next(serial)
        self.put([self.numbered(10 * number, port)])
        wait(lambda: f":{port};" in (self.directory / f"out/{number}").read_text(), 0.001)

    def api(self, path: str, method: str = "GET", body: object = None) -> bytes:
        response = call(self.port, method, "/v1/" + path, body)[0]
        assert response.strip() not in (b"[]", b"null"), path
        return response

    def dns(self, name: str, kind: int = A, is_empty: bool = False) -> None:
        labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
        self.resolver.send(struct.pack(">6H", 1, 0, 1, 0, 0, 0) + labels + struct.pack(">B2H", 0, kind, 1))
        assert (self.resolver.recv(512)[7] == 0) == is_empty, name

    def follow(self, path: str) -> None:
        connection, index = http.client.HTTPConnection(HOST, self.port), "0"
        with contextlib.suppress(OSError, http.client.HTTPException):
            while True:
                connection.request("GET", f"/v1/{path}?index={index}")
                with connection.getresponse() as response:
                    assert response.read() and response.status == 200, path
                    index = response.headers["X-Consul-Index"]

    def cache_time(self) -> float:
        return (self.directory / "state/instances-cluster").stat().st_mtime

    def cpu_seconds(self) -> float:
        # Linux encodes the ID of a process's CPU clock in this way.
        return time.clock_gettime(~self.agent.pid << 3 | 2)


# Each request has another number, so that no response is cached.
GROWTH: dict[str, Callable[[Fleet, int], object]] = {
    "DNS: service": lambda f, n: f.dns(f"s{n}.service.consul"),
    "DNS: large service, A": lambda f, n: f.dns("large.service.consul"),
    "DNS: large service, AAAA": lambda f, n: f.dns("large.service.consul", AAAA, is_empty=True),
    "DNS: large service, SRV by tag": lambda f, n: f.dns("_large._v1.service.consul", SRV),
    "DNS: node": lambda f, n: f.dns(f"n{n}.node.consul"),
    "DNS: unknown node": lambda f, n: f.dns("none.node.consul", is_empty=True),
    "DNS: unknown tag": lambda f, n: f.dns("_none.service.consul", is_empty=True),
    "DNS: reverse": lambda f, n: f.dns(f"{n}.0.0.10.in-addr.arpa", PTR),
    "/services/NAME": lambda f, n: call(f.port, "GET", f"/services/s{n}"),
    "health/service": lambda f, n: f.api(f"health/service/s{n}"),
    "health/node": lambda f, n: f.api(f"health/node/n{n}"),
    "health/state/critical": lambda f, n: f.api(f"health/state/critical?near={n}"),
    "catalog/service?consistent": lambda f, n: f.api(f"catalog/service/s{n}?consistent"),
    "catalog/node": lambda f, n: f.api(f"catalog/node/n{n}"),
    "catalog/register": lambda f, n: f.api("catalog/register", "PUT", {
        "Node": f"external{n}", "Address": HOST, "Service": {"Service": "external"}}),
    "kv: write and read": lambda f, n: (f.api(f"kv/{n}", "PUT", n), f.api(f"kv/{n}")),
    "session/create": lambda f, n: f.api("session/create", "PUT"),
    "agent/health/service": lambda f, n: f.api(f"agent/health/service/name/local{n % 100}"),
    "TTL heartbeat": lambda f, n: f.api(f"agent/check/pass/service:local{n % 100}", "PUT"),
    "TTL report with a new status": lambda f, n: f.api(f"agent/check/{('warn', 'pass')[n % 2]}/service:local0", "PUT"),
    "agent/service/register": lambda f, n: f.api("agent/service/register", "PUT", {"Name": "api", "Port": 1 + n}),
    "Change of an instance": lambda f, n: f.change(f.numbered(5000 + n, 81)),
    "Change in the large service": lambda f, n: f.change(instance("large", n, 81)),
    "Change of a node": lambda f, n: f.change((f".node:n{500 + n}", {"nodeAddress": HOST})),
    "Change that renders a template": Fleet.render,
}


def measure_growth(small: Fleet, large: Fleet) -> None:
    def microseconds(fleet: Fleet, request: Callable[[Fleet, int], object], first: int) -> float:
        before = fleet.cpu_seconds()
        for number in range(first, first + REQUESTS):
            request(fleet, number)
        return (fleet.cpu_seconds() - before) / REQUESTS * 1e6

    print(f"| The agent's CPU time | {small.size:,} instances | {large.size:,} | Ratio |\n|---|--:|--:|--:|")
    for name, request in GROWTH.items():
        rounds = [[microseconds(fleet, request, n * REQUESTS) for fleet in (small, large)] for n in range(ROUNDS)]
        before, after = (statistics.median(costs) for costs in zip(*rounds, strict=True))
        print(f"| {name} | {before:,.0f} µs | {after:,.0f} µs | {after / before:.1f} |", flush=True)


def timed(action: Callable[[int], object], number: int) -> float:
    start = time.monotonic()
    action(number)
    return (time.monotonic() - start) * 1e3


def measure_load(fleet: Fleet) -> None:
    """Runs until the agent has written its cache again. Half of the changes are of health, half of the port."""
    def change(n: int) -> None:
        number = n * 7919 % fleet.size
        fleet.put([fleet.numbered(number, 82) if n % 2 else fleet.numbered(number, status="warning")])

    def query(n: int) -> None:
        fleet.dns(f"s{n % (fleet.size // 10)}.service.consul" if n % 10 else "large.service.consul")

    def repeat(action: Callable[[int], object], rate: int, times: list[float]) -> None:
        while fleet.cache_time() == written:
            assert time.monotonic() < start + MAX_LOAD_SECONDS, "the agent does not write its cache"
            times.append(timed(action, len(times)))
            time.sleep(max(0, start + len(times) / rate - time.monotonic()))

    for path in "catalog/services", "health/state/critical":
        threading.Thread(target=fleet.follow, args=[path], daemon=True).start()
    renderings = [timed(fleet.render, number) for number in range(TEMPLATES)]
    changes: list[float] = []
    queries: list[float] = []
    written, start, before = fleet.cache_time(), time.monotonic(), fleet.cpu_seconds()
    writer = threading.Thread(target=repeat, args=[change, CHANGES_PER_SECOND, changes])
    writer.start()
    repeat(query, QUERIES_PER_SECOND, queries)
    writer.join()
    seconds, period = time.monotonic() - start, fleet.cache_time() - written
    size = sum(path.stat().st_size for path in (fleet.directory / "state").iterdir())
    print(f"\n{fleet.size:,} instances, {len(changes) / seconds:.0f} changes/s for {seconds:.0f} s")
    print(f"CPU: {(fleet.cpu_seconds() - before) / seconds:.1%} of a core")
    print(f"Cache: {size / 1e6:.0f} MB every {period:.0f} s, or {size / period * 86_400 / 1e9:.1f} GB a day")
    for name, times in ("DNS", queries), ("From a change to its file", renderings):
        print(f"{name}: median {statistics.median(times):.1f} ms, "
              f"p99 {statistics.quantiles(times, n=100)[-1]:.1f} ms, slowest {max(times):.1f} ms")
    print(f"Memory: {megabytes(fleet.agent, 'VmRSS'):.0f} MB, at most {megabytes(fleet.agent, 'VmHWM'):.0f} MB")


def main(programs: str) -> None:
    with contextlib.ExitStack() as stack:
        large = Fleet(stack, programs, INSTANCES)
        with contextlib.ExitStack() as inner:
            measure_growth(Fleet(inner, programs, INSTANCES // 10), large)
        measure_load(large)


if __name__ == "__main__":
    main(sys.argv[1])
