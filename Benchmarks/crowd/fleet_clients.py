"""The fleet's clients, as a process of its own. It uses epoll directly, to leave the cores to the members.

They behave as etcd's Go client does. A lease is due a third of its TTL after its last response, and
is then renewed twice a second. A client gives up after a TTL without a response. When a stream ends,
the client waits for its next tick, logs in at the other member with the fewest clients, and resumes its
watch. With TLS, each connection has a full handshake.

The argument is a `Plan` as JSON. The process prints a line once all clients have registered. Each
line of input sets how many times every renewal is sent, and is answered with a `Progress`.
"""

import contextlib
import gc
import heapq
import itertools
import json
import random
import select
import socket
import struct
import sys
import time
from collections.abc import Iterator
from dataclasses import asdict, dataclass, field

from . import protobuf, rpc, tls
from .crowds import login
from .protobuf import AUTHENTICATE, TXN, WATCH, Message, encode

PREFIX: bytes = b"fleet/"
CONFIGURATION: bytes = PREFIX + b"configuration"
INSTANCES: bytes = PREFIX + b"instances/"
# The configuration's value is this, and the number of the change in eight digits.
CHANGE: bytes = b"change:"
TTL_SECONDS: int = 10
TICK_SECONDS: float = 0.5
WHEEL_SLOTS: int = 500
RENEWAL_SECONDS: float = 3.5
FIRST_LEASE: int = 1 << 56
REGISTERING_LEASES: int = 2_000
# Real clients finish their handshakes in parallel. Here each takes a millisecond of one process, so they take turns
# with the other work, earliest lease expiry first. The members still get all the hellos at once.
HANDSHAKES_PER_TURN: int = 20


@dataclass
class Plan:
    ports: list[int]
    clients: int
    leases: int
    users: list[str]
    """Empty without authentication."""
    ttl_seconds: int
    """Leases are renewed as often as with `TTL_SECONDS`, so that the load is the same."""
    uses_tls: bool


@dataclass
class Progress:
    changes: dict[str, list[float]] = field(default_factory=dict)
    """For each change: how many clients have it, and when the last of them got it."""
    reconnections: int = 0
    renewed_at: float = 0
    """Every client has had a renewal acknowledged since then."""
    delay_seconds: float = 0
    """The longest time by which this process was late for a tick or a handshake, since all clients registered."""


