"""A gRPC client that costs little CPU, because it shares the cores with the members.

It does not decode response headers: a call has succeeded if a message arrived. It can also skip
the bulk of each message without copying it. Callers stay below 1,000 streams per connection.
"""

import asyncio
import functools
import socket
import struct
from collections import deque
from collections.abc import Callable, Sequence
from typing import cast

from . import tls

DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
END_STREAM, ACK, END_HEADERS = 1, 1, 4
INITIAL_WINDOW_SETTING, CANCEL = 4, 8
DEFAULT_WINDOW_BYTES, MAX_FRAME_BYTES = 65_535, 16_384
# Within the range to which grpc-go grows its windows.
WINDOW_BYTES = 4 << 20
TAIL_BYTES = 64
FRAME_HEADER = struct.Struct("!IBI")
MESSAGE_HEADER = struct.Struct("!BI")
# All connections of a process read into this buffer, one at a time.
_BUFFER = memoryview(bytearray(1 << 20))


class CallFailed(OSError):
    """The member responded with an error, or the connection ended."""


def frame(kind: int, flags: int, stream: int, payload: bytes | memoryview = b"") -> bytes:
    return FRAME_HEADER.pack(len(payload) << 8 | kind, flags, stream) + payload


def _window_update(stream: int, size: int) -> bytes:
    return frame(WINDOW_UPDATE, 0, stream, size.to_bytes(4))


def _literal(name: bytes, value: bytes) -> bytes:
    """An HPACK field without indexing."""
    if len(value) >= 127:
        raise ValueError(f"a header of {len(value)} bytes needs a longer length prefix")
    return b"\0%c%s%c%s" % (len(name), name, len(value), value)


@functools.cache
def _method_headers(method: str) -> bytes:
    path: str = method if method.startswith("/") else f"/etcdserverpb.{method}"
    fields = [
        (b":method", b"POST"), (b":scheme", b"http"), (b":path", path.encode()),
        (b":authority", b"127.0.0.1"), (b"content-type", b"application/grpc"), (b"te", b"trailers"),
    ]
    return b"".join(_literal(name, value) for name, value in fields)


@functools.lru_cache(1_000)
def header_block(method: str, token: bytes) -> bytes:
    return _method_headers(method) + (_literal(b"token", token) if token else b"")


def framed(message: bytes) -> bytes:
    return MESSAGE_HEADER.pack(0, len(message)) + message


PREFACE = (
    b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
    + frame(SETTINGS, 0, 0, struct.pack("!HI", INITIAL_WINDOW_SETTING, WINDOW_BYTES))
    + _window_update(0, WINDOW_BYTES - DEFAULT_WINDOW_BYTES))


def new_socket() -> socket.socket:
    link = socket.socket(socket.AF_INET, socket.SOCK_STREAM | socket.SOCK_NONBLOCK, socket.IPPROTO_TCP)
    # Closing resets, so that TIME_WAIT cannot use up the ephemeral ports.
    link.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    return link


async def connect(link: socket.socket, port: int, source: str, tls_protocol: str | None) -> socket.socket:
    """Takes over a new socket, and returns the one to use."""
    try:
        if source:
            link.bind((source, 0))
        if tls_protocol:
            link = tls.wrap(link, tls_protocol)
        await asyncio.get_running_loop().sock_connect(link, ("127.0.0.1", port))
        if tls_protocol:
            await tls.handshake(link)
    except BaseException:
        link.close()
        raise
    return link


def opening(number: int, method: str, request: bytes, is_last: bool, token: bytes = b"") -> bytes:
    """The frames that start a stream with one small message."""
    headers, size = header_block(method, token), MESSAGE_HEADER.size + len(request)
    return b"".join((
        FRAME_HEADER.pack(len(headers) << 8 | HEADERS, END_HEADERS, number), headers,
        FRAME_HEADER.pack(size << 8 | DATA, END_STREAM if is_last else 0, number), framed(request)))


def outcome(received: bytes, number: int) -> bool | None:
    """Whether a call succeeded, from all that its connection has received; None while it is open."""
    position = 0
    while position + FRAME_HEADER.size <= len(received):
        size_and_kind, flags, stream = FRAME_HEADER.unpack_from(received, position)
        kind = size_and_kind & 0xFF
        if stream == number and (kind in (DATA, RST_STREAM) or kind == HEADERS and flags & END_STREAM):
            return bool(kind == DATA)
        position += FRAME_HEADER.size + (size_and_kind >> 8)
    return None


