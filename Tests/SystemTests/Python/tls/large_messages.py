"""What connections hold during and after large messages: large_messages.py SCENARIO PROGRAMS"""

import base64
import http.client
import json
import random
import socket
import ssl
from pathlib import Path

from harness import HANG_SECONDS, http2
from harness.martlet import Martlet, run_scenario
from harness.pki import ca, leaf
from harness.ports import HOST
from harness.processes import wait_for
from wire import field

VALUE = random.Random(1).randbytes(600_000)
# The deployment guide's 96 KiB, with room for the allocator's slack among so few connections.
MAX_IDLE_BYTES = 144 << 10


def encoded(data):
    return base64.b64encode(data).decode()


class Secured(Martlet):
    """A member that accepts mutual TLS beside plaintext, and has VALUE under the key `large`."""

    def start_store(self):
        authority = ca()
        certificate = leaf(authority)
        super().start_store(
            "--cert-file", certificate.path, "--key-file", certificate.key, "--trusted-ca-file", authority.path)
        self.port = self.members["store"].port
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.tls.check_hostname, self.tls.verify_mode = False, ssl.CERT_NONE
        self.tls.load_cert_chain(certificate.path, certificate.key)
        assert self.post("kv/put", key=encoded(b"large"), value=encoded(VALUE)).status == 200

    def request(self, method, path, body=None):
        connection = http.client.HTTPSConnection(HOST, self.port, timeout=HANG_SECONDS, context=self.tls)
        self.callback(connection.close)
        connection.request(method, path, body)
        return connection.getresponse()

    def post(self, path, **body):
        return self.request("POST", f"/v3/{path}", json.dumps(body))

    def charged_bytes(self):
        lines = self.request("GET", "/metrics").read().decode().splitlines()
        return next(float(line.split()[1]) for line in lines if line.startswith("martlet_client_memory_bytes "))

    def grpc(self, method, message, window, record_bytes=1 << 14):
        """Returns the first `window` bytes of the response, and leaves the connection open."""
        link = self.enter_context(self.tls.wrap_socket(socket.create_connection((HOST, self.port), HANG_SECONDS)))
        link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        sent = http2.first_call(f"KV/{method}", message, window)
        for start in range(0, len(sent), record_bytes):
            link.sendall(sent[start:start + record_bytes])
        response = bytearray()
        for kind, flags, payload in http2.frames(link):
            response += payload if kind == http2.DATA else b""
            if len(response) >= window or kind == http2.HEADERS and flags & 1:
                break
        return response

    def growth_per_client(self, process, visit):
        """The median of several rounds, because allocators take memory in large steps."""
        def size():
            lines = Path(f"/proc/{self.processes[process].pid}/status").read_text().splitlines()
            return next(int(line.split()[1]) << 10 for line in lines if line.startswith("RssAnon"))

        rounds = []
        for _ in range(7):
            before = size()
            for _ in range(20):
                visit()
            rounds.append((size() - before) / 20)
        return sorted(rounds)[3]


def idle(martlet):
    """Each client compares the value and reads it, so both directions must arrive intact."""
    sizes = random.Random(2)

    def over_grpc():
        compare = field(2, 3) + field(3, b"large") + field(7, VALUE)
        request = field(1, compare) + field(2, field(1, field(1, b"large")))
        assert VALUE in martlet.grpc("Txn", request, 1 << 24, sizes.choice([1 << 14, sizes.randint(300, 1 << 14)]))

    def over_json():
        key = {"key": encoded(b"large")}
        compare = {**key, "target": "VALUE", "value": encoded(VALUE)}
        response = martlet.post("kv/txn", compare=[compare], success=[{"request_range": key}])
        assert compare["value"] in response.read().decode()

    def with_handshake():
        """The request arrives together with the client's certificate."""
        link = martlet.enter_context(socket.create_connection((HOST, martlet.port), HANG_SECONDS))
        incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        session = martlet.tls.wrap_bio(incoming, outgoing)

        def complete(step):
            while True:
                try:
                    return step()
                except ssl.SSLWantReadError:
                    link.sendall(outgoing.read())
                    assert incoming.write(link.recv(1 << 16))

        complete(session.do_handshake)
        body = json.dumps({"key": encoded(VALUE)}).encode()
        session.write(b"POST /v3/kv/range HTTP/1.1\r\nhost: a\r\ncontent-length: %d\r\n\r\n" % len(body) + body)
        assert complete(session.read).startswith(b"HTTP/1.1 200")

    for visit in with_handshake, over_grpc, over_json:
        assert (size := martlet.growth_per_client("store", visit)) < MAX_IDLE_BYTES, (visit, size)
    assert wait_for(lambda: martlet.charged_bytes() == 0)


def idle_at_agent(martlet):
    api = martlet.start_agent("agent", "--consul-api")

    def visit():
        connection = http.client.HTTPConnection(HOST, api.port, timeout=HANG_SECONDS)
        martlet.callback(connection.close)
        for _ in range(3):
            connection.request("GET", "/services", VALUE)
            with connection.getresponse() as response:
                assert response.read() and response.status == 200

    assert (size := martlet.growth_per_client("agent", visit)) < MAX_IDLE_BYTES, size


def nearly_sent(martlet):
    martlet.grpc("Range", field(1, b"large"), len(VALUE) - 100)
    assert martlet.charged_bytes() >= len(VALUE)


def slow_watcher(martlet):
    """The events exceed the socket's buffers, so the stream must pause and resume."""
    keys = {"key": encoded(b"w"), "range_end": encoded(b"x")}
    for number in range(30):
        assert martlet.post("kv/put", key=encoded(b"w%d" % number), value=encoded(VALUE)).status == 200
    watch = martlet.post("watch", create_request={**keys, "prev_kv": True})
    assert json.loads(watch.readline())["result"]["created"]
    assert martlet.post("kv/deleterange", **keys).status == 200
    charges = []

    def is_blocked():
        charges.append(martlet.charged_bytes())
        return charges[-5:] == [charges[-1]] * 5 and 0 < charges[-1] < 30 * len(VALUE)

    assert wait_for(is_blocked), charges[-1]
    events = json.loads(watch.readline())["result"]["events"]
    assert [event["prev_kv"]["value"] for event in events] == [encoded(VALUE)] * 30


if __name__ == "__main__":
    run_scenario(idle, idle_at_agent, nearly_sent, slow_watcher, kind=Secured)
