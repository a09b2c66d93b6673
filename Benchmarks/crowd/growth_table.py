"""The growth benchmark's kinds of request and kinds of state."""

import asyncio
import base64
import itertools
import json
import socket
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass

from . import protobuf
from .crowds import CONNECTS_AT_ONCE, PUTS_PER_TRANSACTION, login
from .patience import HANG_SECONDS
from .protobuf import AUTHENTICATE, PUT, RANGE, TXN, WATCH, Message, encode
from .rpc import CallFailed, Connection, Stream, framed, new_socket

LEASE: int = 1
BURST: int = 200
STREAMS: int = 500
ASCEND, DESCEND, BY_CREATION = 1, 2, 2
_numbers: "itertools.count[int]" = itertools.count(1_000_000)


class Session:
    """Root's connections to one member."""

    def __init__(self, port: int, token: bytes, links: list[Connection], issued_tokens: dict[bytes, None]) -> None:
        self.port, self.token, self.links = port, token, links
        self.issued_tokens: dict[bytes, None] = issued_tokens
        """An ordered set, which the sessions of a cluster share."""
        self.used_tokens: int = 0
        self.pending: int = 0
        """The number of requests that are pending together, if not `BURST`."""
        self.resumed_from: int = 0
        self.kept: list[Connection] = []

    async def send(self, method: str, requests: Sequence[bytes], tokens: Sequence[bytes] = ()) -> list[bytes]:
        """Sends as many requests at once as the connections take, and returns the responses."""
        responses: list[bytes] = []
        parts: list[slice] = [slice(first, first + STREAMS) for first in range(0, len(requests), STREAMS)]
        for first in range(0, len(parts), len(self.links)):
            responses += itertools.chain(*await asyncio.gather(*(
                link.burst(method, requests[part], tokens[part])
                for link, part in zip(self.links, parts[first:], strict=False))))
        if len(responses) < len(requests):
            raise CallFailed(f"{len(requests) - len(responses)} of {len(requests)} {method} requests failed")
        return responses

    async def watch(self, requests: Sequence[bytes], messages_each: int = 1) -> Stream:
        messages: asyncio.Queue[bytes] = asyncio.Queue()
        stream: Stream = self.links[0].stream(WATCH, messages.put_nowait)
        stream.send(b"".join(map(framed, requests)))
        for _ in range(messages_each * len(requests)):
            if Message(await messages.get()).number(4):
                raise CallFailed("a watch was cancelled")
        return stream


Work = Callable[[Session, list[int]], Awaitable[object]]


def fresh(count: int) -> list[int]:
    """Numbers for keys, leases and names."""
    return list(itertools.islice(_numbers, count))


def _calls(*steps: tuple[str, Callable[[int], bytes]]) -> Work:
    async def work(session: Session, numbers: list[int]) -> None:
        for method, request in steps:
            await session.send(method, [request(number) for number in numbers])

    return work


def _keys(key: Callable[[int], bytes], lease: int = 0) -> Work:
    return lambda session, numbers: session.send(TXN, [
        b"".join(protobuf.then_put(key(n), b"", lease) for n in numbers[first:first + PUTS_PER_TRANSACTION])
        for first in range(0, len(numbers), PUTS_PER_TRANSACTION)])


def _name(number: int) -> bytes:
    return encode({1: b"%d" % number})


def _edge(order: int) -> bytes:
    return protobuf.whole_prefix(b"lock/") + encode({3: 1, 5: order, 6: BY_CREATION})


async def _watch(session: Session, numbers: list[int]) -> Stream:
    return await session.watch([protobuf.watch(b"watched/%d/" % number) for number in numbers])


async def _brief_watch(session: Session, numbers: list[int]) -> None:
    session.links[0].cancel(await _watch(session, numbers))


async def _resume(session: Session, numbers: list[int]) -> None:
    session.links[0].cancel(await session.watch([protobuf.watch(b"key/", session.resumed_from)] * len(numbers), 2))


USERS: list[bytes] = [b"user-%d" % number for number in range(BURST)]
LOGINS: list[bytes] = list(map(login, USERS))
_LOCAL_GET: bytes = protobuf.get(b"absent") + encode({7: 1})


async def _log_in(session: Session) -> list[bytes]:
    """A user's tokens of one millisecond are equal, so this logs in every user once."""
    return [Message(response).string(2) for response in await session.send(AUTHENTICATE, LOGINS)]


async def _new_tokens(session: Session, numbers: list[int]) -> None:
    for _ in numbers[::len(USERS)]:
        await session.send(RANGE, [protobuf.get(b"one")] * len(USERS), await _log_in(session))


async def _cached_tokens(session: Session, numbers: list[int]) -> None:
    """A member caches a token at its first use, whichever member has issued it."""
    first, session.used_tokens = session.used_tokens, session.used_tokens + len(numbers)
    while len(session.issued_tokens) < session.used_tokens:
        session.issued_tokens.update(dict.fromkeys(await _log_in(session)))
    await session.send(RANGE, [_LOCAL_GET] * len(numbers), list(session.issued_tokens)[first:])


async def _connections(session: Session, numbers: list[int]) -> None:
    async def connect(number: int) -> None:
        link: Connection = await Connection.open(session.port, session.token, source=_address(number))
        session.kept.append(link)
        await link.call("Maintenance/Status", b"")

    for first in range(0, len(numbers), CONNECTS_AT_ONCE):
        await asyncio.gather(*map(connect, numbers[first:first + CONNECTS_AT_ONCE]))


def _address(number: int) -> str:
    return f"127.1.{number // 250 % 250}.{1 + number % 250}"


