"""Restarts each of three members in turn, under a fleet of native clients (`kvload fleet`).

Each client has a watch and leases with a TTL of 10 s. Within half a second of losing its member, it makes a full
TLS 1.3 handshake with another one (X25519MLKEM768, a P-256 certificate), logs in and renews its leases. All clients
share one user at the default bcrypt cost. The next member stops one TTL after the last client has reconnected.
One thread runs all clients, and can be the bottleneck. To size a cluster, use the column "Clients per CPU second".
It counts the CPU time of the two remaining members, which also renew all other leases.
The exit code is 1 if a lease was lost.
"""

import argparse
import contextlib
import json
import os
import select
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from compare.clusters import TICKS, Cluster, Member
from crowd import tls
from crowd.__main__ import SPARE_FILES, make_clusters, raise_file_limit
from crowd.crowds import PASSWORD
from crowd.patience import HANG_SECONDS

TTL_SECONDS: int = 10
COLUMNS: list[str] = [
    "Restarted", "Clients moved", "Seconds", "Generator CPU, s", "Members' CPU, s", "Clients per CPU second",
    "Slowest other renewal, s", "Leases lost"]


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="Benchmarks/reconnect.sh", description=__doc__)
    parser.add_argument("--clients", type=int, default=10_000, metavar="N", help="number of clients (default: 10,000)")
    parser.add_argument("--leases", type=int, default=10, metavar="N", help="leases per client (default: 10)")
    parser.add_argument("--bin", type=Path, metavar="DIR", help="use the programs in DIR (default: build them)")
    parser.add_argument("--base-port", type=int, default=21_700, metavar="PORT", help="the first of 30 ports")
    parser.add_argument("--check-arguments", action="store_true", help=argparse.SUPPRESS)
    parser.set_defaults(system="martlet", etcd=None, ignore_latency=False)
    return parser.parse_args()


def kvctl(programs: Path, member: Member, command: str) -> str:
    connection: list[str] = [
        f"--endpoints=https://{member.endpoint}", "--insecure-skip-tls-verify", f"--user=root:{PASSWORD.decode()}"]
    return subprocess.check_output([programs / "kvctl", *connection, *command.split()], text=True)


def cpu_seconds(pid: int) -> float:
    fields: list[str] = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return float((int(fields[11]) + int(fields[12])) / TICKS)


def read_waves(fleet: subprocess.Popen[bytes], pids: list[int]) -> tuple[list[dict[str, float]], list[float]]:
    """Returns the waves of reconnections, and the CPU times of these processes at the end of the last one.

    It waits until no client has reconnected for a TTL, so that every lost lease has expired.
    """
    assert fleet.stdout
    output: bytes = b""
    times: list[float] = []
    while select.select([fleet.stdout], [], [], TTL_SECONDS if output else HANG_SECONDS)[0]:
        if not (piece := os.read(fleet.stdout.fileno(), 1 << 16)):
            sys.exit("reconnect.sh: the clients have exited")
        output += piece
        times = list(map(cpu_seconds, pids))
    if not output:
        sys.exit("reconnect.sh: the clients have not connected in time")
    return [json.loads(line) for line in output.splitlines()], times


def restart_each(options: argparse.Namespace, cluster: Cluster, fleet: subprocess.Popen[bytes]) -> int:
    """Prints a table, and returns the number of lost leases."""
    print("| " + " | ".join(COLUMNS) + " |\n|---|" + "--:|" * (len(COLUMNS) - 1))
    lost: int = 0
    for member in cluster.members:
        role: str = "Leader" if member is cluster.leader else "Follower"
        pids: list[int] = [fleet.pid]
        pids += [other.process.pid for other in cluster.members if other.process and other is not member]
        before: list[float] = list(map(cpu_seconds, pids))
        member.end(signal.SIGTERM)  # type: ignore[no-untyped-call]
        member.start()  # type: ignore[no-untyped-call]
        waves, after = read_waves(fleet, pids)
        generator: float = after[0] - before[0]
        members: float = sum(after[1:]) - sum(before[1:])
        cluster.wait_until_serving(member)  # type: ignore[no-untyped-call]
        moved: float = sum(wave["reconnections"] for wave in waves)
        seconds: float = sum(wave["seconds"] for wave in waves)
        slowest: float = max(wave["slowestRenewalSeconds"] for wave in waves)
        keys: str = kvctl(options.bin, member, "get --prefix bench/ --count-only -w json")
        lost = options.clients * options.leases - int(json.loads(keys).get("count", 0))
        print(f"| {role} | {moved:,} | {seconds:.1f} | {generator:.1f} | {members:.1f} | {moved / members:,.0f} "
              f"| {slowest:.1f} | {lost:,} |", flush=True)
    return lost


def main() -> int:
    options: argparse.Namespace = parse()
    if options.check_arguments:
        return 0
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    raise_file_limit(options.clients + SPARE_FILES)
    with tempfile.TemporaryDirectory(prefix="martlet-reconnect-") as folder, contextlib.ExitStack() as cleanup:
        cluster: Cluster = make_clusters(options, Path(folder))[0]
        cleanup.callback(cluster.kill)
        for member in cluster.members:
            tls.require(member, Path(folder))
        cluster.start_fresh()
        first, *others = cluster.members
        kvctl(options.bin, first, f"user add root:{PASSWORD.decode()}")
        kvctl(options.bin, first, "auth enable")
        command: list[str] = [
            str(options.bin / "kvload"), "fleet", "--tls", f"--endpoint={first.endpoint}",
            *(f"--port={member.client_port}" for member in others), "--user=root", f"--password={PASSWORD.decode()}",
            f"--clients={options.clients}", f"--leases={options.leases}"]
        fleet: subprocess.Popen[bytes] = cleanup.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE))
        cleanup.callback(fleet.kill)
        read_waves(fleet, [])
        return 1 if restart_each(options, cluster, fleet) else 0


if __name__ == "__main__":
    sys.exit(main())
