"""Thousands of quiet clients on all members, each with a watch and leases: steady, and after a fault."""

import asyncio
import contextlib
import json
import math
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import asdict

from compare.clusters import Cluster, Member

from . import fleet_clients, protobuf, report, trial
from .crowds import Crowd, login
from .fleet_clients import CHANGE, CONFIGURATION, INSTANCES, PREFIX, Plan, Progress
from .patience import SLOWDOWN
from .protobuf import PUT, RANGE, Message, encode
from .rpc import Connection

RUNS: dict[str, str] = {
    "steady": "no fault; in plaintext, and then with TLS and authentication",
    "auth": "no fault; each client logs in as one of ten users",
    "killed": "the leader is killed, and stays down; in plaintext, and then secured",
    "frozen": "the leader is stopped for 3 s",
    "restart": "each member is restarted in turn; in plaintext, and then secured",
    "surge": "for 15 s, every renewal is sent 100 times; leases may be lost",
}
# These runs are repeated with TLS and authentication.
SECURED_RUNS: tuple[str, ...] = ("steady", "killed", "restart")
# etcd runs bcrypt for every login, which would take ten minutes at the default cost.
MEMBER_FLAGS: list[str] = ["--bcrypt-cost", "4"]
RECOVERY_SECONDS, FROZEN_SECONDS, SURGE_SECONDS, SURGE_REPETITIONS = 10, 3, 15, 100
CHANGE_SECONDS: float = 3
POLL_SECONDS: float = 0.1
MAX_CHANGE_SECONDS, MAX_CORES = 0.25, 0.5
# Of a secured run, relative to the same run in plaintext.
MAX_CPU_RATIO, MAX_EXTRA_BYTES = 1.5, 40 << 10
COLUMNS: list[str] = [
    "Run", "System", "Leases lost", "Slowest change", "Put p99", "Cores", "Peak RSS", "Reconnections",
    "Generator delay", "CPU ratio", "Extra per connection", "Missed goals"]


