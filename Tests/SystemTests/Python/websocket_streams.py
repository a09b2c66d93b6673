"""Streams of the JSON gateway over WebSockets, with the PyPI package websocket-client.

Usage: websocket_streams.py PORT. Exits with 0 and prints "ok" when everything held.
"""

import json
import sys
import urllib.request

import websocket

from harness import HANG_SECONDS

server = f"127.0.0.1:{sys.argv[1]}"


def connect(path, **options):
    return websocket.create_connection(f"ws://{server}{path}", timeout=HANG_SECONDS, **options)


def post(path, body):
    with urllib.request.urlopen(f"http://{server}{path}", json.dumps(body).encode()) as answer:
        return json.load(answer)


# Watches begin and end while the connection stands.
watch = connect("/v3/watch", suppress_origin=True)
for name, key in (1, "YQ=="), (2, "Yg=="):
    watch.send(json.dumps({"create_request": {"key": key, "watch_id": name}}))
    created = json.loads(watch.recv())["result"]
    assert created["created"] and created["watch_id"] == str(name), created
post("/v3/kv/put", {"key": "Yg==", "value": "MQ=="})
event = json.loads(watch.recv())["result"]
assert event["watch_id"] == "2" and event["events"][0]["kv"]["value"] == "MQ==", event
watch.send('{"cancel_request":{"watch_id":2}}')
assert json.loads(watch.recv())["result"]["canceled"]
watch.ping("still there?")
assert watch.recv_data_frame(control_frame=True)[1].data == b"still there?"

# What can't be read ends it, with a reason.
watch.send('{"create_request":')
error = json.loads(watch.recv())["error"]
assert error["grpc_code"] == 3 and "create_request" in error["message"], error
assert watch.recv() == ""
watch.close()

# Each renewal is answered, for as long as the client likes.
lease = post("/v3/lease/grant", {"TTL": 60})["ID"]
keeper = connect("/v3beta/lease/keepalive", subprotocols=["Bearer", "token"], origin=f"http://{server}")
for _ in range(3):
    keeper.send_binary(json.dumps({"ID": lease}).encode())
    assert json.loads(keeper.recv())["result"]["TTL"] == "60"
keeper.close()

# More than a message may have ends the connection, wherever its client is then.
flood = connect("/v3/watch", suppress_origin=True)
try:
    flood.send("x" * (8 << 20))
    assert flood.recv() == ""
except (OSError, websocket.WebSocketConnectionClosedException):
    pass


def refused(status, path, **options):
    try:
        connect(path, **options)
    except websocket.WebSocketBadStatusException as error:
        assert error.status_code == status, error
    else:
        raise AssertionError(f"{path} {options} was let in")


refused(403, "/v3/watch", origin="http://elsewhere.example")
refused(405, "/v3/kv/range", suppress_origin=True)
print("ok")
