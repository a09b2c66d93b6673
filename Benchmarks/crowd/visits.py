"""Short connections on bare sockets. With asyncio's transports, they would cost more than in the member."""

import asyncio
import contextlib
import select
import socket
from collections.abc import Callable
from dataclasses import dataclass

from . import rpc

READ_BYTES = 4_096
EVENTS_PER_TURN = 256


@dataclass(slots=True)
class _Visit:
    link: socket.socket
    rounds_left: int
    has_sent: bool = False
    received: bytes = b""


class Visits:
    """Each visit connects, opens a stream, makes a unary call, and resets its connection."""

    def __init__(
        self, port: int, stream: tuple[str, bytes], call: tuple[str, bytes], ended: Callable[[bool], None]
    ) -> None:
        """`ended` hears whether each call succeeded."""
        self._address = ("127.0.0.1", port)
        self._request = rpc.PREFACE + rpc.opening(1, *stream, is_last=False) + rpc.opening(3, *call, is_last=True)
        self._ended = ended
        self._visits: dict[int, _Visit] = {}
        self._poll = select.epoll()

    async def run(self, clients: int, rounds: int) -> None:
        loop, is_ready = asyncio.get_running_loop(), asyncio.Event()
        loop.add_reader(self._poll, is_ready.set)
        try:
            for _ in range(clients):
                self._begin(rounds)
            while self._visits:
                is_ready.clear()
                await is_ready.wait()
                for descriptor, _ in self._poll.poll(0, EVENTS_PER_TURN):
                    self._advance(self._visits[descriptor])
        finally:
            loop.remove_reader(self._poll)
            self._poll.close()
            for visit in self._visits.values():
                visit.link.close()

    def _begin(self, rounds: int) -> None:
        visit = _Visit(rpc.new_socket(), rounds - 1)
        self._visits[visit.link.fileno()] = visit
        visit.link.connect_ex(self._address)
        # On loopback, the connection stands at once unless the backlog is full.
        with contextlib.suppress(OSError):
            visit.has_sent = visit.link.send(self._request) > 0
        self._poll.register(visit.link, select.EPOLLIN if visit.has_sent else select.EPOLLOUT)

    def _advance(self, visit: _Visit) -> None:
        try:
            if not visit.has_sent:
                visit.has_sent = visit.link.send(self._request) > 0
                self._poll.modify(visit.link, select.EPOLLIN)
                return
            data = visit.link.recv(READ_BYTES)
        except OSError:
            data = b""
        visit.received += data
        outcome = rpc.outcome(visit.received, 3) if data else False
        if outcome is not None:
            del self._visits[visit.link.fileno()]
            visit.link.close()
            self._ended(outcome)
            if visit.rounds_left:
                self._begin(visit.rounds_left)
