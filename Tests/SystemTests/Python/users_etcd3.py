"""The PyPI package etcd3 with a user and a password, against a cluster that asks for them.

Usage: users_etcd3.py PORT. The user alice, password secret, has the prefix /alice/. Exits with 0 and
prints "ok" when everything held.
"""

import sys

import etcd3
import grpc

port = int(sys.argv[1])

# The package sends its token twice, as metadata and as credentials of a call. Those grpcio sends over TLS
# alone, and refuses the call otherwise.
grpc.metadata_call_credentials = lambda plugin: None


def code(call):
    try:
        call()
    except grpc.RpcError as error:
        return error.code(), error.details()
    raise AssertionError("it was allowed")


client = etcd3.client(host="127.0.0.1", port=port, user="alice", password="secret")
client.put("/alice/a", "1")
assert client.get("/alice/a")[0] == b"1"
assert [value for value, _ in client.get_prefix("/alice/a")] == [b"1"]
denied = (grpc.StatusCode.PERMISSION_DENIED, "etcdserver: permission denied")
assert code(lambda: client.put("/bob/a", "1")) == denied
assert code(lambda: list(client.get_prefix("/"))) == denied
assert code(lambda: client.transaction(
    compare=[client.transactions.version("/alice/a") > 0],
    success=[client.transactions.put("/alice/a", "2")],
    failure=[client.transactions.get("/bob/a")])) == denied

lease = client.lease(600)
client.put("/alice/leased", "x", lease)
assert lease.remaining_ttl > 0 and [r.TTL for r in lease.refresh()] == [600]
lease.revoke()
assert client.get("/alice/leased")[0] is None

events, cancel = client.watch_prefix("/alice/")
client.put("/alice/seen", "now")
assert next(events).key == b"/alice/seen"
cancel()

# Nobody, and somebody else.
nobody = etcd3.client(host="127.0.0.1", port=port)
empty = (grpc.StatusCode.INVALID_ARGUMENT, "etcdserver: user name is empty")
assert code(lambda: nobody.put("/alice/a", "1")) == empty
assert code(lambda: nobody.get("/alice/a")) == empty
wrong = (
    grpc.StatusCode.INVALID_ARGUMENT,
    "etcdserver: authentication failed, invalid user ID or password",
)
for user, password in [("alice", "guess"), ("carol", "secret"), ("alice", "")]:
    assert code(lambda: etcd3.client(
        host="127.0.0.1", port=port, user=user, password=password)) == wrong
nobody.metadata = (("token", "forged"),)
invalid = (grpc.StatusCode.UNAUTHENTICATED, "etcdserver: invalid auth token")
assert code(lambda: nobody.put("/alice/a", "1")) == invalid
print("ok")