class Fleet(Crowd):
    """The fault comes before the measurement, which begins when the time for recovery is over."""

    name: str = "fleet"
    usual_clients: int = 10_000

    def __init__(
        self, cluster: Cluster, kind: str, scale: float, leases: int, seconds: float, is_timed: bool,
        plaintext: "Fleet | None",
    ) -> None:
        """With `plaintext`, this is the secured repetition of that run."""
        super().__init__(0, scale)
        self._plaintext: Fleet | None = plaintext
        self.uses_tls = plaintext is not None
        self.needs_authentication = kind == "auth" or self.uses_tls
        self.is_timed = is_timed
        self._slowdown: int = 1 if is_timed else SLOWDOWN
        self._cluster, self._kind, self._seconds = cluster, kind, seconds
        users: list[str] = [f"user-{number}" for number in range(10) if self.needs_authentication]
        self._plan: Plan = Plan(
            [member.client_port for member in cluster.members], self.clients, leases, users,
            self._slowdown * fleet_clients.TTL_SECONDS, self.uses_tls)
        self._process: subprocess.Popen[str] | None = None
        self.lost = self.change_seconds = self.cores = math.inf
        self.bytes_per_client: float = math.inf
        self._progress: Progress = Progress()

    def place(self, cluster: Cluster) -> "Fleet":
        self._leader: Member = cluster.leader
        self.port = cluster.follower.client_port
        return self

    async def prepare(self, admin: Connection) -> None:
        if self._plan.users:
            await admin.call("Auth/RoleAdd", encode({1: b"fleet"}))
            permission: bytes = encode({1: trial.READ_WRITE, 2: PREFIX, 3: protobuf.prefix_end(PREFIX)})
            await admin.call("Auth/RoleGrantPermission", encode({1: b"fleet", 2: permission}))
        for user in self._plan.users:
            await admin.call("Auth/UserAdd", login(user.encode()))
            await admin.call("Auth/UserGrantRole", encode({1: user.encode(), 2: b"fleet"}))

    async def connect(self) -> None:
        self._empty_bytes: dict[Member, int] = {member: member.resident_bytes for member in self._cluster.members}
        command: list[str] = [sys.executable, "-B", "-m", fleet_clients.__name__, json.dumps(asdict(self._plan))]
        self._process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        try:
            await asyncio.to_thread(self._read)
            await asyncio.sleep(fleet_clients.RENEWAL_SECONDS)
            await asyncio.to_thread(self._disturb)
            if self.is_timed or self._kind == "surge":
                await asyncio.sleep(RECOVERY_SECONDS)
            else:
                disturbed: float = time.monotonic()
                await self._until(lambda progress: progress.renewed_at > disturbed)
        except BaseException:
            self.stop()
            raise

    def _read(self) -> str:
        assert self._process and self._process.stdout
        if not (line := str(self._process.stdout.readline())):
            raise OSError("the fleet's clients have exited")
        return line

    def _ask(self, repetitions: int = 1) -> Progress:
        assert self._process
        print(repetitions, file=self._process.stdin, flush=True)
        return Progress(**json.loads(self._read()))

    async def _until(self, condition: Callable[[Progress], bool]) -> None:
        """The trial limits the wait."""
        while not condition(self._ask()):
            await asyncio.sleep(POLL_SECONDS)

    def _disturb(self) -> None:
        assert self._leader.process
        if self._kind == "killed":
            self._leader.end(signal.SIGKILL)  # type: ignore[no-untyped-call]
        elif self._kind == "frozen":
            self._leader.process.send_signal(signal.SIGSTOP)
            time.sleep(self._slowdown * FROZEN_SECONDS)
            self._leader.process.send_signal(signal.SIGCONT)
        elif self._kind == "restart":
            for member in self._cluster.members:
                member.end(signal.SIGTERM)  # type: ignore[no-untyped-call]
                stopped: float = time.monotonic()
                self._cluster.start()  # type: ignore[no-untyped-call]
                # One process cannot make the handshakes of several members' clients within a TTL.
                while self._ask().renewed_at < stopped and time.monotonic() < stopped + self._plan.ttl_seconds:
                    time.sleep(POLL_SECONDS)
        elif self._kind == "surge":
            self._ask(SURGE_REPETITIONS)
            time.sleep(SURGE_SECONDS)
            self._ask()

    async def run(self) -> None:
        start, cpu = time.monotonic(), self._cluster.cpu_seconds
        sent: dict[str, float] = {}

        def has_spread(progress: Progress) -> bool:
            return [count for count, _ in progress.changes.values()] == [self.clients] * len(sent)

        with contextlib.suppress(OSError), contextlib.closing(await self.open_as_root()) as admin:
            while not sent or time.monotonic() < start + self._seconds:
                number: str = f"{len(sent):08}"
                sent[number] = time.monotonic()
                await admin.call(PUT, protobuf.put(CONFIGURATION, CHANGE + number.encode()))
                await asyncio.sleep(min(CHANGE_SECONDS, self._seconds))
            self.cores = (self._cluster.cpu_seconds - cpu) / (time.monotonic() - start)
            if not self.is_timed:
                await self._until(has_spread)
            self.bytes_per_client = sum(
                member.resident_bytes - empty for member, empty in self._empty_bytes.items()
                if member.process and member.process.poll() is None) / self.clients
            progress = self._progress = self._ask()
            if has_spread(progress):
                self.change_seconds = max(last - sent[number] for number, (_, last) in progress.changes.items())
            counted: bytes = await admin.call(RANGE, protobuf.whole_prefix(INSTANCES) + encode({9: 1}))
            self.lost = self.clients * self._plan.leases - Message(counted).number(4)

    def stop(self) -> None:
        if self._process:
            self._process.kill()
            self._process.wait()

    def _overhead(self) -> tuple[float, float] | None:
        """The CPU ratio and the extra bytes per connection, if this run and its plaintext run were measured."""
        if not self._plaintext or math.inf in (self.bytes_per_client, self._plaintext.bytes_per_client):
            return None
        ratio: float = self.cores / self._plaintext.cores if self._plaintext.cores else math.inf
        return ratio, self.bytes_per_client - self._plaintext.bytes_per_client

    def cells(self, result: trial.Result) -> list[str]:
        overhead: tuple[float, float] | None = self._overhead()
        return [
            f"{self.lost:,}", report.latency(self.change_seconds), report.latency(result.client.put_p99_seconds),
            f"{self.cores:.2f}", f"{result.peak_bytes / 1e6:,.0f} MB", f"{self._progress.reconnections:,}",
            f"{self._progress.delay_seconds:.1f} s",
            *([f"{overhead[0]:.2f}", f"{overhead[1] / 1024:.1f} KiB"] if overhead else ["-", "-"])]

    def missed(self, result: trial.Result) -> list[str]:
        ratio, extra_bytes = self._overhead() or (1, 0)
        is_missed: dict[str, bool] = {
            "leases": self.lost > 0 and self._kind != "surge" or result.client.leases_lost > 0,
            "change": self.change_seconds >= (MAX_CHANGE_SECONDS if self.is_timed else math.inf),
            "put p99": self.is_timed and result.client.put_p99_seconds > report.MAX_PUT_SECONDS,
            "cores": self.is_timed and not self._plaintext and self.cores > MAX_CORES,
            "CPU ratio": self.is_timed and ratio > MAX_CPU_RATIO,
            "memory": self.is_timed and extra_bytes > MAX_EXTRA_BYTES,
            "failures": result.client.failures > 0,
            result.incident or "": bool(result.incident),
        }
        return [goal for goal, missed in is_missed.items() if missed]


def run(
    clusters: list[Cluster], kinds: list[str], scale: float, leases: int, seconds: float, checks_latency: bool
) -> bool:
    """Prints a table, and returns whether Martlet met every goal."""
    print("| " + " | ".join(COLUMNS) + " |\n|---|---|" + "--:|" * (len(COLUMNS) - 3) + "---|")
    are_met: bool = True
    for cluster in clusters:
        for kind in kinds:
            fleet: Fleet | None = None
            for title in [kind, f"{kind}, secured"] if kind in SECURED_RUNS else [kind]:
                fleet = Fleet(cluster, kind, scale, leases, seconds, checks_latency, plaintext=fleet)
                try:
                    result: trial.Result = trial.run(cluster, fleet.place, seconds, MEMBER_FLAGS, fleet.uses_tls)
                    missed, cells = fleet.missed(result), fleet.cells(result)
                except OSError as error:
                    missed, cells = [str(error) or "timed out"], ["-"] * (len(COLUMNS) - 3)
                finally:
                    fleet.stop()
                print("| " + " | ".join([title, cluster.kind, *cells, ", ".join(missed)]) + " |", flush=True)
                are_met &= cluster.kind == "etcd" or not missed
    return are_met
