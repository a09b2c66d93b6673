"""Follows the advice of cluster.sh when a port is taken.

    cluster_ports.py SCRIPTS PROGRAMS FIRST-OF-40-PORTS
"""

import socket
import subprocess
import sys

from harness.processes import scratch_directory

scripts, programs, taken = sys.argv[1], sys.argv[2], int(sys.argv[3])
free = taken + 20


def cluster(arguments, code=0):
    command = [f"{scripts}/cluster.sh", *arguments.split(), "--dir", ".", "--bin", programs]
    result = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    assert result.returncode == code, result
    return result.stdout


with scratch_directory(), socket.create_server(("127.0.0.1", taken + 10)):
    try:
        assert "must be a number" in cluster("up --base-port 23x9", code=1)
        # Only the second member's port is taken, but the first must not start either.
        refusal = cluster(f"up --size 2 --base-port {taken}", code=1)
        assert "held by pid" in refusal and "or use --base-port" in refusal, refusal
        assert "no cluster yet" in cluster("env")
        cluster(f"up --size 2 --base-port {free}")
        assert f"MARTLET_ENDPOINTS=http://127.0.0.1:{free},http://127.0.0.1:{free + 10}\n" in cluster("env")
        cluster("kill 2")
        assert f":{free + 10}" in cluster("up")
        cluster("down")
        assert "cannot move" in cluster(f"up --base-port {free + 2}", code=1)
    finally:
        cluster("down")
    cluster("clean")
    assert "=http://127.0.0.1:2379," in cluster("env")
