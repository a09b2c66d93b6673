"""The crowd that a `Recipe` describes, with its fault."""

import asyncio
import base64
import contextlib
import itertools
import signal
import socket
import time
from collections.abc import Callable
from functools import cached_property

from compare.clusters import Cluster, Member

from . import protobuf
from .crowds import PASSWORD, PREFIX, RESULT_KEY, Crowd, login
from .links import PAUSE_SECONDS, RETRY_SECONDS, Links, Request
from .modest import TIMEOUT_SECONDS
from .patience import HANG_SECONDS
from .protobuf import AUTHENTICATE, PUT, RANGE, TXN, WATCH, encode
from .recipe import LINGERING_KINDS, LOGIN_CLIENTS, LOGIN_KINDS, Recipe
from .rpc import Connection

DATA_BYTES: int = 12_000_000
MAX_KEYS: int = 5_000
BYTES_PER_TRANSACTION: int = 1_000_000
FOLLOWED_PUTS: int = 12
FIRST_KEY: bytes = PREFIX + b"0"
# Below the election timeout.
QUORUM_PAUSE_SECONDS: float = 0.4
FAULT_SECONDS: float = 0.5
POLL_SECONDS: float = 0.05
MODEST_ADDRESS, CROWD_ADDRESS = "127.0.0.1", "127.0.0.2"


