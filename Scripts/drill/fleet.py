"""A fleet of watchers that reconnects again and again. It is a process, so that it cannot delay the workload.

Arguments: the member's port, the number of watchers, the prefix, the first revision, and the bytes
that a watcher must receive to have caught up. It runs until it is killed.
"""

import contextlib
import json
import select
import socket
import struct
import sys
import time

from .gateway import prefix_range

MIN_ROUND_SECONDS = 2.0
READ_BYTES = 1 << 20


def resume(port: int, count: int, request: bytes, backlog_bytes: int) -> None:
    """Connects all watchers, resumes them together, and resets each connection when it has caught up."""
    with select.epoll() as poll:
        links: dict[int, socket.socket] = {}
        for _ in range(count):
            with contextlib.suppress(OSError):
                link = socket.create_connection(("127.0.0.1", port))
                link.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                links[link.fileno()] = link
                poll.register(link, select.EPOLLIN)
        for link in links.values():
            with contextlib.suppress(OSError):
                link.sendall(request)
        missing, buffer = dict.fromkeys(links, backlog_bytes), bytearray(READ_BYTES)
        while links:
            for descriptor, _ in poll.poll():
                size = 0
                with contextlib.suppress(OSError):
                    size = links[descriptor].recv_into(buffer)
                missing[descriptor] -= size
                if size == 0 or missing[descriptor] <= 0:
                    links.pop(descriptor).close()


def main(port: str, count: str, prefix: str, revision: str, backlog_bytes: str) -> None:
    body = json.dumps({"create_request": prefix_range(prefix) | {"start_revision": revision}})
    request = f"POST /v3/watch HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()
    while True:
        due = time.monotonic() + MIN_ROUND_SECONDS
        resume(int(port), int(count), request, int(backlog_bytes))
        time.sleep(max(0, due - time.monotonic()))


if __name__ == "__main__":
    main(*sys.argv[1:])