def _ask(link: socket.socket, request: bytes, wanted: bytes) -> None:
    link.sendall(request)
    received: bytes = b""
    while wanted not in received:
        if not (piece := link.recv(4_096)):
            raise CallFailed(f"the connection ended after {received!r}")
        received += piece


def _http(head: bytes, fields: dict[str, object]) -> Work:
    """One request on each new connection, each from another address. Bare sockets cost far less than asyncio's."""
    def work(session: Session, numbers: list[int]) -> None:
        body: bytes = json.dumps(fields).encode()
        start: bytes = head + b"\r\nHost: growth\r\nAuthorization: " + session.token
        for number in numbers:
            with new_socket() as link:
                link.settimeout(HANG_SECONDS)
                link.bind((_address(number), 0))
                link.connect(("127.0.0.1", session.port))
                if head.startswith(b"POST"):
                    _ask(link, start + b"\r\nContent-Length: %d\r\n\r\n" % len(body) + body, b'"revision"')
                else:
                    _ask(link, start + b"\r\n\r\n", b"\r\n\r\n")
                    _ask(link, bytes([0x81, 0x80 | len(body), 0, 0, 0, 0]) + body, b'"revision"')

    return lambda session, numbers: asyncio.to_thread(work, session, numbers)


_Step = tuple[str, Callable[[int], bytes]]
_GRANT: _Step = "Lease/LeaseGrant", lambda n: encode({1: 100_000, 2: n})
_REVOKE: _Step = "Lease/LeaseRevoke", lambda n: encode({1: n})
_WILL: _Step = "/martletpb.Memory/Will", lambda n: encode({1: n, 2: protobuf.then_put(b"will", b"")})
_ADD_USER: _Step = "Auth/UserAdd", lambda n: _name(n) + encode({3: encode({1: 1})})
_ADD_ROLE: _Step = "Auth/RoleAdd", _name
_UPGRADE: bytes = (b"GET /v3/watch HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
                   b"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: " + base64.b64encode(bytes(16)))

# Each undoes what it adds, except for the history.
REQUESTS: dict[str, Work] = {
    "resumed watch": _resume,
    "watch": _brief_watch,
    "get": _calls((RANGE, lambda n: protobuf.get(b"one"))),
    "page": _calls((RANGE, lambda n: protobuf.whole_prefix(b"key/") + encode({3: 10}))),
    "put, delete": _calls((PUT, lambda n: protobuf.put(b"%d" % n, b"")), ("KV/DeleteRange", _name)),
    "grant, will, revoke": _calls(_GRANT, _WILL, _REVOKE),
    "renewal": _calls(("Lease/LeaseKeepAlive", lambda n: encode({1: LEASE}))),
    "time to live": _calls(("Lease/LeaseTimeToLive", lambda n: encode({1: LEASE}))),
    "lock queue": _calls(
        (TXN, lambda n: protobuf.then_put(b"lock/%d" % n, b"", LEASE) + encode({2: encode({1: _edge(ASCEND)})})),
        (RANGE, lambda n: _edge(DESCEND)), ("KV/DeleteRange", lambda n: encode({1: b"lock/%d" % n}))),
    "login, get": _new_tokens,
    "add, delete user": _calls(_ADD_USER, ("Auth/UserDelete", _name)),
    "grant permission": _calls(("Auth/RoleGrantPermission", lambda n: encode({1: b"spare", 2: encode({2: b"one"})}))),
    "JSON get": _http(b"POST /v3/kv/range HTTP/1.1", {"key": "b25l", "serializable": True}),
    "WebSocket watch": _http(_UPGRADE, {"create_request": {"key": "b25l"}}),
}
# These wait for each response or round, so that no more can be pending.
SERIAL: tuple[str, ...] = ("login, get", "JSON get", "WebSocket watch")


@dataclass(frozen=True)
class State:
    name: str
    count: int
    """N. Where a member has a limit, that lies between N and 10 N."""
    add: Work
    is_local: bool = False
    """Whether each member has its own."""


async def _pending(session: Session, numbers: list[int]) -> None:
    session.pending += len(numbers)


STATES: list[State] = [
    State("keys", 5_000, _keys(lambda n: b"other/%d" % n)),
    State("prefix", 450, _keys(lambda n: b"key/%d" % n)),
    State("history", 5_000, _keys(lambda n: b"changed/%d" % (n % 1_000))),
    State("leases", 2_000, _calls(_GRANT)),
    State("wills", 1_000, _calls(_GRANT, _WILL)),
    State("waiters", 500, _keys(lambda n: b"lock/%d" % n, LEASE)),
    State("users", 500, _calls(_ADD_USER, _ADD_ROLE)),
    State("watches", 2_000, _watch, is_local=True),
    State("connections", 150, _connections, is_local=True),
    State("tokens", 7_000, _cached_tokens, is_local=True),
    State("pending", 400, _pending, is_local=True),
]


async def prepare(admin: Connection) -> bytes:
    """Writes what the requests need, enables authentication, and returns root's token."""
    session: Session = Session(0, b"", [admin], {})
    await _calls(_GRANT)(session, [LEASE])
    await admin.call(PUT, protobuf.put(b"one", b"v" * 100))
    await _keys(lambda n: b"key/%d" % n)(session, fresh(20))
    await session.send("Auth/RoleAdd", [encode({1: b"root"}), encode({1: b"spare"})])
    await session.send("Auth/UserAdd", [login(name) for name in [b"root", *USERS]])
    await session.send("Auth/UserGrantRole", [encode({1: name, 2: b"root"}) for name in [b"root", *USERS]])
    await admin.call("Auth/AuthEnable", b"")
    return Message(await admin.call(AUTHENTICATE, login(b"root"))).string(2)
