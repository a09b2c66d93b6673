"""A generated crowd's connections in each protocol. They read at a given speed, and discard what they read."""

import asyncio
import base64
import contextlib
import json
import socket
import struct
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass
from functools import cached_property

from . import rpc, tls
from .protobuf import AUTHENTICATE, PUT, RANGE, TXN, WATCH

PATHS: dict[str, bytes] = {
    PUT: b"kv/put", RANGE: b"kv/range", TXN: b"kv/txn", WATCH: b"watch", AUTHENTICATE: b"auth/authenticate"}
PAUSE_SECONDS: dict[str, float] = {"fast": 0, "slow": 0.1, "stopped": 3_600, "once": 0, "nearly": 3_600}
RETRY_SECONDS: float = 0.1
SLOW_BUFFER_BYTES: int = 32 << 10
READ_BYTES: int = 1 << 18
ETHERNET_SEGMENT_BYTES: int = 1_400
# What a client leaves of a response that it nearly reads. Without flow control, the kernel's buffers take part of it.
UNREAD_GRPC_BYTES, UNREAD_JSON_BYTES = 10_000, 250_000
LAST_CHUNK: bytes = b"\r\n0\r\n\r\n"
_BUFFER: memoryview = memoryview(bytearray(1 << 20))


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


class _CountingConnection(rpc.Connection):
    """For one call. It never opens its flow-control windows again."""

    def __init__(self, token: bytes, wanted_bytes: int, stops: bool) -> None:
        super().__init__(token, keeps_only_tails=True)
        self.has_enough: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._missing: int = wanted_bytes
        if stops:
            window: bytes = struct.pack("!HI", rpc.INITIAL_WINDOW_SETTING, wanted_bytes)
            self._frames.append(rpc.frame(rpc.SETTINGS, 0, 0, window))

    def _acknowledge(self, stream: rpc.Stream | None, size: int) -> None:
        self._missing -= size
        if self._missing <= 0 and not self.has_enough.done():
            self.has_enough.set_result(None)


@dataclass
class Links:
    """`count` hears of each response's beginning, and whether it is a success."""

    protocol: str
    uses_tls: bool
    port: int
    source: str
    token: bytes
    request: Request
    pause_seconds: float
    count: Callable[[bool], None]

    async def keep(self, streams: int, lifetime_seconds: float | None) -> None:
        """Keeps one connection busy, and replaces it when it ends."""
        while True:
            with contextlib.suppress(OSError):
                async with asyncio.timeout(lifetime_seconds):
                    with contextlib.closing(await self.connect()) as link:
                        if self.protocol == "grpc":
                            await self._grpc(link, streams)
                        else:
                            await (self._json if self.protocol == "json" else self._websocket)(link)
            await asyncio.sleep(RETRY_SECONDS)

    @contextlib.asynccontextmanager
    async def exchange(self, link: socket.socket, value_bytes: int = 0) -> AsyncIterator[bool]:
        """Sends the request once, yields whether it was served, and then closes `link`.

        It reads a response that holds `value_bytes`. A client that pauses stops shortly before the end.
        """
        stops: bool = self.pause_seconds > 0
        with contextlib.ExitStack() as stack:
            stack.callback(link.close)
            if self.protocol == "grpc":
                connection = _CountingConnection(self.token, value_bytes - stops * UNREAD_GRPC_BYTES, stops)
                await asyncio.get_running_loop().create_connection(lambda: connection, sock=link)
                stack.callback(connection.close)
                stream: rpc.Stream = connection.stream(self.request.method, lambda tail: None)
                stream.send(self._framed, is_last=self.request.method != WATCH)
                await asyncio.wait([connection.has_enough, stream.ended], return_when=asyncio.FIRST_COMPLETED)
                is_served: bool = connection.has_enough.done()
            else:
                # The kernel takes the few bytes that follow the value.
                is_served = await self._exchange_json(link, value_bytes * 4 // 3 - stops * UNREAD_JSON_BYTES)
            self.count(is_served)
            yield is_served

    async def _exchange_json(self, link: socket.socket, wanted_bytes: int) -> bool:
        if self.protocol == "websocket":
            await self._upgrade(link)
        is_served, data = await (self._post if self.protocol == "json" else self._send_frame)(link)
        while is_served and (wanted_bytes := wanted_bytes - len(data)) > 0:
            if data.endswith(LAST_CHUNK):
                return False
            data = await self._read(link, wanted_bytes + tls.RECORD_BYTES)
        return is_served

    async def connect(self) -> socket.socket:
        link: socket.socket = rpc.new_socket()
        link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if self.pause_seconds:
            # With loopback's defaults, the kernel would take megabytes off the member for each connection.
            link.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, SLOW_BUFFER_BYTES)
            link.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, ETHERNET_SEGMENT_BYTES)
        protocol: str = tls.HTTP2 if self.protocol == "grpc" else tls.HTTP1
        return await rpc.connect(link, self.port, self.source, protocol if self.uses_tls else None)

    async def _grpc(self, link: socket.socket, streams: int) -> None:
        connection: _PacedConnection = _PacedConnection(self.token, self.pause_seconds)
        await asyncio.get_running_loop().create_connection(lambda: connection, sock=link)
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

    async def _read(self, link: socket.socket, limit: int = READ_BYTES) -> bytes:
        data: bytes = await asyncio.get_running_loop().sock_recv(link, min(limit, READ_BYTES))
        if not data:
            raise ConnectionResetError
        return data

    async def _post(self, link: socket.socket) -> tuple[bool, bytes]:
        """Returns whether the response is a success, and its beginning."""
        loop: asyncio.AbstractEventLoop = asyncio.get_running_loop()
        await loop.sock_sendall(link, self._head(b"POST", b"Content-Length: %d" % len(self.request.body)))
        await loop.sock_sendall(link, self.request.body)
        data: bytes = await self._read(link)
        return data.startswith(b"HTTP/1.1 200"), data

    async def _json(self, link: socket.socket) -> None:
        while True:
            is_served, data = await self._post(link)
            head, _, data = data.partition(b"\r\n\r\n")
            self.count(is_served)
            if self.request.is_repeated or not is_served:
                return
            if b"content-length: " in head:
                missing: int = int(head.partition(b"content-length: ")[2].split()[0]) - len(data)
                while missing > 0:
                    missing -= await self._skip(link)
            else:
                while not data.endswith(LAST_CHUNK):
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

    async def _upgrade(self, link: socket.socket) -> None:
        loop: asyncio.AbstractEventLoop = asyncio.get_running_loop()
        await loop.sock_sendall(link, self._head(b"GET", (
            b"Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
            b"Sec-WebSocket-Key: " + base64.b64encode(bytes(16)))))
        await self._read(link)

    async def _send_frame(self, link: socket.socket) -> tuple[bool, bytes]:
        """As `_post`."""
        await asyncio.get_running_loop().sock_sendall(link, self._frame)
        data: bytes = await self._read(link)
        return b'{"result"' in data, data

    async def _websocket(self, link: socket.socket) -> None:
        await self._upgrade(link)
        while True:
            self.count((await self._send_frame(link))[0])
            await asyncio.sleep(self.pause_seconds)
            while not self.request.is_repeated:
                await self._skip(link)
