"""Measures kvagent's Consul API beside Consul; Benchmarks/consul.sh runs it."""

import base64
import contextlib
import dataclasses
import http.client
import json
import pathlib
import re
import resource
import select
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator

import lone_member

SERVICES, INSTANCES, WAITERS, CHANGES, ROUNDS, LOAD_SECONDS = 500, 10, 1_000, 10, 3, 5
HOST = "127.0.0.1"
CONSUL = ".build/test-consul/bin/consul"
WATCHED = "/v1/health/service/s0"
free_port: Callable[[], int] = lone_member.free_port
megabytes: Callable[["subprocess.Popen[bytes]", str], float] = lone_member.megabytes
start_member: Callable[[str, str], tuple["subprocess.Popen[bytes]", int]] = lone_member.start


@dataclasses.dataclass
class System:
    name: str
    port: int
    process: "subprocess.Popen[bytes]"
    latencies: list[float] = dataclasses.field(default_factory=list)
    rates: list[float] = dataclasses.field(default_factory=list)


def call(port: int, method: str, path: str, body: object = None) -> tuple[bytes, str]:
    """Returns the body and the index."""
    with contextlib.closing(http.client.HTTPConnection(HOST, port, timeout=30)) as connection:
        connection.request(method, path, None if body is None else json.dumps(body))
        response = connection.getresponse()
        data = response.read()
        if response.status != 200:
            raise OSError(f"{path}: {response.status} {data!r}")
        return data, response.headers.get("X-Consul-Index", "")


def await_text(port: int, path: str, text: bytes) -> None:
    deadline = time.monotonic() + 30
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            if text in call(port, "GET", path)[0]:
                return
        time.sleep(0.1)
    raise TimeoutError(path)


def instances() -> Iterator[tuple[str, str, str]]:
    """Service, node and address of each instance. Every node runs ten services."""
    for service in range(SERVICES):
        for number in range(INSTANCES):
            node = (service * INSTANCES + number) % SERVICES
            yield f"s{service}", f"node{node}", f"10.0.{node // 250}.{node % 250 + 1}"


def start_agent(stack: contextlib.ExitStack, programs: str, directory: str) -> tuple[System, int]:
    """Also returns the member's port."""
    server, store = start_member(programs, f"{directory}/data")
    stack.callback(lone_member.stop, server)
    port = free_port()
    agent = subprocess.Popen(
        [f"{programs}/kvagent", "--endpoints", f"{HOST}:{store}", "--config", directory, "--state", directory,
         "--address", HOST, "--http", f"{HOST}:{port}", "--dns", "none", "--consul-api"], stderr=subprocess.DEVNULL)
    stack.callback(lone_member.stop, agent)
    await_text(port, "/v1/catalog/services", b"{")
    return System("Martlet", port, agent), store


def start_martlet(stack: contextlib.ExitStack, programs: str, directory: str) -> System:
    system, store = start_agent(stack, programs, directory)
    for service, node, address in instances():
        check = {"id": f"service:{service}", "name": "ttl", "kind": "ttl", "status": "passing"}
        record = {"host": address, "port": 80, "node": node, "localID": service, "tags": ["v1"], "checks": [check]}
        pair = {"key": f"/services/{service}/{node}", "value": json.dumps(record)}
        call(store, "POST", "/v3/kv/put", {k: base64.b64encode(v.encode()).decode() for k, v in pair.items()})
    return system


def start_consul_server(stack: contextlib.ExitStack, *mode: str) -> System:
    port = free_port()
    settings = (f"disable_update_check=true limits {{http_max_conns_per_client=20000}} ports {{http={port} dns=-1 "
                f"grpc=-1 server={free_port()} serf_lan={free_port()} serf_wan=-1}}")
    process = subprocess.Popen([CONSUL, "agent", *mode, "-bind", HOST, "-log-level", "err", "-hcl", settings],
                               stdout=subprocess.DEVNULL)
    stack.callback(lone_member.stop, process)
    await_text(port, "/v1/health/state/any", b"serfHealth")
    return System("Consul", port, process)


def start_consul(stack: contextlib.ExitStack) -> System:
    system = start_consul_server(stack, "-dev")
    for service, node, address in instances():
        check = {"CheckID": f"service:{service}", "Name": "ttl", "Status": "passing", "ServiceID": service}
        # kvagent reports a serfHealth check for every node. Consul would remove a node that has a check with that
        # ID and is not in its gossip pool, so an equivalent check has another one.
        node_check = {"CheckID": "nodeHealth", "Name": "Serf Health Status", "Status": "passing"}
        call(system.port, "PUT", "/v1/catalog/register", {
            "Node": node, "Address": address, "Service": {"Service": service, "Port": 80, "Tags": ["v1"]},
            "Checks": [check, node_check]})
    return system


