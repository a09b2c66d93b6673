"""How a server treats an HTTP/1 connection. One list of cases runs against our servers and their references.

    contract.py gateway|agent PROGRAMS
    contract.py etcd|consul PROGRAM
"""

import base64
import contextlib
import json
import os
import socket
import sys
from typing import NamedTuple

from consul_api.servers import consul
from harness import HANG_SECONDS
from harness.martlet import Martlet
from harness.ports import HOST
from harness.processes import scratch_directory

# What Java's HttpClient adds to every request without TLS.
OFFER = "Connection: Upgrade, HTTP2-Settings", "Upgrade: h2c", "HTTP2-Settings: AAMAAABkAAQAAP__"
EXPECT = "Expect: 100-continue"
KEEP_ALIVE = "Connection: keep-alive"


def b64(text):
    return base64.b64encode(text.encode()).decode()


class Call(NamedTuple):
    method: str
    target: str
    body: str = ""

    def head(self, *headers, version="1.1", host=HOST):
        if self.body and "Transfer-Encoding: chunked" not in headers:
            headers = *headers, f"Content-Length: {len(self.body)}"
        return "\r\n".join([f"{self.method} {self.target} HTTP/{version}", f"Host: {host}", *headers, "", ""])

    def text(self, *headers, **options):
        return self.head(*headers, **options) + self.body


class EtcdAPI:
    plain = Call("GET", "/version")

    def write(self, key, value):
        return Call("POST", "/v3/kv/put", json.dumps({"key": b64(key), "value": b64(value)}))

    def read(self, prefix):
        return Call("POST", "/v3/kv/range", json.dumps({"key": b64(prefix), "range_end": b64(prefix + "~")}))

    def values(self, body):
        return [base64.b64decode(pair["value"]).decode() for pair in json.loads(body)["kvs"]]


class ConsulAPI:
    plain = Call("GET", "/v1/catalog/services")

    def write(self, key, value):
        return Call("PUT", f"/v1/kv/{key}", value)

    def read(self, prefix):
        return Call("GET", f"/v1/kv/{prefix}?recurse")

    def values(self, body):
        return [base64.b64decode(pair["Value"]).decode() for pair in json.loads(body)]


class Response(NamedTuple):
    status: int
    headers: dict
    body: bytes


class Link:
    """A connection that sends exactly what it is given."""

    def __init__(self, port, api):
        self.port, self.api = port, api
        self.socket = socket.socket()
        self.socket.settimeout(HANG_SECONDS)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        # A large response must not fit into the kernel's buffers.
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16 << 10)
        self.socket.connect((HOST, port))
        self.input = self.socket.makefile("rb")

    def close(self):
        self.input.close()
        self.socket.close()

    def another(self):
        return contextlib.closing(Link(self.port, self.api))

    def send(self, text):
        self.socket.sendall(text.encode())

    def half_close(self):
        self.socket.shutdown(socket.SHUT_WR)

    def receive(self, status=200):
        line = self.input.readline().decode()
        assert line.split()[1:2] == [str(status)], f"expected {status}, got {line!r}"
        headers = {}
        while line := self.input.readline().decode().strip():
            name, value = line.lower().split(":", 1)
            headers[name] = value.strip()
        body = b""
        if "content-length" in headers:
            body = self.input.read(int(headers["content-length"]))
            assert len(body) == int(headers["content-length"]), f"the body ends after {len(body)} bytes"
        elif headers.get("transfer-encoding") == "chunked":
            while chunk := self.input.read(int(self.input.readline(), 16) + 2)[:-2]:
                body += chunk
        elif status != 100:
            body = self.input.read()
        return Response(status, headers, body)

    def call(self, text):
        self.send(text)
        return self.receive()

    def expect_values(self, prefix, values, *headers, **options):
        assert self.api.values(self.call(self.api.read(prefix).text(*headers, **options)).body) == values

    def expect_end(self):
        assert self.input.read() == b""


def upgrade_offers(link, api):
    for value in "one", "two":
        link.call(api.plain.text(*OFFER))
        link.call(api.write("offers", value).text(*OFFER))
        link.expect_values("offers", [value], *OFFER)


def pipelined_offers(link, api):
    """A proxy may have removed one of the headers, which leaves no offer."""
    variants = OFFER, OFFER, OFFER[:1], OFFER[1:], (), ("Connection: upgrade", "Upgrade: unknown/1")
    link.send("".join(api.write(f"pipelined/{n}", str(n)).text(*headers) + api.plain.text(*headers)
                      for n, headers in enumerate(variants)))
    for _ in range(2 * len(variants)):
        link.receive()
    link.expect_values("pipelined/", [str(n) for n in range(len(variants))])


def split_after_offer(link, api):
    """The next request begins in the same packet, and is cut at every position."""
    following = api.plain.text(*OFFER)
    for headers in OFFER, OFFER[1:]:
        for cut in range(1, len(following)):
            link.call(api.plain.text(*headers) + following[:cut])
            link.call(following[cut:])


def chunked_with_offer(link, api):
    write = api.write("chunked", "in pieces")
    chunks = "".join(f"{len(piece):x}\r\n{piece}\r\n" for piece in (write.body[:3], write.body[3:], ""))
    link.call(write.head("Transfer-Encoding: chunked", *OFFER) + chunks)
    link.expect_values("chunked", ["in pieces"])


