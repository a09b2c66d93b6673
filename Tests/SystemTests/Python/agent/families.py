"""Checks kvagent's HTTP, DNS and proxy listeners on a machine with one address family.

Usage: families.py NETWORK PROGRAMS
It runs in a network namespace of its own.
"""

import ipaddress
import os
import socket
import subprocess
import sys

from harness import HANG_SECONDS
from harness.martlet import Martlet, authority, is_healthy
from harness.ports import free_ports
from harness.processes import wait_for

BOTH = [("127.0.0.1", "127.0.0.1"), ("::1", "::1"), ("localhost", "localhost")]
WILDCARDS = [("0.0.0.0", "127.0.0.1"), ("::", "::1")]
# The change to the loopback interface, the machine's address, and (listen, connect) pairs.
NETWORKS = {
    "ipv4": ("add 192.0.2.1/24", "192.0.2.1", BOTH + WILDCARDS),
    "ipv6": ("add 2001:db8::1/64 nodad", "2001:db8::1", BOTH + WILDCARDS),
    "ipv4-loopback": ("del ::1/128", "127.0.0.1", [("localhost", "127.0.0.1")]),
    "ipv6-loopback": ("del 127.0.0.1/8", "::1", [("::1", "::1")]),
}


def check_dns(host, port, own):
    address = ipaddress.ip_address(own)
    record_type = 1 if address.version == 4 else 28
    query = b"\0\1\0\0\0\1" + bytes(6) + b"\5store\7service\6consul\0"
    query += bytes([0, record_type, 0, 1])
    with socket.create_connection((host, port), timeout=HANG_SECONDS) as tcp:
        tcp.sendall(len(query).to_bytes(2, "big") + query)
        stream = tcp.makefile("rb")
        assert address.packed in stream.read(int.from_bytes(stream.read(2), "big"))
        with socket.socket(tcp.family, socket.SOCK_DGRAM) as udp:
            udp.settimeout(HANG_SECONDS)
            udp.sendto(query, tcp.getpeername())
            assert address.packed in udp.recv(4096)


def main(network, programs):
    change, own, listeners = NETWORKS[network]
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with Martlet(programs, host=own) as martlet:
        # Finding a port needs 127.0.0.1, which the change may remove.
        http, (dns, proxy) = martlet.api("n1").port, free_ports(2)
        subprocess.run(["ip", "address", *change.split(), "dev", "lo"], check=True)
        home = martlet.directory / "n1"
        for name in "services", "ports":
            (home / name).mkdir(parents=True)
        (home / "services/store.yaml").write_text(f"service: {{name: store, port: {martlet.members['store'].port}}}")
        martlet.start_store()
        for listen, host in listeners:
            (home / "ports/store.yaml").write_text(f"service: store\nlisten: '{authority(listen, proxy)}'")
            flags = "--http", authority(listen, http), "--dns", authority(listen, dns)
            martlet.start("n1", martlet.agent_command("n1", *flags, address=None))
            assert wait_for(lambda at=host: is_healthy(at, http) and is_healthy(at, proxy)), listen
            check_dns(host, dns, own)
            martlet.kill("n1")


if __name__ == "__main__":
    if sys.argv[1] != "--inside":
        os.execvp("unshare", ["unshare", "-rn", sys.executable, "-B", __file__, "--inside", *sys.argv[1:]])
    main(*sys.argv[2:])