def is_complete(response: bytes) -> bool:
    head, _, body = response.partition(b"\r\n\r\n")
    length = re.search(rb"(?i)content-length: (\d+)", head)
    return len(body) == int(length[1]) if length else body.endswith(b"\r\n0\r\n\r\n")


def park(system: System, waiters: list[socket.socket]) -> None:
    index = call(system.port, "GET", WATCHED)[1]
    for waiter in waiters:
        waiter.sendall(f"GET {WATCHED}?index={index} HTTP/1.1\r\nHost: {HOST}\r\n\r\n".encode())
    # Neither system says when a query has begun to wait.
    time.sleep(0.5)


def measure_change(system: System, waiters: list[socket.socket], note: str, action: str) -> float:
    """Seconds from a check's report until every waiter has a response that shows it."""
    park(system, waiters)
    pending = {waiter.fileno(): waiter for waiter in waiters}
    responses = dict.fromkeys(pending, b"")
    with select.epoll() as poll, socket.create_connection((HOST, system.port)) as reporter:
        for descriptor in pending:
            poll.register(descriptor, select.EPOLLIN)
        assert not poll.poll(0), f"{system.name}: a query did not block before {note}"
        start = time.monotonic()
        reporter.sendall(f"PUT /v1/agent/check/{action}/hot?note={note} HTTP/1.1\r\nHost: {HOST}\r\n\r\n".encode())
        while pending:
            assert time.monotonic() < start + 30, "a query was not woken"
            for descriptor, _ in poll.poll(1):
                responses[descriptor] += pending[descriptor].recv(1 << 16)
                if is_complete(responses[descriptor]):
                    poll.unregister(descriptor)
                    del pending[descriptor]
        elapsed = time.monotonic() - start
    assert all(note.encode() in response for response in responses.values())
    return elapsed


def measure_rate(system: System, directory: str) -> float:
    urls = pathlib.Path(directory, "urls")
    urls.write_text("".join(f"http://{HOST}:{system.port}/v1/health/service/s{n}?passing\n" for n in range(SERVICES)))
    output = subprocess.check_output(["h2load", "--h1", "-c", "32", "-D", str(LOAD_SECONDS), "-i", urls], text=True)
    rate = re.search(r"([\d.]+) req/s", output)
    assert rate and "0 3xx, 0 4xx, 0 5xx" in output, output
    return float(rate[1])


def check_catalog(system: System) -> None:
    """Fails unless the system serves every instance, including the one that `main` registers."""
    count = sum(len(json.loads(call(system.port, "GET", f"/v1/health/service/s{n}")[0])) for n in range(SERVICES))
    expected = SERVICES * INSTANCES + 1
    assert count == expected, f"{system.name} has {count} instances instead of {expected}"


def measure_round(system: System, directory: str) -> None:
    check_catalog(system)
    with contextlib.ExitStack() as stack:
        waiters = [stack.enter_context(socket.create_connection((HOST, system.port))) for _ in range(WAITERS)]
        for change in range(CHANGES):
            note = f"change-{len(system.latencies)}-end"
            system.latencies.append(measure_change(system, waiters, note, "fail" if change % 2 else "pass"))
        park(system, waiters)
        system.rates.append(measure_rate(system, directory))
    check_catalog(system)


def main(programs: str) -> None:
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with contextlib.ExitStack() as stack:
        directory = stack.enter_context(tempfile.TemporaryDirectory())
        systems = [start_consul(stack), start_martlet(stack, programs, directory)]
        for system in systems:
            call(system.port, "PUT", "/v1/agent/service/register",
                 {"Name": "s0", "Port": 80, "Check": {"CheckID": "hot", "TTL": "1h"}})
            await_text(system.port, WATCHED, b'"hot"')
        for _ in range(ROUNDS):
            for system in systems:
                measure_round(system, directory)
        print("| System | Last response, median | Slowest | Health queries | Peak memory |\n|---|---|---|---|---|")
        for system in systems:
            print(f"| {system.name} | {statistics.median(system.latencies) * 1e3:.0f} ms "
                  f"| {max(system.latencies) * 1e3:.0f} ms | {statistics.median(system.rates):,.0f}/s "
                  f"| {megabytes(system.process, 'VmHWM'):.0f} MB |")


if __name__ == "__main__":
    main(sys.argv[1])