class Client:
    def __init__(self, fleet: "Clients", number: int) -> None:
        self._fleet: Clients = fleet
        self._number: int = number
        self._leases: range = range(FIRST_LEASE + number * fleet.plan.leases, 1 << 62)[:fleet.plan.leases]
        self._renewals: bytes = b"".join(rpc.framed(encode({1: lease})) for lease in self._leases)
        self._renewed: bytes = encode({2: self._leases[-1], 3: fleet.plan.ttl_seconds})
        self._member: int = number % len(fleet.plan.ports)
        fleet.loads[self._member] += 1
        self._awaits_turn: bool = False
        self._link: socket.socket | None = None
        self._last_watched: bytes = b""
        self._change: bytes = b""
        self.renewed_at: float | None = None
        self._due: float = 0

    def _connect(self) -> None:
        self._link = rpc.new_socket()
        self._link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if self._fleet.plan.uses_tls:
            self._link = tls.wrap(self._link, tls.HTTP2)
        self._link.connect_ex(("127.0.0.1", self._fleet.plan.ports[self._member]))
        self._fleet.poller.register(self._link, select.EPOLLIN)
        self._fleet.by_descriptor[self._link.fileno()] = self
        self._input, self._output, self._token, self._response = b"", rpc.PREFACE, b"", b""
        self._has_settings: bool = False
        self._needs_turn: bool = self._fleet.plan.uses_tls
        self._stream = self._watch = self._keep_alive = -1
        self._window = self._stream_window = rpc.DEFAULT_WINDOW_BYTES
        self._open_calls: int = 0
        self._steps: Iterator[None] = self._begin()
        next(self._steps, None)

    def _start(self, method: str, request: bytes, is_last: bool = True) -> int:
        self._stream += 2
        self._open_calls += is_last
        self._response = b""
        self._window -= len(request) + rpc.MESSAGE_HEADER.size
        self._output += rpc.opening(self._stream, method, request, is_last, self._token)
        return self._stream

    def _begin(self) -> Iterator[None]:
        """Continues whenever its calls have ended."""
        if users := self._fleet.plan.users:
            self._start(AUTHENTICATE, login(users[self._number % len(users)].encode()))
            yield
            self._token = Message(self._response[rpc.MESSAGE_HEADER.size:]).string(2)
            if not self._token:
                raise rpc.CallFailed
        if self.renewed_at is None:
            for lease in self._leases:
                self._start("Lease/LeaseGrant", encode({1: self._fleet.plan.ttl_seconds, 2: lease}))
            yield
            self._start(TXN, b"".join(
                protobuf.then_put(INSTANCES + b"%x" % lease, b"10.0.0.1:8080", lease) for lease in self._leases))
            yield
            if not self._response:
                raise rpc.CallFailed
            self.renewed_at = time.monotonic()
            # Real clients have started at different times.
            self._due = self.renewed_at + random.uniform(0, RENEWAL_SECONDS)
            self._fleet.registered()
        seen: int = Message(self._last_watched[5:5 + int.from_bytes(self._last_watched[1:5])]).revision
        self._watch = self._start(WATCH, encode({1: encode({1: CONFIGURATION, 3: seen and seen + 1})}), False)
        self._keep_alive = self._stream = self._stream + 2
        headers: bytes = rpc.header_block("Lease/LeaseKeepAlive", self._token)
        self._output += rpc.frame(rpc.HEADERS, rpc.END_HEADERS, self._stream, headers)

    def tick(self, now: float) -> None:
        if self._awaits_turn:
            return
        try:
            if not self._link:
                self._connect()
            if self._keep_alive > 0 and self._due <= now < (self.renewed_at or 0) + self._fleet.plan.ttl_seconds:
                room: int = min(self._window, self._stream_window, rpc.MAX_FRAME_BYTES) // len(self._renewals)
                if data := self._renewals * min(room, self._fleet.repetitions):
                    self._window -= len(data)
                    self._stream_window -= len(data)
                    self._output += rpc.frame(rpc.DATA, 0, self._keep_alive, data)
            if self._output:
                self._send()
        except OSError:
            self._drop()

    def _send(self) -> None:
        assert self._link
        with contextlib.suppress(BlockingIOError):
            self._output = self._output[self._link.send(self._output):]

    def _drop(self) -> None:
        if self._link:
            self._link.close()
        self._link = None
        loads: list[int] = self._fleet.loads
        loads[self._member] -= 1
        self._member = min((other for other in range(len(loads)) if other != self._member), key=loads.__getitem__)
        loads[self._member] += 1
        self._fleet.progress.reconnections += 1

    def finish_handshake(self) -> None:
        assert self._link
        self._awaits_turn = False
        self._fleet.poller.register(self._link, select.EPOLLIN)
        self.read()

    def read(self) -> None:
        assert self._link
        if self._needs_turn:
            self._needs_turn, self._awaits_turn = False, True
            self._fleet.poller.unregister(self._link)
            heapq.heappush(self._fleet.handshakes, (self.renewed_at or 0, time.monotonic(), self._number))
            return
        try:
            # A TLS handshake makes the socket readable without any data.
            with contextlib.suppress(BlockingIOError):
                self._receive(self._link.recv(32_768))
            if self._output:
                self._send()
        except OSError:
            self._drop()

    def _receive(self, data: bytes) -> None:
        if not data:
            raise ConnectionResetError
        data, position = self._input + data, 0
        while (start := position + rpc.FRAME_HEADER.size) <= len(data):
            size_and_kind, flags, stream = rpc.FRAME_HEADER.unpack_from(data, position)
            if start + (size_and_kind >> 8) > len(data):
                break
            position = start + (size_and_kind >> 8)
            if stream != self._keep_alive or size_and_kind & 0xFF != rpc.DATA:
                self._handle(size_and_kind & 0xFF, flags, stream, data[start:position])
        self._input = data[position:]
        if self._keep_alive > 0 and self._renewed in data:
            self.renewed_at = time.monotonic()
            self._due = self.renewed_at + TTL_SECONDS / 3

    def _handle(self, kind: int, flags: int, stream: int, payload: bytes) -> None:
        if kind == rpc.DATA and stream == self._watch:
            self._last_watched = payload
            for part in payload.split(CHANGE)[1:]:
                if part[:8] > self._change:
                    self._change = part[:8]
                    arrivals: list[float] = self._fleet.progress.changes.setdefault(self._change.decode(), [0, 0])
                    arrivals[:] = arrivals[0] + 1, time.monotonic()
        elif kind == rpc.DATA:
            self._response += payload
        elif kind == rpc.WINDOW_UPDATE:
            self._window += int.from_bytes(payload) * (stream == 0)
            self._stream_window += int.from_bytes(payload) * (stream == self._keep_alive)
        elif kind in (rpc.SETTINGS, rpc.PING) and not flags & rpc.ACK:
            self._output += rpc.frame(kind, rpc.ACK, 0, payload if kind == rpc.PING else b"")
            if kind == rpc.SETTINGS and not self._has_settings:
                self._has_settings = True
                window: int | None = dict(struct.iter_unpack("!HI", payload)).get(rpc.INITIAL_WINDOW_SETTING)
                self._stream_window += window - rpc.DEFAULT_WINDOW_BYTES if window else 0
        elif kind in (rpc.GOAWAY, rpc.RST_STREAM) or kind == rpc.HEADERS and flags & rpc.END_STREAM:
            if kind == rpc.GOAWAY or stream in (self._watch, self._keep_alive):
                raise rpc.CallFailed
            self._open_calls -= 1
            if not self._open_calls:
                next(self._steps, None)


