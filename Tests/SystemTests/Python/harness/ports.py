"""Loopback ports that no other test process uses.

The ports below the kernel's ephemeral range form blocks. A process claims a block by binding an abstract Unix
socket, which the kernel releases when the process exits. The Swift tests follow the same protocol.
"""

import errno
import random
import socket
from pathlib import Path

HOST = "127.0.0.1"
FIRST_PORT, END_PORT, BLOCK_SIZE = 10240, 32768, 64
BLOCK_COUNT = (END_PORT - FIRST_PORT) // BLOCK_SIZE
FIXED_PORTS_FILE = Path(__file__).resolve().parents[3] / "fixed-ports.txt"
FIXED_PORTS = {int(word) for word in FIXED_PORTS_FILE.read_text().split() if word.isdigit()}


def binds(link, address):
    try:
        link.bind(address)
    except OSError as error:
        if error.errno != errno.EADDRINUSE:
            raise
        return False
    return True


def is_listening(port):
    with socket.socket() as link:
        return link.connect_ex((HOST, port)) == 0


def unused_ports():
    # The generator lives as long as the process, and so do its claims.
    claims = []
    start = random.SystemRandom().randrange(BLOCK_COUNT)
    for block in (*range(start, BLOCK_COUNT), *range(start)):
        ports = range(FIRST_PORT + BLOCK_SIZE * block, FIRST_PORT + BLOCK_SIZE * (block + 1))
        claim = socket.socket(socket.AF_UNIX)
        if not FIXED_PORTS.isdisjoint(ports) or not binds(claim, f"\0martlet-test-ports-{block}"):
            claim.close()
            continue
        claims.append(claim)
        for port in ports:
            with socket.socket() as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
                is_free = binds(tcp, (HOST, port)) and binds(udp, (HOST, port))
            if is_free:
                yield port
    raise RuntimeError("every block of test ports is claimed or used up")


UNUSED = unused_ports()


def free_ports(count):
    """Returns ports that this process has not had before."""
    return [next(UNUSED) for _ in range(count)]
