"""gRPC frames by hand, for tests that control windows, records and connections."""

import struct

DATA, HEADERS, SETTINGS, GOAWAY, WINDOW_UPDATE = 0, 1, 4, 7, 8
FRAME_BYTES = 1 << 14
PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"


def frame(kind, flags, stream, body):
    return struct.pack(">I", len(body))[1:] + struct.pack(">BBI", kind, flags, stream) + body


def header_block(fields):
    return "".join(f"\0{chr(len(name))}{name}{chr(len(text))}{text}" for name, text in fields.items()).encode()


def opening(fields, window=1 << 24):
    """The preface of a connection, and the headers of its first request."""
    return b"".join([
        PREFACE, frame(SETTINGS, 0, 0, struct.pack(">HI", 4, window)),
        frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", window)), frame(HEADERS, 4, 1, header_block(fields))])


def first_call(method, message, window=1 << 24):
    """All that a new connection sends for one unary call."""
    fields = {":method": "POST", ":scheme": "http", ":path": f"/etcdserverpb.{method}",
              "content-type": "application/grpc"}
    body = struct.pack(">BI", 0, len(message)) + message
    return b"".join([
        opening(fields, window),
        *(frame(DATA, 0, 1, body[start:start + FRAME_BYTES]) for start in range(0, len(body), FRAME_BYTES)),
        frame(DATA, 1, 1, b"")])


def frames(link):
    """Yields the type, the flags and the payload of each received frame."""
    with link.makefile("rb") as file:
        while header := file.read(9):
            yield header[3], header[4], file.read(int.from_bytes(header[:3]))
