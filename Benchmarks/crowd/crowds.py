"""The crowds. A burst sends its requests once; a flood keeps sending until it is stopped."""

import asyncio
import contextlib
import itertools
from collections.abc import Coroutine, Iterable
from typing import Any

from . import protobuf
from .protobuf import AUTHENTICATE, PUT, RANGE, TXN, WATCH, Message, encode
from .rpc import CallFailed, Connection, framed
from .visits import Visits

PREFIX = b"crowd/"
RESULT_KEY = b"result"
PASSWORD = b"password"
PUTS_PER_TRANSACTION = 125
RETRY_SECONDS = 0.1
CONNECTS_AT_ONCE = 100


def login(user: bytes, password: bytes = PASSWORD) -> bytes:
    return encode({1: user, 2: password})


async def _all(work: Iterable[Coroutine[Any, Any, None]]) -> None:
    async with asyncio.TaskGroup() as group:
        for part in work:
            group.create_task(part)


async def _fill(admin: Connection, count: int, value: bytes) -> None:
    async def write(numbers: range) -> None:
        await admin.call(TXN, b"".join(protobuf.then_put(PREFIX + b"%07d" % n, value) for n in numbers))

    await _all(
        write(range(count)[first:first + PUTS_PER_TRANSACTION]) for first in range(0, count, PUTS_PER_TRANSACTION))


class Crowd:
    name: str
    description: str
    usual_clients: int
    is_flood = False
    needs_authentication = False
    uses_tls: bool = False
    is_martlet_only = False
    is_thorough: bool = False
    """Whether the modest client also uses larger values, and the crowd stays until that client has finished."""
    is_timed: bool = True
    """False with --ignore-latency."""
    token: bytes = b""
    """Root's, if the crowd needs authentication."""
    killed: str | None = None
    """The member that the crowd has killed on purpose."""
    incident: str | None = None
    """A missed goal that only the crowd can see."""

    def __init__(self, port: int, scale: float) -> None:
        self.port = port
        self.clients = max(1, round(self.usual_clients * scale))
        self.served = 0
        self.rejected = 0
        self._connections: list[Connection] = []

    @property
    def offered(self) -> int:
        """A flood's requests count once they have ended."""
        return self.served + self.rejected if self.is_flood else self.clients

    async def prepare(self, admin: Connection) -> None:
        """Writes the data that the crowd needs."""

    async def connect(self) -> None:
        """Before the measurement, so that the requests arrive together."""
        for first in range(0, self.clients, CONNECTS_AT_ONCE):
            count = min(CONNECTS_AT_ONCE, self.clients - first)
            self._connections += await asyncio.gather(*(self._open() for _ in range(count)))

    async def run(self) -> None:
        await _all(map(self._client, self._connections))

    async def complete(self) -> None:
        """Waits for what a thorough crowd must have done, however slow the machine is."""

    async def open_as_root(self) -> Connection:
        return await Connection.open(self.port, self.token, uses_tls=self.uses_tls)

    def close(self) -> None:
        for connection in self._connections:
            connection.close()

    async def _client(self, connection: Connection) -> None:
        raise NotImplementedError

    async def _open(self) -> Connection:
        return await Connection.open(self.port, keeps_only_tails=True)

    async def _call(self, connection: Connection, method: str, request: bytes) -> bool:
        is_served = False
        with contextlib.suppress(CallFailed):
            await connection.call(method, request)
            is_served = True
        self._count(is_served)
        return is_served

    def _count(self, is_served: bool) -> None:
        self.served += is_served
        self.rejected += not is_served

    async def _flood(self, connection: Connection, request: bytes) -> None:
        """Keeps one transaction in flight."""
        while not connection.is_closed:
            if not await self._call(connection, TXN, request):
                await asyncio.sleep(RETRY_SECONDS)


class Watchers(Crowd):
    name = "watchers"
    description = "400 watchers resume, each 5 MB behind"
    usual_clients = 400

    LAST_VALUE = b"the last event"

    async def prepare(self, admin: Connection) -> None:
        first = Message(await admin.call(PUT, protobuf.put(PREFIX, b""))).revision
        await _fill(admin, 5_000, b"v" * 1_000)
        await admin.call(PUT, protobuf.put(PREFIX, self.LAST_VALUE))
        self._request = framed(protobuf.watch(PREFIX, first))

    async def _client(self, connection: Connection) -> None:
        def receive(tail: bytes) -> None:
            if self.LAST_VALUE in tail and not stream.ended.done():
                stream.ended.set_result(None)
                caught_up.append(True)

        caught_up: list[bool] = []
        with contextlib.suppress(CallFailed):
            stream = connection.stream(WATCH, receive)
            stream.send(self._request)
            await stream.ended
        self._count(bool(caught_up))


