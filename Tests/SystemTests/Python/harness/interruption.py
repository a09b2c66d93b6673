"""Kills kvctl between two of its requests."""

import contextlib
import itertools
import os
import select
import socket
import subprocess
from pathlib import Path

from harness import HANG_SECONDS
from harness.http2 import HEADERS
from harness.martlet import KVCTL_TIMEOUTS
from harness.ports import HOST, free_ports

END_STREAM = 1


class InterruptingRelay:
    def __init__(self, kvctl, member):
        self.kvctl = kvctl
        self.member = member
        [self.port] = free_ports(1)

    def interrupt(self, line, has_begun):
        """Kills a command after the first request that makes a condition true."""
        for count in itertools.count(1):
            assert self.run_until(count, line), f"{line} was never interrupted"
            if has_begun():
                return

    def run_until(self, count, line, result=""):
        """Kills kvctl when the member has answered `count` requests, and withholds that answer.

        Returns whether that happened before the command had finished.
        """
        with contextlib.ExitStack() as stack:
            listener = stack.enter_context(socket.create_server((HOST, self.port)))
            output = Path("kvctl.log")
            child = stack.enter_context(subprocess.Popen(
                [self.kvctl, f"--endpoints={HOST}:{self.port}", *KVCTL_TIMEOUTS, *line.split()],
                stdout=stack.enter_context(output.open("w")), stderr=subprocess.STDOUT))
            stack.callback(child.kill)
            stack.callback(os.close, ended := os.pidfd_open(child.pid))
            partners, unparsed = {}, {}
            while not (result and result in output.read_text()):
                link = select.select([ended, listener, *partners], [], [], HANG_SECONDS)[0][0]
                if link == ended:
                    assert child.wait() == 0, line
                    break
                if link is listener:
                    client = stack.enter_context(listener.accept()[0])
                    server = stack.enter_context(socket.create_connection((HOST, self.member.port)))
                    for side in client, server:
                        side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    partners[client], partners[server], unparsed[server] = server, client, b""
                    continue
                data = b""
                with contextlib.suppress(ConnectionError):
                    data = link.recv(1 << 16)
                    if link in unparsed:
                        answers, unparsed[link] = count_answers(unparsed[link] + data)
                        if (count := count - answers) <= 0:
                            return True
                    partners[link].sendall(data)
                if not data:
                    del partners[partners.pop(link)]
            return False


def count_answers(data):
    """Returns the number of gRPC trailers, and the incomplete frame at the end."""
    count = 0
    while len(data) >= (size := 9 + int.from_bytes(data[:3])):
        count += data[3] == HEADERS and data[4] & END_STREAM
        data = data[size:]
    return count, data
