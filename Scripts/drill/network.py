"""TCP relays between members, which delay or hold each direction of each link.

A member advertises its relay as its peer URL. A cut holds bytes and closes instead of dropping
them, as TCP retransmission does, and delivers them when it heals.
"""

import asyncio
import random
import time
from collections import deque
from collections.abc import Callable, Iterable
from typing import cast

MAX_QUEUED_BYTES = 4 << 20
# A slow link trickles. Whole reads would arrive as bursts after seconds of silence.
PACED_BYTES = 4 << 10


class Network:
    def __init__(self, owner: Callable[[int, int], str | None], latency: Callable[[str, str], float]) -> None:
        """`owner` names the member that connected from one port to another; `latency` is one-way seconds."""
        self.owner = owner
        self.jitter_seconds: tuple[float, float] | None = None
        self.cuts: set[tuple[str, str]] = set()
        self.bytes_per_second: dict[str, float] = {}
        """Limits each connection towards these members."""
        self.ends: set[_End] = set()
        self._latency = latency
        self._listeners: dict[str, asyncio.Server] = {}

    def delay(self, source: str, target: str) -> float:
        return self._latency(source, target) + (random.uniform(*self.jitter_seconds) if self.jitter_seconds else 0)

    def cut(self, sources: Iterable[str], targets: Iterable[str]) -> None:
        """Holds what the sources send to the targets, including the bytes in flight."""
        names = list(targets)
        self.cuts |= {(source, target) for source in sources for target in names}

    def partition(self, side: list[str], other_side: list[str]) -> None:
        self.cut(side, other_side)
        self.cut(other_side, side)

    def heal(self) -> None:
        self.cuts.clear()
        self.bytes_per_second.clear()
        self.jitter_seconds = None
        for end in list(self.ends):
            end.flush()

    async def listen(self, member: str, port: int, member_port: int) -> None:
        if member not in self._listeners:
            self._listeners[member] = await asyncio.get_running_loop().create_server(
                lambda: _Accepted(self, member, member_port), "127.0.0.1", port, reuse_address=True)

    def refuse(self, member: str) -> None:
        """A dead process's port refuses connections, which Martlet takes as evidence for a failover."""
        if listener := self._listeners.pop(member, None):
            listener.close()

    def close(self) -> None:
        for member in list(self._listeners):
            self.refuse(member)
        for end in list(self.ends):
            end.abort()


class _End(asyncio.Protocol):
    """The relay's socket to one member. It queues what that member sends for the other end."""

    def __init__(self, network: Network, member: str) -> None:
        self.network = network
        self.member = member
        self.other: _End | None = None
        self.transport: asyncio.Transport | None = None
        self.is_closed = False
        self._is_writable = True
        # Due times and data; None is the end of the stream.
        self._queue: deque[tuple[float, bytes | None]] = deque()
        self._queued_bytes = 0
        self._timer: asyncio.TimerHandle | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)
        self.network.ends.add(self)
        if self.other:
            self.other.flush()

    def data_received(self, data: bytes) -> None:
        self._queued_bytes += len(data)
        if self.transport and self._queued_bytes > MAX_QUEUED_BYTES:
            self.transport.pause_reading()
        self._enqueue(data)

    def connection_lost(self, exc: Exception | None) -> None:
        self.is_closed = True
        self._enqueue(None)
        if self.other:
            self.other.flush()

    def pause_writing(self) -> None:
        self._is_writable = False

    def resume_writing(self) -> None:
        self._is_writable = True
        if self.other:
            self.other.flush()

    def abort(self) -> None:
        if self.transport:
            self.transport.abort()

    def _enqueue(self, data: bytes | None) -> None:
        delay = self.network.delay(self.member, self.other.member) if self.other else 0
        due = time.monotonic() + delay
        if data and self.other and (rate := self.network.bytes_per_second.get(self.other.member)):
            due = max(due, self._queue[-1][0] if self._queue else 0)
            for start in range(0, len(data), PACED_BYTES):
                piece = data[start:start + PACED_BYTES]
                due += len(piece) / rate
                self._queue.append((due, piece))
        else:
            self._queue.append((due, data))
        if not self._timer:
            self.flush()

    def flush(self) -> None:
        """Delivers what is due, in order."""
        if self._timer:
            self._timer.cancel()
            self._timer = None
        other = self.other
        if other is None or other.is_closed:
            self._queue.clear()
            self._queued_bytes = 0
        elif other.transport and (self.member, other.member) not in self.network.cuts:
            while self._queue and other._is_writable:
                due, data = self._queue[0]
                if due > time.monotonic():
                    self._timer = asyncio.get_running_loop().call_at(due, self.flush)
                    break
                self._queue.popleft()
                if data is None:
                    other.transport.close()
                else:
                    self._queued_bytes -= len(data)
                    if not other.transport.is_closing():
                        other.transport.write(data)
        if self.is_closed:
            if not self._queue:
                self.network.ends.discard(self)
        elif self.transport and self._queued_bytes <= MAX_QUEUED_BYTES:
            self.transport.resume_reading()


class _Accepted(_End):
    """The end of the member that dialed."""

    def __init__(self, network: Network, target: str, target_port: int) -> None:
        super().__init__(network, "")
        self._target = _End(network, target)
        self._target_port = target_port
        self._dialing: asyncio.Task[None] | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        peer, own = transport.get_extra_info("peername"), transport.get_extra_info("sockname")
        source = self.network.owner(peer[1], own[1]) if peer else None
        if source is None:
            self.abort()
            return
        self.member, self.other, self._target.other = source, self._target, self
        self.flush()

    def flush(self) -> None:
        if self.other and not self._dialing:
            if self.is_closed:
                self.other = None  # The member gave up during a cut, so its peer never sees the attempt.
            elif (self.member, self._target.member) not in self.network.cuts:
                self._dialing = asyncio.create_task(self._dial())
        super().flush()

    async def _dial(self) -> None:
        try:
            await asyncio.get_running_loop().create_connection(lambda: self._target, "127.0.0.1", self._target_port)
        except OSError as error:
            self.network.ends.add(self._target)
            self._target.connection_lost(error)
