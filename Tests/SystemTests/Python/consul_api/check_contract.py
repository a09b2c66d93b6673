"""The responses with which an HTTP check passes, as in Consul 1.7.3.

Usage: check_contract.py martlet PROGRAMS | check_contract.py consul PROGRAM
"""

import concurrent.futures
import contextlib
import socket
import sys
import threading
from collections.abc import Callable

from consul_api.servers import run_contract
from harness import HANG_SECONDS
from harness.api import Api
from harness.ports import HOST, free_ports
from harness.processes import wait_for

OK: bytes = b"HTTP/1.1 200 OK\r\n"
CHUNKED: bytes = b"Transfer-Encoding: chunked"
CHUNKS: bytes = b"2\r\nok\r\n0\r\n\r\n"


def headed(*lines: bytes, body: bytes = b"ok") -> bytes:
    return OK + b"".join(line + b"\r\n" for line in lines) + b"\r\n" + body


def statuses(*lines: bytes) -> list[bytes]:
    return [line + b"\r\n\r\n" for line in lines]


PASSING: list[bytes] = [
    *statuses(
        b"HTTP/1.1 200", b"HTTP/1.1 200 ", b"HTTP/1.1   200  OK", b"HTTP/1.0 200 OK", b"HTTP/1.2 200 OK",
        b"HTTP/2.0 200 OK", b"HTTP/0.9 200 OK", b"HTTP/1.1 299 ?", b"HTTP/1.1 200 tr\xe8s bien", b"HTTP/1.1 200 \x01",
        b"HTTP/1.1 204 None\r\nContent-Length: 5", b"HTTP/1.1 204 None\r\n" + CHUNKED),
    *map(headed, [
        b"A: b\r\n c", b"A: b\n\tc", b"A:\r\n b", b"A: b\r\n ", b"A:", b"A:b", b"A : b", b"A B: c", b"A_.!: b",
        b"A: \xff\xfe", b"A: b\tc", b"A: " + b"b" * 200_000, b"A: b\r\n" * 5_000 + b"C: d", b"Connection: keep-alive",
        b"Connection: upgrade\r\nUpgrade: h2c", b"Content-Encoding: gzip", b"Content-Length: 2",
        b"Content-Length: 002", b"Content-Length:\t2 ", b"Content-Length : 2", b"Content-Length: 0",
        b"Content-Length: 1", b"Content-Length: 9", b"Content-Length: 2\r\ncontent-length: 2"]),
    *statuses(b"HTTP/1.10 200 OK"),
    *map(headed, [
        b": b", b"A(: b", b"\xe9: b", b"A: \0", b"A: \x7f", b"A: b\rc", b"Content-Length:", b"Content-Length: +2",
        b"Transfer-Encoding: identity"]),
    *(headed(CHUNKED, body=body) for body in [
        CHUNKS, b"", b"ok", b"2;a=b\r\nok\r\n0\r\nA: b\r\n\r\n", b"2\nok\n0\n\n", b"f" * 20 + b"\r\n"]),
    headed(b"Content-Length: 2", CHUNKED, body=CHUNKS), headed(CHUNKED, b"Content-Length: 7", body=CHUNKS),
    headed(CHUNKED.upper(), body=CHUNKS), b"HTTP/1.0 200 OK\r\n" + CHUNKED + b"\r\n\r\nok", b"HTTP/1.1 200 OK\n\n",
    b"HTTP/1.1 100 Continue\r\n\r\n" + headed(), b"HTTP/1.1 103 Hints\r\nLink: </a>\r\n\r\n" * 3 + headed(),
    b"HTTP/1.1 302 Found\r\nLocation:\r\n /0\r\n\r\n",
]
CRITICAL: list[bytes] = [
    b"", b"ok\n", OK, OK + b"A: b\r\n",
    *statuses(
        b"http/1.1 200 OK", b"HTTP/2 200", b"HTTP/1.1 2000 OK", b"HTTP/1.1 20 OK",
        b"HTTP/1.1 200OK", b"HTTP/1.1\t200 OK", b" HTTP/1.1 200 OK", b"ICY 200 OK", b"HTTP/1.1 100 Continue",
        b"HTTP/1.1 101 Switch", b"HTTP/1.1 302 Found", b"HTTP/1.1 304 Same", b"HTTP/1.1 500 No", b"HTTP/1.1 000 No"),
    *map(headed, [
        b" A: b", b"A", b"Content-Length: x", b"Content-Length: -1", b"Content-Length: 2, 2",
        b"Content-Length: 2\r\nContent-Length: 3", b"Content-Length: " + b"9" * 20]),
]
# These fail in Consul, but released agents accept them.
TOLERATED: list[bytes] = [
    b"\r\n" + headed(), headed(b"Transfer-Encoding: gzip, chunked", body=CHUNKS),
]


def serve(respond: Callable[[socket.socket, str], None]) -> str:
    """Returns the URL of a server that passes each connection and its path to `respond`."""
    port: int = free_ports(1)[0]
    listener: socket.socket = socket.create_server((HOST, port))

    def accept() -> None:
        while True:
            with listener.accept()[0] as connection, connection.makefile("rb") as lines, contextlib.suppress(OSError):
                words: list[bytes] = lines.readline().split()
                while lines.readline().strip():
                    pass
                if words:
                    respond(connection, words[1].decode())

    threading.Thread(target=accept, daemon=True).start()
    return f"http://{HOST}:{port}/"


def register(api: Api, name: str, url: str) -> None:
    api.register(Name=name, Check={"HTTP": url, "Interval": "2s", "Timeout": f"{HANG_SECONDS}s", "Status": "warning"})


def shapes(api: Api) -> None:
    expected: dict[bytes, str] = (
        dict.fromkeys(PASSING, "passing") | dict.fromkeys(CRITICAL, "critical")
        | dict.fromkeys(TOLERATED, "critical" if sys.argv[1] == "consul" else "passing"))
    responses: list[bytes] = list(expected)
    url: str = serve(lambda connection, path: connection.sendall(responses[int(path[1:])]))
    wrong: list[tuple[bytes, str]] = []
    for number in range(len(responses)):
        register(api, f"s{number}", f"{url}{number}")
    assert wait_for(lambda: all(check["Status"] != "warning" for check in api.get("agent/checks").json.values()))
    for check in api.get("agent/checks").json.values():
        response: bytes = responses[int(check["ServiceID"][1:])]
        if check["Status"] != expected[response]:
            wrong.append((response[:80], check["Status"]))
        api.put("agent/service/deregister/" + check["ServiceID"])
    assert not wrong, f"{len(wrong)} of {len(responses)}: {wrong}"


def bodies(api: Api) -> None:
    """A check reads a long body to its end, so that the server's connection is not reset."""
    closed: concurrent.futures.Future[bytes] = concurrent.futures.Future()

    def respond(connection: socket.socket, _: str) -> None:
        connection.sendall(headed(b"Content-Length: 2000000", body=b"x" * 2_000_000))
        if not closed.done():
            closed.set_result(connection.recv(1))

    register(api, "long", serve(respond))
    assert closed.result(HANG_SECONDS) == b""


if __name__ == "__main__":
    run_contract(shapes, bodies)