class Clients:
    def __init__(self, plan: Plan) -> None:
        self.plan: Plan = plan
        self.poller: select.epoll = select.epoll()
        self.by_descriptor: dict[int, Client] = {}
        self.progress: Progress = Progress()
        self.repetitions: int = 1
        self.loads: list[int] = [0] * len(plan.ports)
        self.handshakes: list[tuple[float, float, int]] = []
        """A heap of each waiting client's last renewal, the start of its wait, and its number."""
        self._clients: list[Client] = [Client(self, number) for number in range(plan.clients)]
        self._unstarted: list[Client] = list(self._clients)
        self._unregistered: int = plan.clients
        self._free_starts: int = REGISTERING_LEASES // plan.leases
        self._wheel: list[list[Client]] = [[] for _ in range(WHEEL_SLOTS)]

    def registered(self) -> None:
        self._unregistered -= 1
        self._free_starts += 1
        if not self._unregistered:
            print("registered", flush=True)

    def _note_delay(self, due: float) -> None:
        if not self._unregistered:
            self.progress.delay_seconds = max(self.progress.delay_seconds, time.monotonic() - due)

    def run(self) -> None:
        self.poller.register(sys.stdin, select.EPOLLIN)
        due: float = time.monotonic()
        slots: Iterator[list[Client]] = itertools.cycle(self._wheel)
        while True:
            time.sleep(max(0, due - time.monotonic()))
            for descriptor, _ in self.poller.poll(0, self.plan.clients + 1):
                if descriptor:
                    self.by_descriptor[descriptor].read()
                elif line := sys.stdin.readline():
                    self.repetitions = int(line)
                    self.progress.renewed_at = min(client.renewed_at or 0 for client in self._clients)
                    print(json.dumps(asdict(self.progress)), flush=True)
                else:
                    return
            for _ in range(min(HANDSHAKES_PER_TURN, len(self.handshakes))):
                _, since, number = heapq.heappop(self.handshakes)
                self._note_delay(since)
                self._clients[number].finish_handshake()
            now: float = time.monotonic()
            while self._free_starts and self._unstarted:
                self._free_starts -= 1
                self._unstarted[-1].tick(now)
                random.choice(self._wheel).append(self._unstarted.pop())
            self._note_delay(due)
            due = max(due, now - TICK_SECONDS)
            while due < now:
                due += TICK_SECONDS / WHEEL_SLOTS
                for client in next(slots):
                    client.tick(now)


if __name__ == "__main__":
    gc.disable()
    random.seed(1)
    Clients(Plan(**json.loads(sys.argv[1]))).run()