def _request(kind: str, size: int) -> Request:
    """Writes carry their bulk in a branch that never runs, so that the data stays within the quota."""
    everything: dict[str, object] = {"key": PREFIX, "range_end": protobuf.prefix_end(PREFIX)}
    if kind in ("write", "validate"):
        # Short list items make the largest tree, up to the limit on its nodes.
        value: bytes = (b"- [x]\n" * min(size // 6, 99_000)).ljust(size)
        return Request(
            TXN, protobuf.else_put(FIRST_KEY, value),
            {"failure": [{"request_put": {"key": FIRST_KEY, "value": value}}]})
    if kind == "write-and-read":
        return Request(
            TXN, encode({2: encode({1: protobuf.get(FIRST_KEY)})}) + protobuf.else_put(RESULT_KEY, b""),
            {"success": [{"request_range": {"key": FIRST_KEY}}], "failure": [{"request_put": {"key": RESULT_KEY}}]})
    if kind == "get":
        return Request(RANGE, protobuf.get(FIRST_KEY), {"key": FIRST_KEY})
    if kind == "get-long-key":
        return Request(RANGE, protobuf.get(b"k" * size), {"key": b"k" * size})
    if kind == "list":
        return Request(RANGE, protobuf.whole_prefix(PREFIX), everything)
    if kind == "create":
        # The range is empty, so no watcher remains.
        key: bytes = b"k" * size
        return Request(
            WATCH, encode({1: encode({1: key, 2: b"a"})}), {"create_request": {"key": key, "range_end": b"a"}},
            is_repeated=True)
    start: int = int(kind in ("resume", "event"))
    return Request(
        WATCH, encode({1: protobuf.whole_prefix(PREFIX) + encode({3: start, 6: 1})}),
        {"create_request": {**everything, "start_revision": start, "prev_kv": True}})


class Generated(Crowd):
    name: str = "generated"
    usual_clients: int = 1_000
    is_flood: bool = True
    is_thorough: bool = True

    def __init__(self, recipe: Recipe, is_timed: bool, cluster: Cluster) -> None:
        leader: Member = cluster.leader
        followers: list[Member] = [member for member in cluster.members if member is not leader]
        target: Member = leader if recipe.member == "leader" else followers[0]
        super().__init__(target.client_port, scale=1)
        self.needs_authentication = recipe.identity == "user"
        self.is_timed = is_timed
        self._recipe: Recipe = recipe
        self._bystander: Member = followers[1]
        self._others: list[Member] = [member for member in cluster.members if member is not target]

    async def prepare(self, admin: Connection) -> None:
        kind: str = self._recipe.kind
        value: bytes = bytes(self._recipe.size)
        keys: range = range(min(MAX_KEYS, DATA_BYTES // len(value)) if kind in ("list", "resume", "deletion") else 1)
        step: int = min(100, BYTES_PER_TRANSACTION // len(value))
        for first in keys[::step]:
            await admin.call(
                TXN, b"".join(protobuf.then_put(PREFIX + b"%d" % n, value) for n in keys[first:first + step]))
        if kind == "validate":
            await admin.call(PUT, protobuf.put(b"martlet/rules/" + PREFIX, b'yaml-schema {"type":"array"}'))

    async def connect(self) -> None:
        """Connecting is part of this crowd's load."""

    async def run(self) -> None:
        async with asyncio.TaskGroup() as group:
            group.create_task(self._fault())
            group.create_task(self._change_keys())
            for number in range(self._recipe.connections):
                group.create_task(self._act(number))

    @cached_property
    def _links(self) -> Links:
        recipe: Recipe = self._recipe
        return Links(
            recipe.protocol, recipe.tls, self.port, CROWD_ADDRESS if recipe.identity == "address" else MODEST_ADDRESS,
            self.token, _request(recipe.kind, recipe.size), PAUSE_SECONDS[recipe.reading], self._count)

    async def _act(self, number: int) -> None:
        """What one client does until the trial ends."""
        is_reset: bool = self._recipe.fault == "resets" and number % 2 == 1
        await self._links.keep(self._recipe.streams, FAULT_SECONDS if is_reset else None)

    async def _change_keys(self) -> None:
        """Makes the watchers' events. This writer is one of the crowd, so it may be refused."""
        await asyncio.sleep(FAULT_SECONDS)
        with contextlib.suppress(OSError), contextlib.closing(await self.open_as_root()) as writer:
            if self._recipe.kind == "deletion":
                await writer.call("KV/DeleteRange", protobuf.whole_prefix(PREFIX))
            elif self._recipe.kind == "follow":
                for _ in range(FOLLOWED_PUTS):
                    await writer.call(PUT, protobuf.put(FIRST_KEY, bytes(self._recipe.size)))
                    await asyncio.sleep(0.1)

    async def _fault(self) -> None:
        await asyncio.sleep(FAULT_SECONDS)
        if self._recipe.fault == "killed-follower":
            self.killed = self._bystander.name
            _signal([self._bystander], signal.SIGKILL)
        elif self._recipe.fault == "frozen-follower":
            await _freeze([self._bystander], self._recipe.seconds - 2 * FAULT_SECONDS)
        elif self._recipe.fault == "paused-quorum":
            await _freeze(self._others, QUORUM_PAUSE_SECONDS)


class Lingering(Generated):
    """Each client exchanges one large message, and stays connected."""

    # Few enough for the smallest budget, so that only what the member keeps afterwards adds up.
    EXCHANGES_AT_ONCE: int = 3
    HELD_BACK_SECONDS: float = 1

    def __init__(self, recipe: Recipe, is_timed: bool, cluster: Cluster) -> None:
        super().__init__(recipe, is_timed, cluster)
        self._turns: asyncio.Semaphore = asyncio.Semaphore(self.EXCHANGES_AT_ONCE)

    async def _act(self, number: int) -> None:
        value_bytes: int = self._recipe.size if self._recipe.kind in ("get", "event") else 0
        await self._turns.acquire()
        while True:
            with contextlib.suppress(OSError):
                async with self._links.exchange(await self._links.connect(), value_bytes) as is_served:
                    if is_served:
                        self._turns.release()
                        await asyncio.Event().wait()
            await asyncio.sleep(RETRY_SECONDS)

    async def complete(self) -> None:
        """Every idle client must be served. Paused clients use up the budget, so the member may hold the rest back."""
        may_wait: bool = self._recipe.reading == "nearly"
        while (served := self.served) < self._recipe.connections:
            seconds: float = self.HELD_BACK_SECONDS if may_wait and served else HANG_SECONDS
            if not await _until(lambda: self.served > served, seconds):
                if not (may_wait and served):
                    self.incident = "clients not served"
                return


class LoggingIn(Generated):
    """A third each of the clients has the right password, repeats an old one, and guesses a new one every time.

    Another user then logs in for the first time, so that no cache can help.
    """

    REPEAT_SECONDS: float = 5
    # Each guess costs a bcrypt, so their number measures a wait on any machine. This is half of those that are pending.
    MAX_GUESSES_AHEAD: int = LOGIN_CLIENTS // 3 // 2
    # Of the default cost, and of no password. Hashing one for each user would take longer than the trial.
    UNMATCHED_HASH: bytes = base64.b64encode(b"$2a$10$" + b"." * 53)

    _connected: int = 0
    _guesses: int = 0

    async def prepare(self, admin: Connection) -> None:
        for name in (b"crowd", b"newcomer"):
            await admin.call("Auth/UserAdd", login(name))
        if self._recipe.kind == "login-one-address":
            # The users must exist, because an unknown name costs the member no bcrypt.
            await asyncio.gather(*(
                admin.call("Auth/UserAdd", encode({1: b"user-%d" % number, 4: self.UNMATCHED_HASH}))
                for number in range(self._recipe.connections)))

    async def _log_in(self, source: str, name: bytes, password: bytes) -> bool:
        request = Request(AUTHENTICATE, login(name, password), {"name": name.decode(), "password": password.decode()})
        links: Links = Links(self._recipe.protocol, self.uses_tls, self.port, source, b"", request, 0, self._count)
        with contextlib.suppress(OSError):
            link: socket.socket = await links.connect()
            self._connected += 1
            async with links.exchange(link) as is_served:
                return is_served
        return False

    async def _act(self, number: int) -> None:
        is_right, is_guess = number % 3 == 0, number % 3 == 1
        if self._recipe.kind == "login-one-name":
            source, name = f"127.0.{1 + number // 200}.{1 + number % 200}", b"crowd"
        else:
            source, name = CROWD_ADDRESS, b"crowd" if is_right else b"user-%d" % number
        for attempt in itertools.count():
            password: bytes = PASSWORD if is_right else b"guess-%d-%d" % (number, attempt) if is_guess else b"old"
            if await self._log_in(source, name, password) and not is_right:
                self.incident = "wrong password accepted"
            self._guesses += is_guess
            await asyncio.sleep(self.REPEAT_SECONDS)

    async def complete(self) -> None:
        await _until(lambda: self._connected >= self._recipe.connections, HANG_SECONDS)
        await asyncio.sleep(FAULT_SECONDS)
        limit: int = self._guesses + self.MAX_GUESSES_AHEAD
        attempt: asyncio.Task[bool] = asyncio.create_task(self._log_in(MODEST_ADDRESS, b"newcomer", PASSWORD))
        seconds: float = TIMEOUT_SECONDS if self.is_timed else HANG_SECONDS
        await _until(lambda: attempt.done() or self._guesses > limit, seconds)
        if not (attempt.done() and attempt.result()):
            self.incident = "another user's login"
        attempt.cancel()


def make(recipe: Recipe, is_timed: bool, cluster: Cluster) -> Generated:
    if recipe.kind in LOGIN_KINDS:
        return LoggingIn(recipe, is_timed, cluster)
    return (Lingering if recipe.reading in LINGERING_KINDS else Generated)(recipe, is_timed, cluster)


async def _until(condition: Callable[[], bool], seconds: float) -> bool:
    deadline: float = time.monotonic() + seconds
    while not condition() and time.monotonic() < deadline:
        await asyncio.sleep(POLL_SECONDS)
    return condition()


def _signal(members: list[Member], number: signal.Signals) -> None:
    for member in members:
        if member.process:
            member.process.send_signal(number)


async def _freeze(members: list[Member], seconds: float) -> None:
    """On a thread, because the crowd can keep the event loop busy for longer than the pause."""
    def pause() -> None:
        _signal(members, signal.SIGSTOP)
        time.sleep(seconds)
        _signal(members, signal.SIGCONT)

    await asyncio.to_thread(pause)