class Stream:
    """One call. `ended` completes when the member ends it or the connection is lost."""

    def __init__(self, connection: "Connection", number: int, receive: Callable[[bytes], object]) -> None:
        self.number = number
        self.ended: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self.send_window = connection.initial_window
        self.unacknowledged = 0
        self.output: deque[memoryview] = deque()
        self.is_last_queued = False
        self.drained = asyncio.Event()
        self._connection = connection
        self._receive = receive
        self._header = b""
        self._missing = 0
        self._message = bytearray()

    def send(self, messages: bytes, is_last: bool = False) -> None:
        """Takes the result of `framed`, or several of them joined."""
        if not self.ended.done():
            self.output.append(memoryview(messages))
            self.is_last_queued = is_last
            self.drained.clear()
            self._connection.flush(self)

    def take(self, data: memoryview) -> None:
        while data:
            if len(self._header) < MESSAGE_HEADER.size:
                wanted = MESSAGE_HEADER.size - len(self._header)
                self._header, data = self._header + data[:wanted], data[wanted:]
                if len(self._header) < MESSAGE_HEADER.size:
                    return
                self._missing = MESSAGE_HEADER.unpack(self._header)[1]
            piece, data = data[:self._missing], data[self._missing:]
            self._missing -= len(piece)
            if not self._connection.keeps_only_tails:
                self._message += piece
            elif self._missing < TAIL_BYTES:
                self._message += piece[-TAIL_BYTES:]
            if self._missing == 0:
                message, self._header, self._message = bytes(self._message), b"", bytearray()
                self._receive(message)


