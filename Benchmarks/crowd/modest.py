"""The modest client. It runs as a process of its own, so that the crowd's generator cannot delay it.

Arguments: the member's port, a token, and True or False for each of: larger values too, times count, TLS.
It prints a line when it is warm, measures until its standard input ends, and prints its `Figures` as JSON.
"""

import asyncio
import contextlib
import gc
import itertools
import json
import math
import sys
import time
from collections.abc import Callable, Coroutine
from dataclasses import asdict, dataclass
from typing import Any

from . import protobuf
from .patience import HANG_SECONDS, SLOWDOWN
from .protobuf import PUT, RANGE, WATCH, Message, encode
from .rpc import Connection, Stream, framed

PREFIX = b"modest/"
KEY, HELD_PREFIX, ABANDONED_PREFIX = PREFIX + b"key", PREFIX + b"held/", PREFIX + b"abandoned/"
VALUE = b"v" * 100
# Bulk work for the member, but within the smallest share of its memory.
DOCUMENT: bytes = b"d" * 20_000
DOCUMENT_KEY: bytes = PREFIX + b"document"
DOCUMENTS_PER_SECOND: int = 5
REQUESTS_PER_SECOND, RENEWALS_PER_SECOND, ABANDONED_PER_SECOND = 100, 2, 4
TTL_SECONDS = 2
TIMEOUT_SECONDS = 5.0
WARM_UP_SECONDS = 0.5
SETTLE_SECONDS = 2.0
DELETE_EVENT = 1

Request = Callable[[float], Coroutine[Any, Any, None]]


@dataclass
class Figures:
    read_p99_seconds: float
    put_p99_seconds: float
    failures: int
    """Requests that failed or timed out, and acknowledged puts that the watch did not deliver."""
    leases_lost: int
    lateness_seconds: float | None
    """None if no abandoned lease was due."""
    is_lease_overdue: bool
    """Whether a lease was still there at the end, so that the lateness is a lower bound."""


def p99(latencies: list[float]) -> float:
    return sorted(latencies)[math.ceil(0.99 * len(latencies)) - 1] if latencies else TIMEOUT_SECONDS


