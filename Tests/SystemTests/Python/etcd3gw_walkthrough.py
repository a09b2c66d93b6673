"""The PyPI package etcd3gw, which speaks JSON over HTTP/1.1, against a live cluster.

Usage: etcd3gw_walkthrough.py PORT. Exits with 0 and prints "ok" when everything held.
"""

import sys

import etcd3gw

from harness import HANG_SECONDS

client = etcd3gw.client(host="127.0.0.1", port=int(sys.argv[1]), timeout=HANG_SECONDS)
assert client.api_path == "/v3/", client.api_path

# Keys and values, bytes of any kind among them.
assert client.put("/gw/a", "1") and client.put("/gw/b", b"\x00\xff")
assert client.get("/gw/a") == [b"1"] and client.get("/gw/none") == []
found = client.get_prefix("/gw/", sort_order="descend", sort_target="key")
assert [(value, pair["key"]) for value, pair in found] == [(b"\x00\xff", b"/gw/b"), (b"1", b"/gw/a")]
assert found[1][1]["version"] == "1" and "lease" not in found[1][1], found
assert len(client.get_all()) >= 2

# Transactions.
assert client.create("/gw/new", "x") and not client.create("/gw/new", "y")
assert client.replace("/gw/new", "x", "y") and not client.replace("/gw/new", "x", "z")
assert client.get("/gw/new") == [b"y"]
assert client.delete("/gw/new") and not client.delete("/gw/new")

# A lease takes its keys along.
lease = client.lease(ttl=60)
client.put("/gw/leased", "here", lease=lease)
assert lease.refresh() == 60 and 0 < lease.ttl() <= 60 and lease.keys() == [b"/gw/leased"]
assert lease.revoke() and client.get("/gw/leased") == [] and lease.refresh() == -1

# A lock is a transaction and a lease.
with client.lock("job", ttl=600) as lock:
    assert lock.is_acquired() and not client.lock("job", ttl=600).acquire()
assert not lock.is_acquired()

# A watch sees every change, in order.
revision = int(client.status()["header"]["revision"])
events, cancel = client.watch_prefix("/gw/watched/", start_revision=revision + 1)
client.put("/gw/watched/x", "1")
client.put("/gw/watched/x", "2")
client.delete("/gw/watched/x")
seen = [next(events) for _ in range(3)]
cancel()
assert [(e.get("type", "PUT"), e["kv"]["key"], e["kv"].get("value")) for e in seen] == [
    ("PUT", b"/gw/watched/x", b"1"),
    ("PUT", b"/gw/watched/x", b"2"),
    ("DELETE", b"/gw/watched/x", None),
], seen

# The cluster.
members = client.members()
assert len(members) == 3 and all(member["clientURLs"] for member in members), members
assert client.status()["version"].count(".") == 2
assert client.delete_prefix("/gw/")
print("ok")
