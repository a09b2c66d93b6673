"""A machine with a local member and a container bridge gets its address late.

Usage: late_network.py PROGRAMS
It runs in a network namespace of its own.
"""

import os
import socket
import subprocess
import sys

from harness import HANG_SECONDS
from harness.martlet import Martlet
from harness.ports import HOST, free_ports
from harness.processes import wait_for


def ip(line: str) -> None:
    subprocess.run(["ip", *line.split()], check=True)


def resolves(port: int) -> bool:
    with socket.socket(type=socket.SOCK_DGRAM) as channel:
        channel.settimeout(HANG_SECONDS)
        channel.connect((HOST, port))
        channel.send(b"\0\1\0\0\0\1" + bytes(6) + b"\2db\7service\6consul\0\0\1\0\1")
        return socket.inet_aton("192.0.2.9") in channel.recv(512)


def main(programs: str) -> None:
    ip("link set lo up")
    ip("address add 192.0.2.1/32 dev lo label lo:lan")
    with Martlet(programs) as martlet:
        [dns] = free_ports(1)
        martlet.start_store()
        martlet.kvctl("put", "/services/db/1", "192.0.2.9:1")
        api = martlet.start_agent("a", address=None)
        ip("address add 198.51.100.1/32 dev lo label lo:bridge")
        for address in "192.0.2.1", "192.0.2.2":
            martlet.stop("a")
            ip("address del 192.0.2.1/32 dev lo")
            martlet.start("a", martlet.agent_command("a", "--dns", f"{HOST}:{dns}", address=None))
            assert wait_for(lambda: resolves(dns))
            ip(f"address add {address}/32 dev lo label lo:lan")
            assert wait_for(lambda: api.get("/status").status == 200)
            assert api.get("/status").json["address"] == address and resolves(dns)


if __name__ == "__main__":
    if sys.argv[1] != "--inside":
        os.execvp("unshare", ["unshare", "-rn", sys.executable, "-B", __file__, "--inside", *sys.argv[1:]])
    main(sys.argv[2])
