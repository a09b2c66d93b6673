"""How requests end: at a stop, at a deadline, or with a malformed body.

    endings.py SCENARIO PROGRAMS
"""

import http.client
import json
import socket
import ssl
import struct
import time

from harness import HANG_SECONDS, http2, pki
from harness.gateway import Gateway, encoded
from harness.martlet import run_scenario
from harness.ports import HOST
from harness.processes import wait_for
from wire import field

RESET, PROTOCOL_ERROR = 3, 1
STOP_LIMIT_SECONDS = 2


def connect(martlet):
    return martlet.enter_context(socket.create_connection((HOST, martlet.members["store"].port), HANG_SECONDS))


def finish_during_stop(martlet, finish):
    """The member must wait for the client, up to its limit."""
    began = time.monotonic()
    martlet.processes["store"].terminate()
    assert wait_for(lambda: "stopping" in martlet.log("store"))
    time.sleep(0.2)
    try:
        is_complete = finish()
    except OSError:
        is_complete = False
    assert is_complete or time.monotonic() - began >= STOP_LIMIT_SECONDS
    assert martlet.processes["store"].wait(HANG_SECONDS) == 0


def stop_during_get(martlet):
    martlet.start_store()
    Gateway(martlet.members["store"]).write("", {"k": "x" * 50_000})
    link = connect(martlet)
    link.sendall(http2.first_call("KV/Range", field(1, b"k"), window=1000))
    frames = http2.frames(link)
    assert any(kind == http2.DATA for kind, _, _ in frames)

    def finish():
        link.sendall(http2.frame(http2.WINDOW_UPDATE, 0, 1, struct.pack(">I", 1 << 20)))
        return sum(len(body) for kind, _, body in frames if kind == http2.DATA) > 49_000

    finish_during_stop(martlet, finish)


def stop_during_put(martlet):
    martlet.start_store()
    link, sent = connect(martlet), http2.first_call("KV/Put", field(1, b"k") + field(2, b"x" * 1000))
    link.sendall(sent[:-500])
    frames = http2.frames(link)
    assert any(kind == http2.SETTINGS and flags for kind, flags, _ in frames)

    def finish():
        link.sendall(sent[-500:])
        return any(kind == http2.DATA for kind, _, _ in frames)

    finish_during_stop(martlet, finish)


def stop_during_json_put(martlet):
    martlet.start_store()
    link, body = connect(martlet), json.dumps({"key": encoded("k"), "retry_auth": 0}).encode()
    link.sendall(b"POST /v3/kv/put HTTP/1.1\r\nexpect: 100-continue\r\ncontent-length: %d\r\n\r\n" % len(body))
    assert link.recv(1000).startswith(b"HTTP/1.1 100")

    def finish():
        link.sendall(body)
        return link.recv(1000).startswith(b"HTTP/1.1 200")

    finish_during_stop(martlet, finish)


def unknown_field(martlet):
    martlet.start_store()
    for _ in range(3):
        assert "header" in Gateway(martlet.members["store"]).call("kv/put", key=encoded("k"), retry_auth=0)
    assert martlet.log("store").count("PutRequest.retry_auth") == 1


def lock_deadline(martlet):
    martlet.start_store()
    gateway = Gateway(martlet.members["store"])
    for lease in 1, 2:
        gateway.call("lease/grant", ID=lease, TTL=600)
    gateway.call("lock/lock", name=encoded("job"), lease=1)
    martlet.kvctl("user", "add", "root:secret")
    martlet.kvctl("auth", "enable")
    token = gateway.call("auth/authenticate", name="root", password="secret")["token"]
    connection = http.client.HTTPConnection(HOST, martlet.members["store"].port, timeout=HANG_SECONDS)
    body = json.dumps({"name": encoded("job"), "lease": 2})
    connection.request("POST", "/v3/lock/lock", body, {"Authorization": token, "Grpc-Timeout": "100m"})
    (line,) = wait_for(lambda: [line for line in martlet.log("store").splitlines() if "DeadlineExceeded" in line])
    assert " info " in line and "user=root" in line, line


def wrong_length(martlet):
    certificate = pki.leaf(pki.ca())
    martlet.start_store("--cert-file", certificate.path, "--key-file", certificate.key)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    tls.set_alpn_protocols(["h2"])
    for path, length in ("/v3/kv/range", "1"), ("/v3/kv/range", "9"), ("/", "1"), ("/nowhere", "1"):
        fields = {":method": "POST", ":scheme": "https", ":path": path, "content-length": length}
        with tls.wrap_socket(connect(martlet)) as link:
            link.sendall(http2.opening(fields) + http2.frame(http2.DATA, 1, 1, b"{  }"))
            end = next((kind, body) for kind, flags, body in http2.frames(link)
                       if kind == RESET or (kind == http2.DATA and flags))
            assert end == (RESET, struct.pack(">I", PROTOCOL_ERROR)), (fields, end)


run_scenario(
    stop_during_get, stop_during_put, stop_during_json_put, unknown_field, lock_deadline, wrong_length,
    starts_store=False)
