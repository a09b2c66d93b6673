"""The faults. Each begins with n1 as the leader; the runner heals the cluster afterwards."""

import asyncio
import contextlib
import shutil
import signal
import time

from . import DrillError
from .cluster import Cluster, Placement
from .disk import SmallDisk
from .gateway import RequestFailed

LAYOUT = [Placement(site) for site in ("a", "a", "b", "b", "c")]


class Fault:
    name: str
    description: str

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.leader = cluster.members[0]

    async def prepare(self) -> None:
        """Runs before the workload starts."""

    async def inject(self) -> None:
        raise NotImplementedError

    async def remove(self) -> None:
        """Undoes what `Cluster.heal` does not."""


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


class Partition(Fault):
    name = "partition"
    description = "the leader and one follower are cut off from the majority"

    async def inject(self) -> None:
        minority = self.cluster.site(self.leader.placement.site)
        self.cluster.network.partition([member.name for member in minority], self.cluster.names_except(minority))


class OneWayCut(Fault):
    name = "one-way-cut"
    description = "the leader sends to its peers, but receives nothing"

    async def inject(self) -> None:
        self.cluster.network.cut(self.cluster.names_except([self.leader]), [self.leader.name])


class Jitter(Fault):
    name = "jitter"
    description = "100 to 500 ms of delay in each direction between all members"

    async def inject(self) -> None:
        self.cluster.network.jitter_seconds = (0.1, 0.5)


class SiteLost(Fault):
    name = "site-lost"
    description = "the leader and one follower die without closing their connections"

    async def inject(self) -> None:
        await self.cluster.power_off(self.cluster.site(self.leader.placement.site))


class RollingRestart(Fault):
    name = "rolling-restart"
    description = "SIGTERM and a restart for each member in turn, the leader last"

    async def inject(self) -> None:
        for member in reversed(self.cluster.members):
            await self.cluster.stop(member, signal.SIGTERM)
            await self.cluster.start(member)
            await self.cluster.serving([member])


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
    LeaderKilled, LeaderFrozen, Partition, OneWayCut, Jitter, SiteLost, RollingRestart, DiskFull,
]
