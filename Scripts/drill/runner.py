"""Runs one fault under the workload, and checks the history."""

import asyncio
import contextlib
import time
from dataclasses import dataclass, field

from . import DrillError, Unavailable, checks
from .cluster import Cluster, Member, eventually
from .faults import Fault
from .history import History, Write
from .workload import WRITES_PREFIX, Workload

LOST, STALE, MISSED, EARLY = "lost writes", "stale reads", "missed events", "early expiries"
COUNTED = (LOST, STALE, MISSED, EARLY)
UNAVAILABLE, OUTAGE = "recovery failures", "lasting outage"


@dataclass
class Result:
    name: str
    history: History
    start: float
    injected: float = 0
    healed: float = 0
    end: float = 0
    leader: str | None = None
    """The leader just before the fault was removed."""
    violations: dict[str, list[str]] = field(default_factory=dict)
    """A check that could not run has no entry."""
    minority: frozenset[str] = frozenset()
    """The members that the fault struck."""

    @property
    def is_broken(self) -> bool:
        return any(self.violations.values())

    @property
    def gap(self) -> tuple[float, float]:
        return checks.longest_gap(self.history, self.injected, self.end)

    @property
    def p99_seconds(self) -> float | None:
        return checks.percentile([w.end - w.start for w in self.majority_writes if w.revision is not None], 0.99)

    @property
    def majority_writes(self) -> list[Write]:
        """Puts that ended after the fault began, at members that it spared. The others wait for its end."""
        return [w for w in self.history.writes if w.end > self.injected and w.member not in self.minority]

    @property
    def failed_majority_writes(self) -> int:
        return sum(write.revision is None for write in self.majority_writes)

    @property
    def failed_writes(self) -> int:
        return len(self.history.writes) - len(self.history.acknowledged)


class Runner:
    def __init__(self, cluster: Cluster, fault_seconds: float) -> None:
        self._cluster = cluster
        self._fault_seconds = fault_seconds
        self._margin_seconds = fault_seconds / 3
        # A fault can also lose what was written during an earlier one.
        self._durable: list[Write] = []

    async def run(self, fault: Fault) -> Result:
        try:
            await fault.prepare()
            await self._cluster.move_leader(fault.leader)
            _, revision = await eventually("a read", lambda: fault.leader.client.get("drill/ready"))
        except Unavailable as error:
            raise DrillError(f"cannot set up {fault.name}: {error}; see {self._cluster.directory}") from error
        workload = Workload(self._cluster.members, fault.name)
        result = Result(fault.name, workload.history, time.monotonic())
        result.minority = frozenset(member.name for member in fault.minority)
        workload.start(revision)
        try:
            await self._warm_up(result.history)
            await self._disturb(fault, result)
            await workload.finish_requests()
            await self._check_members(workload, result)
            await fault.clean_up()
        except Unavailable as error:
            result.violations[UNAVAILABLE] = [str(error)]
        finally:
            await workload.close()
        result.end = result.end or time.monotonic()
        result.healed = result.healed or result.end
        result.violations[STALE] = checks.stale_reads(result.history)
        result.violations[EARLY] = checks.early_expiries(result.history)
        return result

    async def _warm_up(self, history: History) -> None:
        """An empty history would pass every check."""
        async def is_working() -> bool | None:
            return all([history.acknowledged, history.reads, history.leases, *history.events.values()]) or None

        try:
            await eventually("a write, a read, a lease and an event on each member", is_working)
        except Unavailable as error:
            raise DrillError(f"the workload did not start: {error}; see {self._cluster.directory}") from error
        await asyncio.sleep(self._margin_seconds)

    async def _disturb(self, fault: Fault, result: Result) -> None:
        result.injected = time.monotonic()
        await fault.inject()
        await asyncio.sleep(self._fault_seconds)
        if outage := await fault.outage():
            result.violations[OUTAGE] = [outage]
        leader = await self._cluster.current_leader()
        result.leader = leader.name if leader else None
        result.healed = time.monotonic()
        await fault.remove()
        await self._cluster.heal()
        await self._cluster.serving(self._cluster.members)
        await asyncio.sleep(self._margin_seconds)
        result.end = time.monotonic()

    async def _check_members(self, workload: Workload, result: Result) -> None:
        members, history = self._cluster.members, result.history

        async def contents(member: Member) -> dict[str, str]:
            await eventually(f"{member.name} to accept a write", lambda: member.client.put("drill/ready", ""))
            return await eventually(f"the keys of {member.name}", lambda: member.client.contents(WRITES_PREFIX))

        stored = {member.name: await contents(member) for member in members}
        self._durable += history.acknowledged
        lost = checks.lost_writes(self._durable, stored)
        self._durable = [write for write in self._durable if write not in lost]
        result.violations[LOST] = list(lost.values())

        # Events are ordered, so a watcher that has a later write has had all that it will get.
        keys = {key for found in stored.values() for key in found if key.startswith(workload.prefix)}
        last = await eventually("a final write", lambda: members[0].client.put(workload.prefix + "end", ""))

        async def have_caught_up() -> bool | None:
            return all(events[-1].revision >= last for events in history.events.values()) or None

        with contextlib.suppress(Unavailable):
            await eventually("the watchers", have_caught_up)
        result.violations[MISSED] = checks.missed_events(history, keys)