class LargeEntries(Crowd):
    name = "large-entries"
    description = "300 transactions in flight that could delete 5,000 keys, and 5 that carry 1 MB"
    usual_clients = 5
    is_flood = True

    # The else branches never run, so the data does not grow.
    DELETING = protobuf.then_put(RESULT_KEY, b"x") + protobuf.else_delete(PREFIX)
    BULKY = protobuf.then_put(RESULT_KEY, b"x") + protobuf.else_put(RESULT_KEY, bytes(1_000_000))

    async def prepare(self, admin: Connection) -> None:
        await _fill(admin, 5_000, b"x")

    async def _client(self, connection: Connection) -> None:
        await _all(self._flood(connection, request) for request in [self.DELETING] * 60 + [self.BULKY])


class Validation(Crowd):
    name = "validation"
    description = "12 puts of 222 bytes of YAML with nested aliases, under a schema rule (Martlet only)"
    usual_clients = 12
    is_martlet_only = True

    # Each level refers eight times to the one before it.
    DOCUMENT = b"a0: &a0 [x]\n" + b"".join(
        b"a%d: &a%d [%s]\n" % (level, level, b",".join(8 * [b"*a%d" % (level - 1)])) for level in range(1, 6))

    async def prepare(self, admin: Connection) -> None:
        await admin.call(PUT, protobuf.put(b"martlet/rules/" + PREFIX, b'yaml-schema {"type":"object"}'))

    async def _client(self, connection: Connection) -> None:
        await self._call(connection, PUT, protobuf.put(PREFIX + b"%d" % id(connection), self.DOCUMENT))


class Logins(Crowd):
    name = "logins"
    description = "30 clients log in as one user"
    usual_clients = 30
    needs_authentication = True

    async def prepare(self, admin: Connection) -> None:
        await admin.call("Auth/UserAdd", login(b"crowd"))

    async def _client(self, connection: Connection) -> None:
        await self._call(connection, AUTHENTICATE, login(b"crowd"))


class Lists(Crowd):
    name = "lists"
    description = "1,000 clients list 1,100 keys"
    usual_clients = 1_000

    REQUEST = protobuf.whole_prefix(PREFIX)

    async def prepare(self, admin: Connection) -> None:
        await _fill(admin, 1_100, b"x")

    async def _client(self, connection: Connection) -> None:
        await self._call(connection, RANGE, self.REQUEST)


class AnonymousWatches(Crowd):
    name = "anonymous"
    description = "a client without a login sends 10,000 small and 500 large watch requests, again and again"
    usual_clients = 1
    is_flood = True
    needs_authentication = True

    # A request holds its prefix twice, as the key and as the end of the range.
    SMALL, LARGE = framed(protobuf.watch(b"k" * 20)), framed(protobuf.watch(b"k" * 500_000))
    BATCHES = [(1_000, SMALL * 1_000)] * 10 + [(1, LARGE)] * 500

    _sent = 0

    @property
    def offered(self) -> int:
        return self._sent

    def _denied(self, tail: bytes) -> None:
        """A denial is all the service that this client can expect."""
        self.served += 1

    async def _client(self, connection: Connection) -> None:
        while not connection.is_closed:
            stream = connection.stream(WATCH, self._denied)
            for count, batch in itertools.cycle(self.BATCHES):
                stream.send(batch)
                self._sent += count
                await stream.drained.wait()
                if stream.ended.done():
                    break
            await asyncio.sleep(RETRY_SECONDS)


class Comparisons(Crowd):
    name = "comparisons"
    description = "one client keeps 200 transactions in flight that each compare 50,000 keys eight times"
    usual_clients = 1
    is_flood = True

    REQUEST = protobuf.if_all_older(PREFIX, 1 << 40) * 8 + protobuf.then_put(RESULT_KEY, b"x")

    async def prepare(self, admin: Connection) -> None:
        await _fill(admin, 50_000, b"")

    async def _client(self, connection: Connection) -> None:
        await _all(self._flood(connection, self.REQUEST) for _ in range(200))


class Reconnections(Crowd):
    name = "reconnections"
    description = "1,000 clients each connect, watch, read and reset their connection ten times"
    usual_clients = 1_000

    ROUNDS = 10

    @property
    def offered(self) -> int:
        return self.clients * self.ROUNDS

    async def connect(self) -> None:
        """Connecting is this crowd's work."""

    async def run(self) -> None:
        visits = Visits(self.port, (WATCH, protobuf.watch(PREFIX)), (RANGE, protobuf.get(PREFIX)), self._count)
        await visits.run(self.clients, self.ROUNDS)


class Nobody(Crowd):
    name = "none"
    description = "the modest client alone, which shows the machine's noise"
    usual_clients = 0

    def __init__(self, port: int, scale: float) -> None:
        super().__init__(port, scale)
        self.clients = 0


CROWDS: list[type[Crowd]] = [
    Nobody, Watchers, LargeEntries, Validation, Logins, Lists, AnonymousWatches, Comparisons, Reconnections,
]