class ModestClient:
    def __init__(self, port: int, token: bytes, is_timed: bool, uses_tls: bool) -> None:
        self._port, self._token, self._is_timed, self._uses_tls = port, token, is_timed, uses_tls
        self._timeout_seconds: float = TIMEOUT_SECONDS if is_timed else HANG_SECONDS
        self._ttl_seconds: int = TTL_SECONDS if is_timed else SLOWDOWN * TTL_SECONDS
        self._renewed_at: float = 0
        self._connections: dict[str, Connection] = {}
        self._requests: set[asyncio.Task[None]] = set()
        self._start = math.inf
        self._latencies: dict[str, list[float]] = {PUT: [], RANGE: []}
        self._failures = 0
        self._acknowledged: set[int] = set()
        self._watched: set[int] = set()
        self._due: dict[bytes, float] = {}
        self._deleted: dict[bytes, float] = {}
        self._held = 0
        self._lost: set[int] = set()
        self._renewals: Stream | None = None
        self._is_granting = False
        self._has_document: bool = False

    async def _open(self) -> Connection:
        return await Connection.open(self._port, self._token, uses_tls=self._uses_tls)

    async def _connection(self, purpose: str) -> Connection:
        if purpose not in self._connections or self._connections[purpose].is_closed:
            self._connections[purpose] = await self._open()
        return self._connections[purpose]

    async def _call(self, purpose: str, method: str, request: bytes) -> Message | None:
        try:
            async with asyncio.timeout(self._timeout_seconds):
                return Message(await (await self._connection(purpose)).call(method, request))
        except OSError as error:
            self._fail(f"{method} of {len(request)} bytes", error)
            return None

    async def _repeat(self, per_second: int, request: Request) -> None:
        """Starts requests on schedule, whether or not earlier ones have finished."""
        first = time.monotonic()
        for turn in itertools.count():
            due = first + turn / per_second
            await asyncio.sleep(due - time.monotonic())
            task = self._group.create_task(request(due))
            self._requests.add(task)
            task.add_done_callback(self._requests.discard)

    async def _timed(self, method: str, request: bytes, due: float) -> Message | None:
        response = await self._call(method, method, request)
        if due >= self._start:
            # A quick rejection must not improve the percentile.
            self._latencies[method].append(time.monotonic() - due if response else TIMEOUT_SECONDS)
        return response

    async def _read(self, due: float) -> None:
        await self._timed(RANGE, protobuf.get(KEY), due)

    async def _put(self, due: float) -> None:
        if response := await self._timed(PUT, protobuf.put(KEY, VALUE), due):
            self._acknowledged.add(response.revision)

    async def _document(self, due: float) -> None:
        """Writes a larger value, reads it, and gets it from a resumed watch on a new connection."""
        if self._has_document:
            return
        self._has_document = True
        if written := await self._call("documents", PUT, protobuf.put(DOCUMENT_KEY, DOCUMENT)):
            await self._call("documents", RANGE, protobuf.get(DOCUMENT_KEY))
            responses: asyncio.Queue[bytes] = asyncio.Queue()
            try:
                async with asyncio.timeout(self._timeout_seconds):
                    with contextlib.closing(await self._open()) as connection:
                        request: bytes = framed(protobuf.watch(DOCUMENT_KEY, written.revision))
                        connection.stream(WATCH, responses.put_nowait).send(request)
                        while DOCUMENT not in await responses.get():
                            pass
            except OSError as error:
                self._fail("a resumed watch", error)
        self._has_document = False

    def _fail(self, what: str, error: OSError) -> None:
        if not self._failures:
            print(f"the modest client's first failure: {what}: {error!r}", file=sys.stderr)
        self._failures += 1

    async def _watch(self, revision: int) -> None:
        while True:
            with contextlib.suppress(OSError):
                stream = (await self._connection(WATCH)).stream(WATCH, self._observe)
                stream.send(framed(protobuf.watch(PREFIX, max(self._watched, default=revision) + 1)))
                await stream.ended
            self._failures += 1
            await asyncio.sleep(0.1)

    def _observe(self, response: bytes) -> None:
        for event in Message(response).children(11):
            pair = event.child(2)
            key = pair.string(1)
            self._watched.add(pair.number(3))
            if event.number(1) == DELETE_EVENT:
                self._deleted[key] = time.monotonic()
                if key.startswith(HELD_PREFIX):
                    self._lost.add(int(key.removeprefix(HELD_PREFIX)))

    async def _abandon(self, due: float) -> None:
        if grant := await self._call("leases", "Lease/LeaseGrant", encode({1: self._ttl_seconds})):
            # The member's clock started earlier, so this never overstates the lateness.
            expiry, key = time.monotonic() + grant.number(3), ABANDONED_PREFIX + b"%d" % grant.number(2)
            if await self._call("leases", PUT, protobuf.put(key, b"", grant.number(2))):
                self._due[key] = expiry

    async def _renew(self, due: float) -> None:
        if self._held and self._held not in self._lost:
            with contextlib.suppress(OSError):
                if not self._renewals or self._renewals.ended.done():
                    self._renewals = (await self._connection("leases")).stream("Lease/LeaseKeepAlive", self._renewed)
                self._renewals.send(framed(encode({1: self._held})))
        elif not self._is_granting:
            self._is_granting = True
            grant = await self._call("leases", "Lease/LeaseGrant", encode({1: self._ttl_seconds}))
            self._is_granting = False
            if grant:
                self._held = grant.number(2)
                await self._call("leases", PUT, protobuf.put(HELD_PREFIX + b"%d" % self._held, b"", self._held))

    def _renewed(self, response: bytes) -> None:
        renewal, self._renewed_at = Message(response), time.monotonic()
        if renewal.number(3) == 0:
            self._lost.add(renewal.number(2))

    def _overdue(self, end: float) -> list[bytes]:
        return [key for key, due in self._due.items() if due <= end and key not in self._deleted]

    async def _settle(self, end: float) -> None:
        """Waits for the requests in flight, for their events, and for the leases that were due."""
        if self._requests:
            await asyncio.wait(self._requests)
        if not self._is_timed:
            try:
                async with asyncio.timeout(HANG_SECONDS):
                    # The longer TTL can outlast the crowd, so only a response shows that renewals get through.
                    while self._renewed_at < end or self._acknowledged - self._watched:
                        await asyncio.sleep(0.02)
            except TimeoutError as error:
                self._fail("the last renewal or event", error)
        deadline = max(end + SETTLE_SECONDS, time.monotonic() + SETTLE_SECONDS / 4)
        while time.monotonic() < deadline and (self._overdue(end) or self._acknowledged - self._watched):
            await asyncio.sleep(0.02)

    async def run(self, uses_documents: bool) -> Figures:
        for purpose in (RANGE, WATCH, "leases"):
            await self._connection(purpose)
        revision = Message(await (await self._connection(PUT)).call(PUT, protobuf.put(KEY, VALUE))).revision
        async with asyncio.TaskGroup() as self._group:
            lasting = [self._group.create_task(work) for work in (
                self._watch(revision), self._repeat(RENEWALS_PER_SECOND, self._renew))]
            measured = [self._group.create_task(self._repeat(rate, request)) for rate, request in (
                (REQUESTS_PER_SECOND, self._read), (REQUESTS_PER_SECOND, self._put),
                (ABANDONED_PER_SECOND, self._abandon))]
            if uses_documents:
                measured.append(self._group.create_task(self._repeat(DOCUMENTS_PER_SECOND, self._document)))
            await asyncio.sleep(WARM_UP_SECONDS)
            self._start = time.monotonic()
            print("warm", flush=True)
            await asyncio.to_thread(sys.stdin.read)
            end = time.monotonic()
            for task in measured:
                task.cancel()
            await self._settle(end)
            for task in [*lasting, *self._requests]:
                task.cancel()
        now = time.monotonic()
        lateness = [max(0, self._deleted.get(key, now) - due) for key, due in self._due.items() if due <= end]
        return Figures(
            p99(self._latencies[RANGE]), p99(self._latencies[PUT]),
            self._failures + len(self._acknowledged - self._watched), len(self._lost),
            max(lateness, default=None), bool(self._overdue(end)))


if __name__ == "__main__":
    gc.disable()
    client: ModestClient = ModestClient(
        int(sys.argv[1]), sys.argv[2].encode(), is_timed=sys.argv[4] == "True", uses_tls=sys.argv[5] == "True")
    print(json.dumps(asdict(asyncio.run(client.run(uses_documents=sys.argv[3] == "True")))))
