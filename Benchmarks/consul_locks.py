"""Measures locks, transactions and sessions beside Consul; Benchmarks/consul-locks.sh runs it."""

import base64
import concurrent.futures
import contextlib
import itertools
import json
import resource
import select
import socket
import statistics
import sys
import tempfile
import time

from consul import HOST, System, await_text, call, is_complete, megabytes, start_agent, start_consul_server

HANDOVERS, WRITERS, VALUE_BYTES, LOAD_SECONDS, ROUNDS, SESSIONS = 100, 32, 256, 5, 3, 10_000
IDLE_SECONDS = 30
serial = itertools.count()


def create_session(system: System, behavior: str = "release") -> str:
    return str(json.loads(call(system.port, "PUT", "/v1/session/create", {"TTL": "1h", "Behavior": behavior})[0])["ID"])


def acquire(system: System, key: str, session: str) -> None:
    assert call(system.port, "PUT", f"/v1/kv/{key}?acquire={session}", "value")[0].strip() == b"true"


def connect(system: System) -> socket.socket:
    connection = socket.create_connection((HOST, system.port), 30)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


def send(connection: socket.socket, method: str, path: str, body: str = "") -> None:
    head = f"{method} /v1/{path} HTTP/1.1\r\nHost: {HOST}\r\nContent-Length: {len(body)}\r\n\r\n"
    connection.sendall((head + body).encode())


def receive(connection: socket.socket) -> bytes:
    response = b""
    while b"\r\n\r\n" not in response or not is_complete(response):
        part = connection.recv(1 << 16)
        assert part, "the server closed the connection"
        response += part
    assert response.startswith(b"HTTP/1.1 200"), response
    return response.partition(b"\r\n\r\n")[2].strip()


def measure_handovers(system: System) -> None:
    """Seconds from the holder's release until a contender, woken by its blocking query, has the lock."""
    key, holder, contender = f"lock{next(serial)}", create_session(system), create_session(system)
    acquire(system, key, holder)
    with connect(system) as releasing, connect(system) as waiting:
        for _ in range(HANDOVERS):
            send(waiting, "GET", f"kv/{key}?index={call(system.port, 'GET', f'/v1/kv/{key}')[1]}")
            # Neither system says when a query has begun to wait.
            assert not select.select([waiting], [], [], 0.02)[0], f"{system.name}: the query did not block"
            start = time.monotonic()
            send(releasing, "PUT", f"kv/{key}?release={holder}")
            assert b"Session" not in receive(waiting)
            send(waiting, "PUT", f"kv/{key}?acquire={contender}")
            assert receive(waiting) == b"true"
            system.latencies.append(time.monotonic() - start)
            assert receive(releasing) == b"true"
            holder, contender = contender, holder
    call(system.port, "PUT", f"/v1/kv/{key}?release={holder}")


def measure_transactions(system: System) -> None:
    """Vault's write: `check-session` and `set`, each time of a new key, as for its tokens and leases."""
    lock, session = f"lock{next(serial)}", create_session(system)
    acquire(system, lock, session)
    last: dict[int, int] = {}

    def write(connection: socket.socket) -> None:
        number = last[connection.fileno()] = next(serial)
        value = b"%*d" % (VALUE_BYTES, number)
        send(connection, "PUT", "txn", json.dumps([
            {"KV": {"Verb": "check-session", "Key": lock, "Session": session}},
            {"KV": {"Verb": "set", "Key": f"data/{number}", "Value": base64.b64encode(value).decode()}}]))

    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(connect(system)) for _ in range(WRITERS)]
        start, count = time.monotonic(), 0
        for connection in connections:
            write(connection)
        while connections:
            ready = select.select(connections, [], [], 30)[0]
            assert ready, f"{system.name} does not respond"
            for connection in ready:
                receive(connection)
                count += 1
                if time.monotonic() < start + LOAD_SECONDS:
                    write(connection)
                else:
                    connections.remove(connection)
        system.rates.append(count / (time.monotonic() - start))
    for number in last.values():
        assert call(system.port, "GET", f"/v1/kv/data/{number}?raw")[0] == b"%*d" % (VALUE_BYTES, number)
    call(system.port, "DELETE", "/v1/kv/data/?recurse")


def add_sessions(system: System) -> None:
    """As Celery does, each session holds one key."""
    def add(number: int) -> None:
        acquire(system, f"results/{number}", create_session(system, "delete"))

    with concurrent.futures.ThreadPoolExecutor(WRITERS) as pool:
        list(pool.map(add, range(SESSIONS)))
    sessions = json.loads(call(system.port, "GET", "/v1/session/list")[0])
    assert sum(session["Behavior"] == "delete" for session in sessions) == SESSIONS


def measure_idle_holders(system: System) -> float:
    """The share of a core while each session's client waits on its key."""
    def cpu_seconds() -> float:
        # Linux encodes the ID of a process's CPU clock in this way.
        return time.clock_gettime(~system.process.pid << 3 | 2)

    poll = select.poll()
    with contextlib.ExitStack() as stack:
        for entry in json.loads(call(system.port, "GET", "/v1/kv/results/?recurse")[0]):
            connection = stack.enter_context(connect(system))
            send(connection, "GET", f"kv/{entry['Key']}?consistent&index={entry['ModifyIndex']}")
            poll.register(connection, select.POLLIN)
        time.sleep(IDLE_SECONDS / 2)
        before = cpu_seconds()
        assert not poll.poll(IDLE_SECONDS * 1_000), f"{system.name}: a holder's query has ended"
        return (cpu_seconds() - before) / IDLE_SECONDS


def start_consul_client(stack: contextlib.ExitStack, directory: str) -> System:
    """The usual deployment: a client agent before a server."""
    server = start_consul_server(stack, "-server", "-bootstrap", "-data-dir", f"{directory}/server")
    gossip = json.loads(call(server.port, "GET", "/v1/agent/self")[0])["Member"]["Port"]
    client = start_consul_server(stack, "-node", "c", "-data-dir", f"{directory}/c", "-join", f"{HOST}:{gossip}")
    await_text(client.port, "/v1/health/node/c", b"serfHealth")
    client.name = "Consul client agent"
    return client


def main(programs: str) -> None:
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    with contextlib.ExitStack() as stack:
        directory = stack.enter_context(tempfile.TemporaryDirectory())
        consul = start_consul_server(stack, "-server", "-bootstrap", "-data-dir", f"{directory}/consul")
        systems = [consul, start_consul_client(stack, directory), start_agent(stack, programs, directory)[0]]
        for _ in range(ROUNDS):
            for system in systems:
                measure_handovers(system)
                measure_transactions(system)
        print("| System | Hand-over, median | 99th percentile | Transactions | Peak memory | CPU, idle holders |")
        print("|---|---|---|---|---|---|")
        for system in systems:
            add_sessions(system)
            print(f"| {system.name} | {statistics.median(system.latencies) * 1e3:.1f} ms "
                  f"| {statistics.quantiles(system.latencies, n=100)[-1] * 1e3:.1f} ms "
                  f"| {statistics.median(system.rates):,.0f}/s | {megabytes(system.process, 'VmHWM'):.0f} MB "
                  f"| {measure_idle_holders(system):.1%} |", flush=True)


if __name__ == "__main__":
    main(sys.argv[1])
