"""What the gateway APISIX asks of a store, in the form in which it asks.

Usage: apisix_habits.py PORT. Exits with 0 and prints "ok" when everything held.
"""

import base64
import http.client
import json
import sys

from harness import HANG_SECONDS

port = int(sys.argv[1])
connection = http.client.HTTPConnection("127.0.0.1", port, timeout=HANG_SECONDS)


def code(text):
    return base64.b64encode(text.encode()).decode()


def call(path, body=None):
    """One of many requests on a connection, without a Content-Type, and without a body if it has no fields."""
    connection.request("POST", "/v3" + path, body and json.dumps(body))
    answer = connection.getresponse()
    assert answer.status == 200, (path, answer.status, answer.read())
    return json.loads(answer.read())


# The version comes first, and has to have three numbers.
connection.request("GET", "/version")
version = json.load(connection.getresponse())["etcdcluster"]
assert [int(part) for part in version.split(".")] >= [3, 4, 0] and version.count(".") == 2, version

# `prev_kv` in the answer tells a change from a new key.
route, routes = "/apisix/routes/1", ("/apisix/routes/", "/apisix/routes0")
first = call("/kv/put", {"key": code(route), "value": code('{"uri":"/a"}'), "prev_kv": True})
assert "prev_kv" not in first, first
second = call("/kv/put", {"key": code(route), "value": code('{"uri":"/b"}'), "prev_kv": True})
assert second["prev_kv"]["value"] == code('{"uri":"/a"}'), second

# A range names every field, with zeros for what isn't wanted.
unused = ["limit", "revision", "sort_order", "sort_target", "min_mod_revision", "max_mod_revision"]
unused += ["min_create_revision", "max_create_revision"]
flags = dict.fromkeys(["serializable", "keys_only", "count_only"], False)
everything = {"key": code(routes[0]), "range_end": code(routes[1]), **dict.fromkeys(unused, 0), **flags}
found = call("/kv/range", everything)
assert [pair["key"] for pair in found["kvs"]] == [code(route)] and found["count"] == "1", found
assert found["header"]["revision"] == second["header"]["revision"], found
revision = int(found["header"]["revision"])

# Only the version of a route that was read is replaced; requests are in camelCase.
def replace(expected, value):
    compare = {"target": "MOD", "result": "EQUAL", "key": code(route), "mod_revision": expected}
    put = {"requestPut": {"key": code(route), "value": code(value)}}
    return call("/kv/txn", {"compare": [compare], "success": [put]}).get("succeeded")


assert replace(found["kvs"][0]["mod_revision"], '{"uri":"/c"}')
assert replace(revision, '{"uri":"/d"}') is None

# A server's own entry lives by a lease whose id the store picks.
lease = call("/lease/grant", {"TTL": 60, "ID": 0})["ID"]
call("/kv/put", {"key": code("/apisix/data_plane/1"), "value": code("{}"), "lease": lease})
left = call("/kv/lease/timetolive", {"ID": lease, "keys": True})
assert left["keys"] == [code("/apisix/data_plane/1")] and 0 < int(left["TTL"]) <= 60, left
assert {"ID": lease} in call("/lease/leases")["leases"]
call("/kv/lease/revoke", {"ID": lease})
assert "kvs" not in call("/kv/range", {"key": code("/apisix/data_plane/1")})

# One watch from the revision that was read; each chunk is a JSON document with a line's end.
watch = http.client.HTTPConnection("127.0.0.1", port, timeout=HANG_SECONDS)
create = {"key": code(routes[0]), "range_end": code(routes[1]), "start_revision": revision + 1}
watch.request("POST", "/v3/watch", json.dumps({"create_request": create}))
stream = watch.getresponse()
assert stream.status == 200 and stream.headers["Transfer-Encoding"] == "chunked", stream.headers


def next_chunk():
    size = int(stream.fp.readline(), 16)
    chunk = stream.fp.read(size)
    assert chunk.endswith(b"\n") and stream.fp.readline() == b"\r\n", chunk
    return json.loads(chunk)["result"]


assert next_chunk()["created"]
(changed,) = next_chunk()["events"]
assert changed["kv"]["value"] == code('{"uri":"/c"}') and "type" not in changed, changed
assert call("/kv/deleterange", {"key": code(route), "prev_kv": True})["deleted"] == "1"
gone = next_chunk()
assert gone["events"][0]["type"] == "DELETE" and int(gone["header"]["revision"]) > revision, gone
assert "deleted" not in call("/kv/deleterange", {"key": code(route)})
print("ok")