def expected_continue(link, api):
    for value, headers in ("plain", [EXPECT]), ("offered", ["expect: 100-Continue", *OFFER]):
        write = api.write("continue", value)
        link.send(write.head(*headers))
        link.receive(100)
        link.call(write.body)
        link.expect_values("continue", [value])


def pipelined_continue(link, api):
    """The interim response follows the response to the earlier request."""
    write = api.write("later", "value")
    link.call(api.write("earlier", "value").text() + write.head(EXPECT))
    link.receive(100)
    link.call(write.body)


def no_continue_in_http_1_0(link, api):
    link.call(api.write("old", "value").text(EXPECT, version="1.0"))


def half_closed(link, api):
    link.send(api.plain.text())
    link.half_close()
    assert json.loads(link.receive().body) is not None
    link.expect_end()


def half_closed_pipeline(link, api):
    link.send(api.plain.text(*OFFER) * 3)
    link.half_close()
    for _ in range(3):
        link.receive()
    link.expect_end()


def half_closed_within_body(link, api):
    link.call(api.write("whole", "before").text())
    link.send(api.write("whole", "after").text()[:-1])
    link.half_close()
    assert b" 200 " not in link.input.read()
    with link.another() as other:
        other.expect_values("whole", ["before"])


def absolute_urls(link, api):
    """The URL's host takes precedence over the header."""
    for origin in f"http://{HOST}:{link.port}", "HTTP://localhost":
        write, read = (call._replace(target=origin + call.target)
                       for call in (api.write("absolute", origin), api.read("absolute")))
        link.call(write.text(host="other.example"))
        assert api.values(link.call(read.text()).body) == [origin]


def http_1_0_keep_alive(link, api):
    for call in api.plain, api.write("kept", "alive"), api.read("kept"):
        assert link.call(call.text(KEEP_ALIVE, version="1.0")).headers.get("connection") == "keep-alive"
    assert link.call(api.plain.text(version="1.0")).headers.get("connection") != "keep-alive"
    link.expect_end()


def close_after_offer(link, api):
    link.call(api.plain.text("Connection: close, Upgrade", "Upgrade: h2c"))
    link.expect_end()


def large_last_response(link, api):
    values = [str(n % 10) * 400_000 for n in range(16)]
    for n, value in enumerate(values):
        link.call(api.write(f"large/{n:02}", value).text())
    with link.another() as other:
        other.expect_values("large/", values, version="1.0")
        other.expect_end()
    link.expect_values("large/", values, "Connection: close")
    link.expect_end()


def half_closed_write(link, api):
    """etcd and the gateway take the half-close for a disconnect, and cancel the request."""
    link.send(api.write("half", "closed").text() + api.read("half").text())
    link.half_close()
    link.receive()
    assert api.values(link.receive().body) == ["closed"]
    link.expect_end()


def half_closed_blocking_query(link, api):
    """Nothing else tells the agent that the client of a blocking query is gone."""
    link.send(Call("GET", f"/v1/kv/never?index={1 << 60}&wait=10m").text())
    link.half_close()
    link.expect_end()


def oversized_body(link, api):
    """The client is not told to continue, and a request behind such a body has no effect."""
    large = api.write("oversized", "x" * (4 << 20))
    link.send(large.head(EXPECT))
    link.receive(413)
    link.expect_end()
    with link.another() as other:
        other.call(api.write("oversized", "before").text())
        other.send(large.head("Transfer-Encoding: chunked"))
        # The server may close the connection before it has read all of it.
        with contextlib.suppress(ConnectionError):
            other.send(f"{len(large.body):x}\r\n{large.body}\r\n0\r\n\r\n" + api.write("oversized", "after").text())
        other.receive(413)
    with link.another() as other:
        other.expect_values("oversized", ["before"])


EVERYWHERE = [
    upgrade_offers, pipelined_offers, split_after_offer, chunked_with_offer, close_after_offer, expected_continue,
    pipelined_continue, no_continue_in_http_1_0, half_closed, half_closed_pipeline, half_closed_within_body,
    absolute_urls, http_1_0_keep_alive, large_last_response,
]
CASES = {
    "etcd": EVERYWHERE,
    "gateway": [*EVERYWHERE, oversized_body],
    "consul": [*EVERYWHERE, half_closed_write],
    "agent": [*EVERYWHERE, oversized_body, half_closed_write, half_closed_blocking_query],
}


def start(kind, program, stack):
    """Returns the server's port and API."""
    if kind == "consul":
        stack.enter_context(scratch_directory())
        return stack.enter_context(consul(program)).port, ConsulAPI()
    martlet = stack.enter_context(Martlet(program))
    martlet.start_store(program=program if kind == "etcd" else "kvserver")
    if kind == "agent":
        return martlet.start_agent("n1", "--consul-api").port, ConsulAPI()
    return martlet.members["store"].port, EtcdAPI()


def main():
    kind, program = sys.argv[1], os.path.abspath(sys.argv[2])
    with contextlib.ExitStack() as stack:
        port, api = start(kind, program, stack)
        for case in CASES[kind]:
            with contextlib.closing(Link(port, api)) as link:
                case(link, api)
            print(case.__name__, "passed")


if __name__ == "__main__":
    main()
