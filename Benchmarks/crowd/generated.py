"""The crowd that a `Recipe` describes, with its fault."""

import asyncio
import contextlib
import signal
import time

from compare.clusters import Cluster, Member

from . import protobuf
from .crowds import PREFIX, RESULT_KEY, Crowd
from .links import PAUSE_SECONDS, Links, Request
from .protobuf import PUT, RANGE, TXN, WATCH, encode
from .recipe import Recipe
from .rpc import Connection

DATA_BYTES: int = 12_000_000
MAX_KEYS: int = 5_000
BYTES_PER_TRANSACTION: int = 1_000_000
FOLLOWED_PUTS: int = 12
FIRST_KEY: bytes = PREFIX + b"0"
# Below the election timeout.
QUORUM_PAUSE_SECONDS: float = 0.4
FAULT_SECONDS: float = 0.5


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
    if kind == "list":
        return Request(RANGE, protobuf.whole_prefix(PREFIX), everything)
    if kind == "create":
        # The range is empty, so no watcher remains.
        key: bytes = b"k" * size
        return Request(
            WATCH, encode({1: encode({1: key, 2: b"a"})}), {"create_request": {"key": key, "range_end": b"a"}},
            is_repeated=True)
    start: int = int(kind == "resume")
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
        recipe: Recipe = self._recipe
        links: Links = Links(
            self.port, "127.0.0.2" if recipe.identity == "address" else "127.0.0.1", self.token,
            _request(recipe.kind, recipe.size), PAUSE_SECONDS[recipe.reading], self._count)
        async with asyncio.TaskGroup() as group:
            group.create_task(self._fault())
            group.create_task(self._change_keys())
            for number in range(recipe.connections):
                is_reset: bool = recipe.fault == "resets" and number % 2 == 1
                group.create_task(links.keep(recipe.protocol, recipe.streams, FAULT_SECONDS if is_reset else None))

    async def _change_keys(self) -> None:
        """Makes the watchers' events. This writer is one of the crowd, so it may be refused."""
        await asyncio.sleep(FAULT_SECONDS)
        with contextlib.suppress(OSError), contextlib.closing(await Connection.open(self.port, self.token)) as writer:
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
