"""Relays between clients and members: one with a fixed target, a balancer, and one that counts calls."""

import asyncio
import contextlib
import itertools
from collections.abc import Iterator

from .limits import LIMITS
from .system import reserve_port

PROBE_INTERVAL_SECONDS: float = 0.25
HTTP2_PREFACE_BYTES, FRAME_HEADER_BYTES, HEADERS_FRAME = 24, 9, 1


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with contextlib.suppress(OSError), contextlib.closing(writer):
        while data := await reader.read(1 << 16):
            writer.write(data)


class Forwarder:
    """Its port refuses connections until `open`."""

    def __init__(self, resources: contextlib.ExitStack, target: int) -> None:
        self.port: int = reserve_port(resources)
        self.connections: int = 0
        self.sources: set[int] = set()
        """The client's port of each open connection."""
        self._resources: contextlib.ExitStack = resources
        self._target: int = target

    async def open(self) -> None:
        self._resources.callback((await asyncio.start_server(self._serve, "127.0.0.1", self.port)).close)

    async def _choose(self) -> int:
        return self._target

    async def _send(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await _copy(reader, writer)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError, asyncio.CancelledError), contextlib.closing(writer):
            source, target = writer.get_extra_info("peername")[1], await self._choose()
            member_reader, member_writer = await asyncio.open_connection("127.0.0.1", target)
            self.connections += 1
            self.sources.add(source)
            await asyncio.gather(self._send(reader, member_writer), _copy(member_reader, writer))
            self.sources.discard(source)


class CallCounter(Forwarder):
    """Counts the gRPC calls that its clients start."""

    calls: int = 0

    async def _send(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError, EOFError), contextlib.closing(writer):
            writer.write(await reader.readexactly(HTTP2_PREFACE_BYTES))
            while True:
                header: bytes = await reader.readexactly(FRAME_HEADER_BYTES)
                self.calls += header[3] == HEADERS_FRAME
                writer.write(header + await reader.readexactly(int.from_bytes(header[:3])))


class Balancer(Forwarder):
    """Like a Kubernetes Service, it gives new connections to ready members, and leaves open connections alone.

    Until `balance`, every connection goes to the first member.
    """

    probe_interval_seconds: float = PROBE_INTERVAL_SECONDS

    def __init__(self, resources: contextlib.ExitStack, members: list[int], probe_path: str) -> None:
        super().__init__(resources, members[0])
        self.ready: set[int] = {members[0]}
        self._members: list[int] = members
        self._turns: Iterator[int] = itertools.cycle(members)
        self._request: bytes = f"GET {probe_path} HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n".encode()

    def balance(self) -> None:
        for port in self._members:
            self._resources.callback(asyncio.create_task(self._follow(port)).cancel)

    async def _choose(self) -> int:
        while not self.ready:
            if not LIMITS.is_patient:
                raise ConnectionRefusedError
            # On a slow machine, healthy members can miss a probe.
            await asyncio.sleep(PROBE_INTERVAL_SECONDS)
        return next(port for port in self._turns if port in self.ready)

    async def _is_ready(self, port: int) -> bool:
        with contextlib.suppress(OSError):
            async with asyncio.timeout(LIMITS.probe_seconds):
                reader, writer = await asyncio.open_connection("127.0.0.1", port)
                with contextlib.closing(writer):
                    writer.write(self._request)
                    return (await reader.read()).startswith(b"HTTP/1.1 200")
        return False

    async def _follow(self, port: int) -> None:
        while True:
            (self.ready.add if await self._is_ready(port) else self.ready.discard)(port)
            await asyncio.sleep(self.probe_interval_seconds)
