"""The disk space of a member with a large store.

Usage: space.py SCENARIO PROGRAMS
"""

import hashlib
import http.client
import json
import os
import socket
import subprocess
from base64 import b64decode, b64encode

from harness import HANG_SECONDS
from harness.martlet import run_scenario
from harness.processes import wait_for

MEGABYTE = 1 << 20


def request(store, path, body, receive_buffer=None):
    member = store.members["store"]
    connection = http.client.HTTPConnection(member.host, member.port, timeout=HANG_SECONDS)
    connection.connect()
    if receive_buffer:
        connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
    connection.request("POST", "/v3/" + path, json.dumps(body))
    response = connection.getresponse()
    assert response.status == 200, response.read()
    return response


def put(store, key):
    pair = {"key": b64encode(key.encode()).decode(), "value": b64encode(os.urandom(MEGABYTE)).decode()}
    return json.load(request(store, "kv/put", pair))["header"]["revision"]


def files(store, pattern):
    return list((store.directory / "store").glob(pattern))


def backup(store):
    """The sockets hold much less than the store, so the download cannot end before the client reads on."""
    for number in range(24):
        revision = put(store, f"key/{number}")
    whole = request(store, "maintenance/snapshot", {}, receive_buffer=MEGABYTE)
    lines = [whole.readline()]
    assert not files(store, "download-*")
    request(store, "kv/compaction", {"revision": put(store, "key/23")}).read()
    assert wait_for(lambda: files(store, "download-*"))
    messages = [json.loads(line)["result"] for line in lines + whole.readlines()]
    blobs = [b64decode(message["blob"]) for message in messages]
    assert hashlib.sha256(b"".join(blobs[:-1])).digest() == blobs[-1]
    for index, message in enumerate(messages):
        assert int(message.get("remaining_bytes", 0)) == sum(map(len, blobs[index + 1:]))
    assert wait_for(lambda: not files(store, "download-*"))
    (store.directory / "backup").write_bytes(b"".join(blobs))
    status = json.loads(store.kvctl("snapshot", "status", store.directory / "backup", "-w", "json").stdout)
    assert status["revision"] == int(revision), status


def displaced(store):
    """The first backup writes to a pipe that nobody reads until the second has finished."""
    for number in range(48):
        put(store, f"key/{number}")
    command = [store.programs / "kvctl", "--endpoints", store.endpoint, "snapshot", "save", "-"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as stalled:
        assert stalled.stdout.read(1)
        store.kvctl("snapshot", "save", store.directory / "second")
        error = stalled.communicate()[1].decode()
    assert stalled.returncode != 0 and "another backup was waiting" in error, error


def defragment(store):
    for _ in range(40):
        revision = put(store, "key")
    request(store, "kv/compaction", {"revision": revision}).read()
    assert not files(store, "snap*")
    request(store, "maintenance/defragment", {}).read()
    assert wait_for(lambda: files(store, "snap-*") and not files(store, "log-0000000000000001"))


if __name__ == "__main__":
    run_scenario(backup, displaced, defragment)
