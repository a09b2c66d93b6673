"""TLS for the members, and for thousands of clients in one process."""

import asyncio
import functools
import os
import socket
import ssl
from collections.abc import Iterable
from pathlib import Path
from typing import Any, cast

from compare.client_works import make_certificate
from compare.clusters import Member

HTTP1, HTTP2 = "http/1.1", "h2"
RECORD_BYTES: int = 16_384
_BUFFER: memoryview = memoryview(bytearray(1 << 18))
_WOULD_BLOCK: tuple[type[ssl.SSLError], ...] = (ssl.SSLWantReadError, ssl.SSLWantWriteError)


@functools.cache
def _flags(folder: Path) -> list[str]:
    ca, certificate, key = make_certificate(folder)
    return ["--cert-file", certificate, "--key-file", key, "--peer-cert-file", certificate, "--peer-key-file", key,
            "--peer-trusted-ca-file", ca, "--peer-client-cert-auth"]


def require(member: Member, folder: Path) -> None:
    """From its next start, the member accepts only TLS. Peers need a certificate, and clients do not."""
    member.argv = [word.replace("http://", "https://") for word in member.argv] + _flags(folder)


def is_required(member: Member) -> bool:
    return "--cert-file" in member.argv


@functools.cache
def _context(protocol: str) -> ssl.SSLContext:
    context: ssl.SSLContext = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    # Verifying our own member would cost only the clients, which share its cores.
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols([protocol])
    # As in Go. A system's configuration can prefer P-384, which costs both sides several times as much.
    context.set_ecdh_curve("X25519")
    return context


class _Socket:
    """Behaves as a plain non-blocking socket, so that the same code serves both.

    asyncio's own TLS transport allocates 256 KiB for each connection, and reads ahead of a slow reader.
    """

    def __init__(self, link: ssl.SSLSocket) -> None:
        self._link: ssl.SSLSocket = link

    def __getattr__(self, name: str) -> Any:
        return getattr(self._link, name)

    def connect(self, address: tuple[str, int]) -> None:
        # SSLSocket.connect falls back to plaintext if it would block.
        if code := self._link.connect_ex(address):
            raise OSError(code, os.strerror(code))

    def send(self, data: bytes | memoryview) -> int:
        count: int = 0
        try:
            with memoryview(data) as view:
                while count < len(view):
                    count += self._link.write(view[count:])
        except _WOULD_BLOCK:
            pass
        if not count:
            raise BlockingIOError
        return count

    def sendmsg(self, buffers: Iterable[bytes]) -> int:
        """asyncio uses this from Python 3.12 on."""
        return self.send(next(iter(buffers)))

    def recv_into(self, buffer: memoryview) -> int:
        """Reads only whole records, because epoll would not report the rest of one."""
        count: int = 0
        try:
            while len(buffer) - count >= RECORD_BYTES and (size := self._link.recv_into(buffer[count:])):
                count += size
        except _WOULD_BLOCK:
            if not count:
                raise BlockingIOError from None
        return count

    def recv(self, size: int) -> bytes:
        return bytes(_BUFFER[:self.recv_into(_BUFFER[:size])])


def wrap(link: socket.socket, protocol: str) -> socket.socket:
    """Takes an unconnected socket. Without `handshake`, the first sends and reads perform the handshake."""
    return cast(socket.socket, _Socket(_context(protocol).wrap_socket(link, do_handshake_on_connect=False)))


async def handshake(link: socket.socket) -> None:
    loop, is_readable = asyncio.get_running_loop(), asyncio.Event()
    loop.add_reader(link.fileno(), is_readable.set)
    try:
        while True:
            try:
                return cast(ssl.SSLSocket, link).do_handshake()
            except ssl.SSLWantReadError:
                is_readable.clear()
                await is_readable.wait()
    finally:
        loop.remove_reader(link.fileno())
