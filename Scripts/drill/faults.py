"""The faults. Each begins with n1 as the leader; the runner heals the cluster afterwards."""

import asyncio
import contextlib
import itertools
import shutil
import signal
import sys
import time
from pathlib import Path

from . import DrillError, Unavailable, fleet
from .cluster import Cluster, Member, Placement
from .disk import SmallDisk
from .gateway import RequestFailed, encode, revision_of
from .limits import LIMITS
from .syncs import SyncGate
from .system import spawn

LAYOUT = [Placement(site) for site in ("a", "a", "b", "b", "c")]


class Fault:
    name: str
    description: str

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.leader = cluster.members[0]

    @property
    def minority(self) -> list[Member]:
        """The members that the fault strikes. The others are the majority side."""
        return [self.leader]

    async def prepare(self) -> None:
        """Runs before the workload starts."""

    async def inject(self) -> None:
        raise NotImplementedError

    async def outage(self) -> str | None:
        """Runs at the end of the fault. Describes an outage that the cluster should have ended by itself."""
        return None

    async def remove(self) -> None:
        """Undoes what `Cluster.heal` does not."""

    async def clean_up(self) -> None:
        """Runs after the checks, if the cluster has recovered."""


class SiteFault(Fault):
    @property
    def minority(self) -> list[Member]:
        return self.cluster.site(self.leader.placement.site)


class ClusterFault(Fault):
    """Every member is expected to serve."""

    @property
    def minority(self) -> list[Member]:
        return []


class LeaderKilled(Fault):
    name = "leader-killed"
    description = "SIGKILL to the leader"

    async def inject(self) -> None:
        await self.cluster.stop(self.leader, signal.SIGKILL)


class LeaderFrozen(Fault):
    name = "leader-frozen"
    description = "SIGSTOP to the leader"

    async def inject(self) -> None:
        self.leader.send(signal.SIGSTOP)


class Partition(SiteFault):
    name = "partition"
    description = "the leader and one follower are cut off from the majority"

    async def inject(self) -> None:
        minority = self.minority
        self.cluster.network.partition([member.name for member in minority], self.cluster.names_except(minority))


class OneWayCut(Fault):
    name = "one-way-cut"
    description = "the leader sends to its peers, but receives nothing"

    async def inject(self) -> None:
        self.cluster.network.cut(self.cluster.names_except([self.leader]), [self.leader.name])


class Jitter(ClusterFault):
    name = "jitter"
    description = "100 to 500 ms of delay in each direction between all members"

    async def inject(self) -> None:
        self.cluster.network.jitter_seconds = (0.1, 0.5)


class SiteLost(SiteFault):
    name = "site-lost"
    description = "the leader and one follower die without closing their connections"

    async def inject(self) -> None:
        await self.cluster.power_off(self.minority)


class RollingRestart(ClusterFault):
    name = "rolling-restart"
    description = "SIGTERM and a restart for each member in turn, the leader last"

    async def inject(self) -> None:
        for member in reversed(self.cluster.members):
            await self.cluster.restart(member)


class DiskHung(Fault):
    name = "disk-hung"
    description = "the leader's syncs do not return, while its process and network stay healthy"

    # The else branch makes the log entry large, and stores nothing.
    BALLAST = {
        "success": [{"request_put": {"key": encode("drill/ballast")}}],
        "failure": [{"request_put": {"key": encode("drill/ballast"), "value": encode("x" * (512 << 10))}}],
    }
    BALLAST_INTERVAL_SECONDS = 0.03
    MAX_BALLAST_ENTRIES = 200
    PROBES, PROBE_SECONDS = 2, 3

    async def prepare(self) -> None:
        self._gate = SyncGate(self.cluster.resources)
        self.leader.before_exec = self._gate.attach
        await self.cluster.restart(self.leader)

    async def inject(self) -> None:
        self._gate.is_hung = True
        # A leader can go on without its disk until its buffers are full, which small puts would hide.
        for _ in range(self.MAX_BALLAST_ENTRIES):
            if await self.cluster.current_leader() is not self.leader:
                return
            due = time.monotonic() + self.BALLAST_INTERVAL_SECONDS
            try:
                await self.leader.client.call("kv/txn", self.BALLAST)
            except RequestFailed:
                return
            await asyncio.sleep(due - time.monotonic())

    async def outage(self) -> str | None:
        probes = int(LIMITS.wait_seconds / self.PROBE_SECONDS) if LIMITS.is_patient else self.PROBES
        for member in itertools.islice(itertools.cycle(self.cluster.members[-self.PROBES:]), probes):
            due = time.monotonic() + self.PROBE_SECONDS
            try:
                await member.client.put("drill/ready", "")
                return None
            except RequestFailed as error:
                cause = str(error)
            await asyncio.sleep(due - time.monotonic())
        return f"the healthy members accept no write while the disk of {self.leader.name} hangs ({cause})"

    async def remove(self) -> None:
        self._gate.is_hung = False
        if not self._gate.held_count:
            raise DrillError(f"{self.leader.name} made no sync that the drill could hold; see {self.leader.log}")

    async def clean_up(self) -> None:
        # Only a new process is rid of the filter.
        self.leader.before_exec = None
        await self.cluster.restart(self.leader)


