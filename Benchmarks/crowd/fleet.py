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
    "steady": "no fault",
    "auth": "no fault; each client logs in as one of ten users",
    "killed": "the leader is killed, and stays down",
    "frozen": "the leader is stopped for 3 s",
    "restart": "each member is restarted in turn",
    "surge": "for 15 s, every renewal is sent 100 times; leases may be lost",
}
RECOVERY_SECONDS, FROZEN_SECONDS, SURGE_SECONDS, SURGE_REPETITIONS = 10, 3, 15, 100
CHANGE_SECONDS: float = 3
POLL_SECONDS: float = 0.1
MAX_CHANGE_SECONDS, MAX_CORES = 0.25, 0.5
COLUMNS: list[str] = [
    "Run", "System", "Leases lost", "Slowest change", "Put p99", "Cores", "Peak RSS", "Reconnections", "Missed goals"]


class Fleet(Crowd):
    """The fault comes before the measurement, which begins when the time for recovery is over."""

    name: str = "fleet"
    usual_clients: int = 10_000

    def __init__(self, cluster: Cluster, kind: str, scale: float, leases: int, seconds: float, is_timed: bool) -> None:
        super().__init__(0, scale)
        self.needs_authentication = kind == "auth"
        self.is_timed = is_timed
        self._slowdown: int = 1 if is_timed else SLOWDOWN
        self._cluster, self._kind, self._seconds = cluster, kind, seconds
        users: list[str] = [f"user-{number}" for number in range(10) if self.needs_authentication]
        self._plan: Plan = Plan(
            [member.client_port for member in cluster.members], self.clients, leases, users,
            self._slowdown * fleet_clients.TTL_SECONDS)
        self._process: subprocess.Popen[str] | None = None
        self.lost = self.change_seconds = self.cores = math.inf
        self.reconnections: int = 0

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
                self._cluster.start()  # type: ignore[no-untyped-call]
        elif self._kind == "surge":
            self._ask(SURGE_REPETITIONS)
            time.sleep(SURGE_SECONDS)
            self._ask()

    async def run(self) -> None:
        start, cpu = time.monotonic(), self._cluster.cpu_seconds
        sent: dict[str, float] = {}

        def has_spread(progress: Progress) -> bool:
            return [count for count, _ in progress.changes.values()] == [self.clients] * len(sent)

        with contextlib.suppress(OSError), contextlib.closing(await Connection.open(self.port, self.token)) as admin:
            while not sent or time.monotonic() < start + self._seconds:
                number: str = f"{len(sent):08}"
                sent[number] = time.monotonic()
                await admin.call(PUT, protobuf.put(CONFIGURATION, CHANGE + number.encode()))
                await asyncio.sleep(min(CHANGE_SECONDS, self._seconds))
            self.cores = (self._cluster.cpu_seconds - cpu) / (time.monotonic() - start)
            if not self.is_timed:
                await self._until(has_spread)
            progress: Progress = self._ask()
            self.reconnections = progress.reconnections
            if has_spread(progress):
                self.change_seconds = max(last - sent[number] for number, (_, last) in progress.changes.items())
            counted: bytes = await admin.call(RANGE, protobuf.whole_prefix(INSTANCES) + encode({9: 1}))
            self.lost = self.clients * self._plan.leases - Message(counted).number(4)

    def stop(self) -> None:
        if self._process:
            self._process.kill()
            self._process.wait()

    def missed(self, result: trial.Result) -> list[str]:
        is_missed: dict[str, bool] = {
            "leases": self.lost > 0 and self._kind != "surge" or result.client.leases_lost > 0,
            "change": self.change_seconds >= (MAX_CHANGE_SECONDS if self.is_timed else math.inf),
            "put p99": self.is_timed and result.client.put_p99_seconds > report.MAX_PUT_SECONDS,
            "cores": self.is_timed and self.cores > MAX_CORES,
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
        # etcd runs bcrypt for every login, which would take ten minutes at the default cost.
        for member in cluster.members:
            member.argv += ["--bcrypt-cost", "4"]
        for kind in kinds:
            fleet: Fleet = Fleet(cluster, kind, scale, leases, seconds, checks_latency)
            try:
                result: trial.Result = trial.run(cluster, fleet.place, seconds)
                missed: list[str] = fleet.missed(result)
                cells: list[str] = [
                    f"{fleet.lost:,}", report.latency(fleet.change_seconds),
                    report.latency(result.client.put_p99_seconds), f"{fleet.cores:.2f}",
                    f"{result.peak_bytes / 1e6:,.0f} MB", f"{fleet.reconnections:,}"]
            except OSError as error:
                missed, cells = [str(error) or "timed out"], ["-"] * 6
            finally:
                fleet.stop()
            print("| " + " | ".join([kind, cluster.kind, *cells, ", ".join(missed)]) + " |", flush=True)
            are_met &= cluster.kind == "etcd" or not missed
    return are_met
