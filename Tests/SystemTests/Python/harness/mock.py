"""A gRPC server for Martlet's client, whose responses the test chooses."""

import contextlib
import itertools
import socket
import struct
import threading

from harness import http2
from harness.ports import HOST


def encoded(stream, messages, status):
    head = http2.header_block({":status": "200", "content-type": "application/grpc"})
    body = b"".join(struct.pack(">BI", 0, len(message)) + message for message in messages)
    frames = http2.frame(http2.HEADERS, 4, stream, head) + http2.frame(http2.DATA, 0, stream, body)
    if status is None:
        return frames
    return frames + http2.frame(http2.HEADERS, 5, stream, http2.header_block({"grpc-status": str(status)}))


def serve(resources, respond):
    """Returns the address, and the list of accepted connections.

    `respond` maps a request's header block to messages and a status. The status None leaves the stream open.
    """
    listener, links = resources.enter_context(socket.create_server((HOST, 0))), []

    def converse(link):
        streams = itertools.count(1, 2)
        with link, contextlib.suppress(OSError):
            link.recv(len(http2.PREFACE), socket.MSG_WAITALL)
            link.sendall(http2.frame(http2.SETTINGS, 0, 0, b""))
            for kind, flags, body in http2.frames(link):
                if kind == http2.HEADERS:
                    link.sendall(encoded(next(streams), *respond(body)))
                elif kind == http2.SETTINGS and not flags:
                    link.sendall(http2.frame(http2.SETTINGS, 1, 0, b""))

    def accept():
        while True:
            links.append(listener.accept()[0])
            threading.Thread(target=converse, args=(links[-1],), daemon=True).start()

    threading.Thread(target=accept, daemon=True).start()
    return f"{HOST}:{listener.getsockname()[1]}", links
