"""What generated clients and etcd's own do before and beside the calls that matter: half-closed
watches, compression, large metadata, and questions about alarms, users and health.

Usage: grpcio_habits.py PORT
"""

import sys
import time

import grpc

from harness import HANG_SECONDS
from wire import field, split_header

channel = grpc.insecure_channel("127.0.0.1:" + sys.argv[1])
C = grpc.StatusCode
KV = "/etcdserverpb.KV/"
identity = lambda b: b


def call(method, body, **options):
    return channel.unary_unary(method, identity, identity)(body, timeout=HANG_SECONDS, **options)


def error(method, body, **options):
    try:
        call(method, body, **options)
    except grpc.RpcError as failure:
        return failure.code(), failure.details()
    raise AssertionError(method + " succeeded")


# A client that has said all goes on listening: generated clients are given a list of requests.
watch = channel.stream_stream("/etcdserverpb.Watch/Watch", identity, identity)
answers = watch(iter([field(1, field(1, b"habit"))]), timeout=HANG_SECONDS)
assert b"\x18\x01" in next(answers), "the watch was not created"
call(KV + "Put", field(1, b"habit") + field(2, b"seen"))
assert b"seen" in next(answers), "the watch missed a change"
answers.cancel()

# Compressed requests, the same answers; the limit applies to what comes out.
large = field(1, b"large") + field(2, b"x" * 500_000)
call(KV + "Put", large, compression=grpc.Compression.Gzip)
_, body = split_header(call(KV + "Range", field(1, b"large"), compression=grpc.Compression.Gzip))
assert b"x" * 500_000 in body
code, text = error(
    KV + "Put", field(1, b"k") + field(2, b"x" * 3_000_000), compression=grpc.Compression.Gzip
)
assert (code, "larger than max" in text) == (C.RESOURCE_EXHAUSTED, True), (code, text)
code, text = error(KV + "Put", large, compression=grpc.Compression.Deflate)
assert code == C.UNIMPLEMENTED, (code, text)

# Metadata as service meshes add it. More than allowed refuses the call; others go on beside it.
put = field(1, b"k") + field(2, b"v")
call(KV + "Put", put, metadata=[("x-mesh", "m" * 20_000)])
standing = watch(iter([field(1, field(1, b"beside"))]), timeout=HANG_SECONDS)
next(standing)
code, text = error(KV + "Put", put, metadata=[("x-mesh", "m" * 100_000)])
assert code == C.RESOURCE_EXHAUSTED, (code, text)
call(KV + "Put", field(1, b"beside") + field(2, b"seen"))
assert b"seen" in next(standing), "the connection was lost"
standing.cancel()

# Alarms, users and health.
MAINTENANCE = "/etcdserverpb.Maintenance/"
for action in (0, 2):
    header, rest = split_header(call(MAINTENANCE + "Alarm", field(1, action)))
    assert header[2] != 0 and rest == b"", rest
code, text = error("/etcdserverpb.Auth/Authenticate", field(1, b"root") + field(2, b"secret"))
assert (code, text) == (C.FAILED_PRECONDITION, "etcdserver: authentication is not enabled"), text
_, rest = split_header(call("/etcdserverpb.Auth/AuthStatus", b""))
assert rest == field(3, 1), rest
_, rest = split_header(call(MAINTENANCE + "Hash", b""))
assert rest[:1] == b"\x10", rest
HEALTH = "/grpc.health.v1.Health/"
assert call(HEALTH + "Check", b"") == field(1, 1)
assert error(HEALTH + "Check", field(1, b"nothing")) == (C.NOT_FOUND, "unknown service")
health = channel.unary_stream(HEALTH + "Watch", identity, identity)(b"", timeout=HANG_SECONDS)
assert next(health) == field(1, 1)
health.cancel()

# Leases: the next to end comes first, and what is left is rounded down.
grant = lambda lease, seconds: call("/etcdserverpb.Lease/LeaseGrant", field(1, seconds) + field(2, lease))
began = time.monotonic()
for lease, seconds in ((1, 3000), (2, 1000), (3, 2000)):
    grant(lease, seconds)
_, leases = split_header(call("/etcdserverpb.Lease/LeaseLeases", b""))
assert leases == b"".join(field(2, field(1, lease)) for lease in (2, 3, 1)), leases
_, left = split_header(call("/etcdserverpb.Lease/LeaseTimeToLive", field(1, 2)))
possible = range(999 - int(time.monotonic() - began), 1000)
assert left in [field(2, 2) + field(3, seconds) + field(4, 1000) for seconds in possible], left
print("ok")
