"""A generated crowd's connections in each protocol. They read at a given speed, and discard what they read."""

import asyncio
import base64
import contextlib
import json
import socket
from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property

from . import rpc
from .protobuf import PUT, RANGE, TXN, WATCH

PATHS: dict[str, bytes] = {PUT: b"kv/put", RANGE: b"kv/range", TXN: b"kv/txn", WATCH: b"watch"}
PAUSE_SECONDS: dict[str, float] = {"fast": 0, "slow": 0.1, "stopped": 3_600}
RETRY_SECONDS: float = 0.1
SLOW_BUFFER_BYTES: int = 32 << 10
ETHERNET_SEGMENT_BYTES: int = 1_400
_BUFFER: bytearray = bytearray(1 << 20)


@dataclass
class Request:
    method: str
    message: bytes
    fields: dict[str, object]
    """The same message for the gateway."""
    is_repeated: bool = False
    """Whether a watch stream sends it again and again."""

    @cached_property
    def body(self) -> bytes:
        return json.dumps(self.fields, default=lambda data: base64.b64encode(data).decode()).encode()


class _PacedConnection(rpc.Connection):
    def __init__(self, token: bytes, pause_seconds: float) -> None:
        super().__init__(token, keeps_only_tails=True)
        self._pause_seconds: float = pause_seconds

    def buffer_updated(self, count: int) -> None:
        super().buffer_updated(count)
        if self._pause_seconds:
            self._transport.pause_reading()
            asyncio.get_running_loop().call_later(self._pause_seconds, self._transport.resume_reading)


@dataclass
class Links:
    """`count` hears of each response's beginning, and whether it is a success."""

    port: int
    source: str
    token: bytes
    request: Request
    pause_seconds: float
    count: Callable[[bool], None]

    async def keep(self, protocol: str, streams: int, lifetime_seconds: float | None) -> None:
        """Keeps one connection busy, and replaces it when it ends."""
        while True:
            with contextlib.suppress(OSError), self._socket() as link:
                async with asyncio.timeout(lifetime_seconds):
                    await asyncio.get_running_loop().sock_connect(link, ("127.0.0.1", self.port))
                    if protocol == "grpc":
                        await self._grpc(link, streams)
                    else:
                        await (self._json if protocol == "json" else self._websocket)(link)
            await asyncio.sleep(RETRY_SECONDS)

    def _socket(self) -> socket.socket:
        link: socket.socket = rpc.new_socket()
        link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if self.pause_seconds:
            # With loopback's defaults, the kernel would take megabytes off the member for each connection.
            link.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, SLOW_BUFFER_BYTES)
            link.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, ETHERNET_SEGMENT_BYTES)
        link.bind((self.source, 0))
        return link

    async def _grpc(self, link: socket.socket, streams: int) -> None:
        connection: _PacedConnection = _PacedConnection(self.token, self.pause_seconds)
        # The transport closes its own copy of the socket.
        await asyncio.get_running_loop().create_connection(lambda: connection, sock=link.dup())
        with contextlib.closing(connection):
            await asyncio.gather(*(self._calls(connection) for _ in range(streams)))

    @cached_property
    def _framed(self) -> bytes:
        return rpc.framed(self.request.message)

    async def _calls(self, connection: rpc.Connection) -> None:
        is_served: bool

        def receive(tail: bytes) -> None:
            nonlocal is_served
            is_served = True
            self.count(True)
            if self.request.is_repeated:
                stream.send(self._framed)

        while not connection.is_closed:
            is_served = False
            stream: rpc.Stream = connection.stream(self.request.method, receive)
            stream.send(self._framed, is_last=self.request.method != WATCH)
            await stream.ended
            if not is_served or self.request.method == WATCH:
                self.count(False)
                await asyncio.sleep(RETRY_SECONDS)

    def _head(self, verb: bytes, fields: bytes) -> bytes:
        token: bytes = b"Authorization: %s\r\n" % self.token if self.token else b""
        return b"%s /v3/%s HTTP/1.1\r\nHost: crowd\r\n%s%s\r\n\r\n" % (verb, PATHS[self.request.method], token, fields)

    async def _skip(self, link: socket.socket) -> int:
        await asyncio.sleep(self.pause_seconds)
        count: int = await asyncio.get_running_loop().sock_recv_into(link, _BUFFER)
        if not count:
            raise ConnectionResetError
        return count

    async def _read(self, link: socket.socket) -> bytes:
        data: bytes = await asyncio.get_running_loop().sock_recv(link, 1 << 18)
        if not data:
            raise ConnectionResetError
        return data

    async def _json(self, link: socket.socket) -> None:
        loop: asyncio.AbstractEventLoop = asyncio.get_running_loop()
        while True:
            await loop.sock_sendall(link, self._head(b"POST", b"Content-Length: %d" % len(self.request.body)))
            await loop.sock_sendall(link, self.request.body)
            head, _, data = (await self._read(link)).partition(b"\r\n\r\n")
            is_served: bool = head.startswith(b"HTTP/1.1 200")
            self.count(is_served)
            if self.request.is_repeated or not is_served:
                return
            if b"content-length: " in head:
                missing: int = int(head.partition(b"content-length: ")[2].split()[0]) - len(data)
                while missing > 0:
                    missing -= await self._skip(link)
            else:
                while not data.endswith(b"\r\n0\r\n\r\n"):
                    await asyncio.sleep(self.pause_seconds)
                    data = data[-7:] + await self._read(link)
            await asyncio.sleep(self.pause_seconds)

    @cached_property
    def _frame(self) -> bytes:
        """A text frame whose mask is zero."""
        size: int = len(self.request.body)
        length: bytes = (bytes([0x80 | size]) if size < 126
                         else b"\xfe" + size.to_bytes(2) if size < 1 << 16 else b"\xff" + size.to_bytes(8))
        return b"\x81" + length + bytes(4) + self.request.body

    async def _websocket(self, link: socket.socket) -> None:
        loop: asyncio.AbstractEventLoop = asyncio.get_running_loop()
        await loop.sock_sendall(link, self._head(b"GET", (
            b"Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
            b"Sec-WebSocket-Key: " + base64.b64encode(bytes(16)))))
        await self._read(link)
        while True:
            await loop.sock_sendall(link, self._frame)
            self.count(b'{"result"' in await self._read(link))
            await asyncio.sleep(self.pause_seconds)
            while not self.request.is_repeated:
                await self._skip(link)