class Connection(asyncio.BufferedProtocol):
    """With `keeps_only_tails`, receivers get little more than the last `TAIL_BYTES` of a message."""

    def __init__(self, token: bytes, keeps_only_tails: bool) -> None:
        self.token = token
        self.keeps_only_tails = keeps_only_tails
        self.initial_window = DEFAULT_WINDOW_BYTES
        self.is_closed = False
        self._send_window = DEFAULT_WINDOW_BYTES
        self._unacknowledged = 0
        self._streams: dict[int, Stream] = {}
        self._blocked: dict[int, Stream] = {}
        self._next_number = 1
        # What each open call of a burst has received, and what the ended ones did.
        self._burst_calls: dict[int, bytes] = {}
        self._burst_bodies: list[bytes] = []
        self._has_input: asyncio.Event = asyncio.Event()
        self._partial_frame = b""
        self._frames: list[bytes] = []

    @staticmethod
    async def open(
        port: int, token: bytes = b"", keeps_only_tails: bool = False, source: str = "", uses_tls: bool = False
    ) -> "Connection":
        link: socket.socket = await connect(new_socket(), port, source, tls.HTTP2 if uses_tls else None)
        loop: asyncio.AbstractEventLoop = asyncio.get_running_loop()
        return (await loop.create_connection(lambda: Connection(token, keeps_only_tails), sock=link))[1]

    def close(self) -> None:
        self.is_closed = True
        self._transport.abort()

    def stream(self, method: str, receive: Callable[[bytes], object]) -> Stream:
        """The headers go out with the first message."""
        if self.is_closed:
            raise CallFailed(f"{method}: the connection is closed")
        stream = self._streams[self._next_number] = Stream(self, self._next_number, receive)
        self._next_number += 2
        self._frames.append(frame(HEADERS, END_HEADERS, stream.number, header_block(method, self.token)))
        return stream

    async def call(self, method: str, request: bytes) -> bytes:
        responses: list[bytes] = []
        stream = self.stream(method, responses.append)
        stream.send(framed(request), is_last=True)
        try:
            await stream.ended
        finally:
            self.cancel(stream)
        if not responses:
            raise CallFailed(f"{method} failed")
        return responses[0]

    def cancel(self, stream: Stream) -> None:
        if stream.number in self._streams:
            self._end(stream)
            self._frames.append(frame(RST_STREAM, 0, stream.number, CANCEL.to_bytes(4)))
            self.flush()

    async def burst(self, method: str, requests: Sequence[bytes], tokens: Sequence[bytes] = ()) -> list[bytes]:
        """Makes unary calls in one write, flow control permitting, and returns the responses of those that succeed.

        A `Stream` for each would cost more than the call costs the member. Each request must fit into a frame, and
        each response into `WINDOW_BYTES`. A connection has one burst at a time.
        """
        self._burst_bodies = []
        for index, request in enumerate(requests):
            size: int = MESSAGE_HEADER.size + len(request)
            while self._send_window < size:
                await self._exchange()
            self._send_window -= size
            token: bytes = tokens[index] if tokens else self.token
            self._frames.append(opening(self._next_number, method, request, True, token))
            self._burst_calls[self._next_number] = b""
            self._next_number += 2
        while self._burst_calls:
            await self._exchange()
        return [body[MESSAGE_HEADER.size:] for body in self._burst_bodies if body]

    async def _exchange(self) -> None:
        """Sends what is queued, and waits for any input."""
        if self.is_closed:
            raise CallFailed("the connection is closed")
        self.flush()
        self._has_input.clear()
        await self._has_input.wait()

    def flush(self, ready: Stream | None = None) -> None:
        """Sends what flow control allows, oldest stream first."""
        if ready:
            self._blocked[ready.number] = ready
        for stream in list(self._blocked.values()):
            while stream.output and (room := min(MAX_FRAME_BYTES, stream.send_window, self._send_window)) > 0:
                data = stream.output.popleft()
                if len(data) > room:
                    stream.output.appendleft(data[room:])
                    data = data[:room]
                stream.send_window -= len(data)
                self._send_window -= len(data)
                flags = END_STREAM if stream.is_last_queued and not stream.output else 0
                self._frames.append(frame(DATA, flags, stream.number, data))
            if not stream.output:
                del self._blocked[stream.number]
                stream.drained.set()
        if self._frames and not self._transport.is_closing():
            self._transport.write(b"".join(self._frames))
        self._frames.clear()

    def _end(self, stream: Stream) -> None:
        del self._streams[stream.number]
        self._blocked.pop(stream.number, None)
        stream.drained.set()
        if not stream.ended.done():
            stream.ended.set_result(None)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._transport.write(PREFACE)

    def connection_lost(self, error: Exception | None) -> None:
        self.is_closed = True
        self._has_input.set()
        for stream in list(self._streams.values()):
            self._end(stream)

    def get_buffer(self, size_hint: int) -> memoryview:
        _BUFFER[:len(self._partial_frame)] = self._partial_frame
        return _BUFFER[len(self._partial_frame):]

    def buffer_updated(self, count: int) -> None:
        position, end = 0, len(self._partial_frame) + count
        while position + FRAME_HEADER.size <= end:
            size_and_kind, flags, number = FRAME_HEADER.unpack_from(_BUFFER, position)
            start = position + FRAME_HEADER.size
            if start + (size_and_kind >> 8) > end:
                break
            position = start + (size_and_kind >> 8)
            self._handle(size_and_kind & 0xFF, flags, number, _BUFFER[start:position])
        self._partial_frame = bytes(_BUFFER[position:end])
        self._has_input.set()
        self.flush()

    def _handle(self, kind: int, flags: int, number: int, payload: memoryview) -> None:
        if number in self._burst_calls:
            if kind == DATA:
                self._acknowledge(None, len(payload))
                self._burst_calls[number] += payload
            elif kind == RST_STREAM or kind == HEADERS and flags & END_STREAM:
                self._burst_bodies.append(self._burst_calls.pop(number))
            return
        stream = self._streams.get(number)
        if kind == DATA:
            self._acknowledge(stream, len(payload))
            if stream:
                stream.take(payload)
        elif kind == WINDOW_UPDATE:
            if stream:
                stream.send_window += int.from_bytes(payload)
            elif number == 0:
                self._send_window += int.from_bytes(payload)
        elif kind == SETTINGS and not flags & ACK:
            window = dict(struct.iter_unpack("!HI", payload)).get(INITIAL_WINDOW_SETTING, self.initial_window)
            for other in self._streams.values():
                other.send_window += window - self.initial_window
            self.initial_window = window
            self._frames.append(frame(SETTINGS, ACK, 0))
        elif kind == PING and not flags & ACK:
            self._frames.append(frame(PING, ACK, 0, payload))
        if stream and (kind == RST_STREAM or kind in (DATA, HEADERS) and flags & END_STREAM):
            self._end(stream)

    def _acknowledge(self, stream: Stream | None, size: int) -> None:
        self._unacknowledged += size
        if self._unacknowledged >= WINDOW_BYTES // 4:
            self._frames.append(_window_update(0, self._unacknowledged))
            self._unacknowledged = 0
        if stream:
            stream.unacknowledged += size
            if stream.unacknowledged >= WINDOW_BYTES // 4:
                self._frames.append(_window_update(stream.number, stream.unacknowledged))
                stream.unacknowledged = 0