class Crowd(ClusterFault):
    name = "crowd"
    description = "400 watchers, each 1 MB behind, reconnect to the leader again and again"

    WATCHERS = 400
    PREFIX = "drill/crowd/"
    TRANSACTIONS, PUTS_EACH, VALUE = 10, 100, encode("v" * 1_000)

    async def prepare(self) -> None:
        revisions = []
        try:
            for batch in range(self.TRANSACTIONS):
                keys = [encode(f"{self.PREFIX}{batch}/{number}") for number in range(self.PUTS_EACH)]
                puts = [{"request_put": {"key": key, "value": self.VALUE}} for key in keys]
                revisions.append(revision_of(await self.leader.client.call("kv/txn", {"success": puts})))
        except RequestFailed as error:
            raise Unavailable(f"cannot write the watchers' backlog: {error}") from error
        self._first_revision = revisions[0]

    async def inject(self) -> None:
        backlog_bytes = self.TRANSACTIONS * self.PUTS_EACH * len(self.VALUE)
        arguments = (self.leader.client.port, self.WATCHERS, self.PREFIX, self._first_revision, backlog_bytes)
        command = [
            "env", f"PYTHONPATH={Path(__file__).parents[1]}", sys.executable, "-BP", "-m", fleet.__name__,
            *map(str, arguments)]
        self._log = self.cluster.directory / "fleet.log"
        with self._log.open("ab") as log:
            self._fleet = self.cluster.resources.enter_context(spawn(command, log))
        self.cluster.resources.callback(self._fleet.kill)

    async def remove(self) -> None:
        if self._fleet.poll() is not None:
            raise DrillError(f"the crowd ended by itself; see {self._log}")
        self._fleet.kill()


class DiskFull(Fault):
    name = "disk-full"
    description = "the leader's disk fills, and large puts use up its preallocated log"

    SPARE_BYTES = 160 << 20
    BALLAST = "x" * (128 << 10)
    BALLAST_INTERVAL_SECONDS = 0.015
    MAX_BALLAST_PUTS = 1500

    async def prepare(self) -> None:
        member = self.leader
        size = sum(file.stat().st_size for file in member.data.rglob("*")) + self.SPARE_BYTES
        self._disk = SmallDisk(self.cluster.directory / "data" / "tmpfs", size, self.cluster.resources)
        await self.cluster.stop(member, signal.SIGTERM)
        member.data = shutil.copytree(member.data, self._disk.path / member.name)
        await self.cluster.start(member)
        await self.cluster.serving([member])

    async def inject(self) -> None:
        await asyncio.to_thread(self._disk.fill)
        for _ in range(self.MAX_BALLAST_PUTS):
            if self.leader.has_crashed or await self.cluster.current_leader() is not self.leader:
                return
            due = time.monotonic() + self.BALLAST_INTERVAL_SECONDS
            with contextlib.suppress(RequestFailed):
                await self.leader.client.put("drill/ballast", self.BALLAST)
            await asyncio.sleep(due - time.monotonic())
        raise DrillError(f"{self.leader.name} still leads with a full disk; see {self.leader.log}")

    async def remove(self) -> None:
        self._disk.free()
        # etcd exits on a full disk by design. For Martlet, that is a broken guarantee.
        if self.cluster.server.is_etcd and self.leader.has_crashed:
            self.leader.process = None


# The full disk comes last, because its member stays on the tmpfs.
FAULTS: list[type[Fault]] = [
    LeaderKilled, LeaderFrozen, Partition, OneWayCut, Jitter, SiteLost, RollingRestart, DiskHung, Crowd, DiskFull,
]
