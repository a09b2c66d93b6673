"""Writes keys and records each acknowledgement in FILE, or counts the recorded writes that a member lacks.

    ledger.py write|check HOST FILE [VALUE_BYTES...]
"""

import base64
import http.client
import json
import os
import random
import sys
import threading
import zlib
from pathlib import Path

WRITERS = 4
action, host, file, *sizes = sys.argv[1:]


def call(connection: http.client.HTTPConnection, method: str, **request: str) -> dict:
    connection.request("POST", f"/v3/kv/{method}", json.dumps(request))
    response = connection.getresponse()
    assert response.status == 200, response.read()
    return json.load(response)


def record(key: str, value: str, revision: str) -> str:
    return f"{key} {zlib.crc32(value.encode())} {revision}"


def write() -> None:
    connection = http.client.HTTPConnection(host, 2379)
    ledger = os.open(file, os.O_WRONLY | os.O_APPEND)
    while True:
        key, value = (base64.b64encode(random.randbytes(n)).decode() for n in (12, int(random.choice(sizes))))
        revision = call(connection, "put", key=key, value=value)["header"]["revision"]
        with appending:
            os.write(ledger, (record(key, value, revision) + "\n").encode())


if action == "write":
    appending = threading.Lock()
    for _ in range(WRITERS):
        threading.Thread(target=write).start()
else:
    pairs = call(http.client.HTTPConnection(host, 2379), "range", key="AA==", range_end="AA==").get("kvs", [])
    stored = {record(pair["key"], pair["value"], pair["mod_revision"]) for pair in pairs}
    acknowledged = set(Path(file).read_text().splitlines())
    print(f"lost {len(acknowledged - stored)} of {len(acknowledged)}")
