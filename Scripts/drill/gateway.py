"""A client for one member's JSON gateway. It never retries, so every outcome is the server's."""

import asyncio
import base64
import json
import ssl
from collections.abc import AsyncGenerator
from typing import Any, NamedTuple

from .limits import LIMITS

Json = dict[str, Any]
Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]
Headers = dict[bytes, bytes]

MAX_IDLE_CONNECTIONS = 8
TRANSPORT_ERRORS = (OSError, EOFError, ValueError, asyncio.TimeoutError)


class RequestFailed(Exception):
    """An error or no response. A write may still take effect."""


class Response(NamedTuple):
    status: int
    headers: Headers
    body: bytes


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def decode(text: str) -> str:
    return base64.b64decode(text).decode(errors="replace")


def prefix_range(prefix: str) -> Json:
    return {"key": encode(prefix), "range_end": encode(prefix[:-1] + chr(ord(prefix[-1]) + 1))}


def revision_of(response: Json) -> int:
    return int(response.get("header", {}).get("revision", 0))


def _message(text: bytes) -> Json:
    message: Json = json.loads(text)
    if "error" in message or "code" in message:
        raise RequestFailed(str(message.get("message") or message.get("error")))
    result: Json = message.get("result", message)
    return result


async def _head(connection: Connection, target: str, body: bytes, token: str) -> tuple[int, Headers]:
    """Sends a request, and returns the response's status and its headers in lower case."""
    reader, writer = connection
    fields = f"Host: 127.0.0.1\r\nContent-Length: {len(body)}\r\n" + (f"Authorization: {token}\r\n" if token else "")
    writer.write(f"{target} HTTP/1.1\r\n{fields}\r\n".encode() + body)
    lines = (await reader.readuntil(b"\r\n\r\n")).lower().split(b"\r\n")
    headers = {name: value.strip() for name, _, value in (line.partition(b":") for line in lines[1:])}
    return int(lines[0][9:12]), headers


async def _body(connection: Connection, headers: Headers) -> AsyncGenerator[bytes, None]:
    reader, writer = connection
    if headers.get(b"transfer-encoding") == b"chunked":
        while size := int(await reader.readuntil(b"\r\n"), 16):
            yield (await reader.readexactly(size + 2))[:-2]
        while await reader.readuntil(b"\r\n") != b"\r\n":
            pass  # Trailers.
    else:
        yield await reader.readexactly(int(headers.get(b"content-length", b"0")))
    if headers.get(b"connection") == b"close":
        writer.close()


class Gateway:
    def __init__(self, port: int) -> None:
        self.port = port
        self.tls: ssl.SSLContext | None = None
        self.token = ""
        self._idle: list[Connection] = []

    def close(self) -> None:
        while self._idle:
            self._idle.pop()[1].close()

    async def call(self, path: str, request: Json, timeout: float | None = None) -> Json:
        response = await self.request(f"POST /v3/{path}", json.dumps(request).encode(), timeout)
        try:
            return _message(response.body)
        except ValueError as error:
            raise RequestFailed(str(error)) from error

    async def request(self, target: str, body: bytes = b"", timeout: float | None = None) -> Response:
        """Any HTTP request. `target` is its method and path."""
        try:
            async with asyncio.timeout(timeout or LIMITS.request_seconds):
                return await self._exchange(target, body)
        except TRANSPORT_ERRORS as error:
            raise RequestFailed(str(error) or "no response") from error

    async def _connect(self) -> Connection:
        return await asyncio.open_connection("127.0.0.1", self.port, ssl=self.tls)

    async def _exchange(self, target: str, request: bytes) -> Response:
        while self._idle and (self._idle[-1][0].at_eof() or self._idle[-1][1].is_closing()):
            self._idle.pop()[1].close()
        connection = self._idle.pop() if self._idle else await self._connect()
        try:
            status, headers = await _head(connection, target, request, self.token)
            body = b"".join([piece async for piece in _body(connection, headers)])
        except BaseException:
            connection[1].transport.abort()
            raise
        if len(self._idle) < MAX_IDLE_CONNECTIONS:
            self._idle.append(connection)
        else:
            connection[1].close()
        return Response(status, headers, body)

    async def stream(self, path: str, request: Json) -> AsyncGenerator[Json, None]:
        """Yields the messages of a streaming method, and raises RequestFailed when it ends."""
        try:
            connection = await self._connect()
            try:
                rest = b""
                _, headers = await _head(connection, f"POST /v3/{path}", json.dumps(request).encode(), self.token)
                async for piece in _body(connection, headers):
                    *lines, rest = (rest + piece).split(b"\n")
                    for line in lines:
                        yield _message(line)
            finally:
                connection[1].transport.abort()
        except TRANSPORT_ERRORS as error:
            raise RequestFailed(str(error)) from error
        raise RequestFailed("the stream ended")

    async def put(self, key: str, value: str, lease: int = 0) -> int:
        """Returns the revision of the acknowledged write."""
        return revision_of(await self.call("kv/put", {"key": encode(key), "value": encode(value), "lease": str(lease)}))

    async def get(self, key: str) -> tuple[str | None, int]:
        """A linearizable read: the value, and the store's revision."""
        response = await self.call("kv/range", {"key": encode(key)})
        pairs = response.get("kvs")
        return decode(pairs[0].get("value", "")) if pairs else None, revision_of(response)

    async def contents(self, prefix: str, serializable: bool = False) -> dict[str, str]:
        request = prefix_range(prefix) | {"serializable": serializable}
        response = await self.call("kv/range", request, LIMITS.listing_seconds)
        return {decode(pair["key"]): decode(pair.get("value", "")) for pair in response.get("kvs", [])}
