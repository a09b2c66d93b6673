"""Just enough of a DNS client to look up a service (RFC 1035 and 2782)."""

import asyncio
import socket
import struct

A, SRV, OPT, NXDOMAIN, HEADER_BYTES, MAX_BYTES, POINTER = 1, 33, 41, 3, 12, 4096, 0xC0
AAAA = 28
TIMEOUT_SECONDS = 3
SERVFAIL, NO_RESPONSE = "response code 2", "no response"


def _name(message: bytes, offset: int) -> tuple[bytes, int]:
    """The name at this offset, and the offset after it."""
    name = b""
    while size := message[offset]:
        if size >= POINTER:
            return name + _name(message, int.from_bytes(message[offset:offset + 2]) & 0x3FFF)[0], offset + 2
        name += message[offset:offset + 1 + size]
        offset += 1 + size
    return name, offset + 1


def _answers(message: bytes, question: int) -> list[str]:
    _, flags, _, *counts = struct.unpack_from("!6H", message)
    if flags & 15 not in (0, NXDOMAIN):
        return [f"response code {flags & 15}"]
    offset, hosts, targets = _name(message, HEADER_BYTES)[1] + 4, [], []
    for _ in range(sum(counts)):
        owner, offset = _name(message, offset)
        kind, _, _, size = struct.unpack_from("!HHIH", message, offset)
        offset += 10
        if kind == A:
            hosts.append((owner, socket.inet_ntoa(message[offset:offset + size])))
        elif kind == SRV:
            targets.append((_name(message, offset + 6)[0], int.from_bytes(message[offset + 4:offset + 6])))
        offset += size
    if question == A:
        return sorted(host for _, host in hosts)
    return sorted(f"{dict(hosts).get(target)}:{port}" for target, port in targets)


async def look_up(port: int, service: str, kind: int) -> list[str]:
    """Hosts for A, HOST:PORT for SRV, and nothing for AAAA. After a failure, its description."""
    name = b"".join(bytes([len(label)]) + label.encode() for label in (service, "service", "consul", ""))
    query = struct.pack("!6H", 1, 0, 1, 0, 0, 1) + name + struct.pack("!HHxHHIH", kind, 1, OPT, MAX_BYTES, 0, 0)
    with socket.socket(type=socket.SOCK_DGRAM) as channel:
        channel.setblocking(False)
        try:
            channel.connect(("127.0.0.1", port))
            channel.send(query)
            async with asyncio.timeout(TIMEOUT_SECONDS):
                return _answers(await asyncio.get_running_loop().sock_recv(channel, MAX_BYTES), kind)
        except OSError:
            return [NO_RESPONSE]
