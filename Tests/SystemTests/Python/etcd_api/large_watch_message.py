"""A watch message that the JSON gateway sends in steps is still one chunk or WebSocket message.

Usage: large_watch_message.py PORT. Exits with 0 and prints "ok" when everything held.
"""

import base64
import json
import socket
import sys
import urllib.request

import websocket

HANG_SECONDS = 120

port = int(sys.argv[1])
KEYS = [f"large/{number}".ljust(500_000, "x") for number in range(8)]


def encoded(text):
    return base64.b64encode(text.encode()).decode()


def post(path, body):
    urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", json.dumps(body).encode(), 30).read()


EVERYTHING = {"key": encoded("large/"), "range_end": encoded("large0")}
CREATE = json.dumps({"create_request": EVERYTHING})


def open_http(version):
    connection = socket.create_connection(("127.0.0.1", port), HANG_SECONDS)
    head = f"POST /v3/watch HTTP/{version}\r\nhost: test\r\ncontent-length: {len(CREATE)}\r\n\r\n"
    connection.sendall((head + CREATE).encode())
    response = connection.makefile("rb")
    assert b" 200 " in response.readline()
    while response.readline().strip():
        pass
    return response


def read_chunk(response):
    chunk = response.read(int(response.readline(), 16))
    assert chunk.endswith(b"}\n") and response.read(2) == b"\r\n"
    return chunk


for key in KEYS:
    post("/v3/kv/put", {"key": encoded(key)})
chunked, unchunked = open_http("1.1"), open_http("1.0")
web_socket = websocket.create_connection(f"ws://127.0.0.1:{port}/v3/watch", timeout=HANG_SECONDS, suppress_origin=True)
web_socket.send(CREATE)
readers = [lambda: read_chunk(chunked), unchunked.readline, web_socket.recv]
for read in readers:
    assert json.loads(read())["result"]["created"]

# Two large messages, with small ones between and after them.
post("/v3/kv/deleterange", EVERYTHING)
expected = [KEYS]
for key in KEYS[:5]:
    post("/v3/kv/put", {"key": encoded(key)})
    expected.append([key])
post("/v3/kv/deleterange", EVERYTHING)
post("/v3/kv/put", {"key": encoded("large/last")})
expected += [KEYS[:5], ["large/last"]]

for read in readers:
    revisions = {}
    while len(revisions) < len(expected):
        events = json.loads(read())["result"]["events"]
        assert not revisions.keys() & {event["kv"]["mod_revision"] for event in events}
        for event in events:
            revisions.setdefault(event["kv"]["mod_revision"], []).append(base64.b64decode(event["kv"]["key"]).decode())
    assert list(revisions.values()) == expected, "wrong events"
print("ok")
