"""Clients of kvagent cannot take the file descriptors that its checks need.

Usage: descriptors.py SCENARIO PROGRAMS
"""

import contextlib
import json
import os
import resource
import socket
import time

from harness import HANG_SECONDS
from harness.api import Api
from harness.martlet import Martlet, run_scenario
from harness.ports import HOST, free_ports
from harness.processes import wait_for

# Each core's event loop holds a few descriptors.
LIMIT: int = 200 + 8 * (os.cpu_count() or 1)
SCHEDULE: dict[str, str] = {"interval": "1s", "timeout": f"{HANG_SECONDS}s"}
QUERY: bytes = b"id\1\0\0\1\0\0\0\0\0\0\6consul\0\0\6\0\1"


def start(martlet: Martlet, option: str, dns: int | None = None) -> Api:
    launcher = ["/bin/sh", "-c", f'ulimit {option} {LIMIT}; exec "$0" "$@"']
    return martlet.start_agent("a", "--consul-api", launcher=launcher, dns=dns)


def define(martlet: Martlet, name: str, document: object) -> None:
    file = martlet.directory / "a" / name
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(json.dumps(document))


def connect(stack: contextlib.ExitStack, port: int, request: bytes = b"") -> socket.socket:
    link = stack.enter_context(socket.create_connection((HOST, port), HANG_SECONDS))
    link.sendall(request)
    return link


def block(stack: contextlib.ExitStack, api: Api, count: int) -> None:
    request = f"GET /v1/kv/none?index={api.get('kv/none').index} HTTP/1.1\r\nHost: localhost\r\n\r\n"
    for _ in range(count):
        connect(stack, api.port, request.encode())


def in_service(martlet: Martlet) -> set[str]:
    keys = martlet.kvctl("get", "--prefix", "/services/", "--keys-only").stdout.split()
    return {key.split("/")[2] for key in keys if not key.startswith("/services/.")}


def soft_limit(martlet: Martlet) -> None:
    api = start(martlet, "-Sn")
    with contextlib.ExitStack() as stack:
        block(stack, api, LIMIT + 50)
        assert api.get("/services").status == 200
    assert "too many" not in martlet.log("a") + martlet.log("store")


def hard_limit(martlet: Martlet) -> None:
    dns, proxy = free_ports(2)
    port = martlet.members["store"].port
    define(martlet, "services/all.json", {"services": [
        {"name": "web", "port": port, "check": {"http": f"{martlet.endpoint}/health", **SCHEDULE}},
        {"name": "script", "port": port, "check": {"args": ["true"], **SCHEDULE}},
        {"name": "ttl", "port": port, "check": {"ttl": "10m"}},
    ]})
    define(martlet, "ports/web.json", {"service": "web", "listen": proxy})
    api = start(martlet, "-n", dns=dns)
    assert wait_for(lambda: in_service(martlet) >= {"web", "script"})
    with contextlib.ExitStack() as stack:
        for _ in range(20):
            connect(stack, proxy)
            connect(stack, dns)
        block(stack, api, LIMIT)
        # Silent connections must not keep the others from their response.
        for _ in range(50):
            connect(stack, api.port)
        for path in ("/services", "kv/none"):
            refusal = api.get(path)
            assert refusal.status == 429 and b"LimitNOFILE" in refusal.body, refusal
        assert connect(stack, proxy).recv(1) == b""
        with connect(stack, dns, len(QUERY).to_bytes(2, "big") + QUERY).makefile("rb") as response:
            assert b"\6consul" in response.read()
        api.put("agent/check/pass/service:ttl")
        assert api.get("/health").status == 200
        time.sleep(4)
        assert in_service(martlet) == {"web", "script", "ttl"}
    assert wait_for(lambda: api.get("/services").status == 200)
    log = martlet.log("a")
    assert "too many client connections" in log and "LimitNOFILE" in log and "Too many open files" not in log


def new_checks(martlet: Martlet) -> None:
    """Checks that hold more than the fixed reserve arrive when clients have taken their whole share."""
    define(martlet, "services/slow.json", {"services": []})
    api = start(martlet, "-n")
    names = {f"slow{number}" for number in range(LIMIT // 10)}
    with contextlib.ExitStack() as stack:
        block(stack, api, LIMIT)
        assert api.get("/services").status == 429
        check = {"args": ["sleep", "2"], **SCHEDULE}
        define(martlet, "services/slow.json", {"services": [{"name": n, "port": 1, "check": check} for n in names]})
        assert wait_for(lambda: in_service(martlet) == names)
    log = martlet.log("a")
    assert "to free file descriptors for health checks" in log and "cannot start" not in log


def shutdown(martlet: Martlet) -> None:
    """SIGTERM arrives while the listeners hold connections that they have not handed out."""
    [dns] = free_ports(1)
    for _ in range(3):
        api = start(martlet, "-n", dns=dns)
        with contextlib.ExitStack() as stack:
            block(stack, api, LIMIT + 100)
            for _ in range(50):
                connect(stack, dns)
        martlet.stop("a")


if __name__ == "__main__":
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(hard, 4 * LIMIT), hard))
    run_scenario(soft_limit, hard_limit, new_checks, shutdown)
