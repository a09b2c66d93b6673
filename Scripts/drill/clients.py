"""Drills that fail one of three members, and time how long its clients stay on old state."""

import asyncio
import contextlib
import json
import signal
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from . import DrillError, Skipped, report
from .balancer import CallCounter
from .cluster import Cluster, Member, Placement, Server
from .gateway import RequestFailed
from .limits import LIMITS
from .programs import Check, Programs
from .syncs import SyncGate

GOAL_SECONDS = 5.0
# A client's first new connection can reach the failed member again, before the balancer's next probe.
BALANCED_GOAL_SECONDS: float = 6.0
# A client that misses the limit is observed for this much longer.
OVERTIME_SECONDS = 5.0
POLL_SECONDS = 0.05
# The backlog takes at least 24 s over the slow link.
LINK_BYTES_PER_SECOND, BACKLOG_PUTS, BACKLOG_VALUE = 128 << 10, 96, "x" * (32 << 10)


@dataclass(frozen=True)
class Drill:
    description: str
    fault: Literal["disk", "link", "freeze", "cut"]
    strikes_leader: bool = False

    def covers(self, client: str) -> bool:
        """etcdctl moves only if its member sends it away."""
        return self.fault in ("disk", "link") or not client.startswith("etcdctl")


DRILLS = {
    "clients-stalled": Drill("a follower's syncs do not return", "disk"),
    "clients-lagging": Drill("a follower catches up on 3 MiB at 128 KiB/s", "link"),
    "clients-frozen": Drill("SIGSTOP to a follower", "freeze"),
    "clients-cut-off": Drill("a follower is cut off from its peers", "cut"),
    "clients-leader-frozen": Drill("SIGSTOP to the leader", "freeze", strikes_leader=True),
    "clients-leader-cut-off": Drill("the leader is cut off from its peers", "cut", strikes_leader=True),
}


@dataclass
class Outcome:
    seconds: dict[str, float | None]
    """From the fault until each waiting client reacted; None if it did not."""
    commands: dict[str, bool]
    counts: dict[str, int]
    """They have no part in the verdict."""

    def cells(self, limit: float) -> dict[str, str]:
        never = f"over {limit + OVERTIME_SECONDS:g} s"
        times = {name: never if took is None else f"{took:.1f} s" for name, took in self.seconds.items()}
        commands = {name: "ok" if is_ok else "wrong" for name, is_ok in self.commands.items()}
        return times | commands | {name: f"{count:,}" for name, count in self.counts.items()}

    def misses(self, limit: float) -> list[str]:
        late = [name for name, took in self.seconds.items() if took is None or took > limit]
        return late + [name for name, is_ok in self.commands.items() if not is_ok]


def goal_seconds(is_balanced: bool) -> float:
    return BALANCED_GOAL_SECONDS if is_balanced else GOAL_SECONDS


async def _inject(drill: Drill, cluster: Cluster, victim: Member, gate: SyncGate | None, limit: float) -> None:
    puts = BACKLOG_PUTS
    if gate:
        gate.is_hung = True
    elif drill.fault == "link":
        cluster.network.bytes_per_second[victim.name] = LINK_BYTES_PER_SECOND
        # The backlog must outlast the observation, or a client that stays would pass.
        puts = max(puts, int((limit + 2 * OVERTIME_SECONDS) * LINK_BYTES_PER_SECOND / len(BACKLOG_VALUE)))
    elif drill.fault == "freeze":
        victim.send(signal.SIGSTOP)
    else:
        cluster.network.partition([victim.name], cluster.names_except([victim]))
    if drill.fault in ("disk", "link"):
        # A member can apply a few entries that its disk lacks.
        for _ in range(puts):
            await cluster.members[0].client.put("drill/backlog", BACKLOG_VALUE)


async def _time(check: Check, start: float, limit: float) -> float | None:
    while time.monotonic() < start + limit + OVERTIME_SECONDS:
        with contextlib.suppress(RequestFailed):
            if await check():
                return time.monotonic() - start
        await asyncio.sleep(POLL_SECONDS)
    return None


async def _count_retries(counter: CallCounter | None, start: float, seconds: float) -> dict[str, int]:
    if not counter:
        return {}
    await asyncio.sleep(start + seconds - time.monotonic())
    counts: dict[str, int] = {"retries": counter.calls, "connections": counter.connections}
    return {f"lone etcdctl watch, {name} in {seconds:g} s": count for name, count in counts.items()}


async def _measure(
    drill: Drill, cluster: Cluster, ours: Path, etcdctl: Path | None, limit: float, is_balanced: bool
) -> Outcome:
    leader = cluster.members[0]
    victim = leader if drill.strikes_leader else cluster.members[-1]
    gate = SyncGate(cluster.resources) if drill.fault == "disk" else None
    victim.before_exec = gate.attach if gate else None
    if LIMITS.is_patient and not drill.covers("etcdctl"):
        # It would use up the whole limit, and has no part in the verdict.
        etcdctl = None
    async with cluster.running():
        await cluster.move_leader(leader)
        programs = Programs(cluster, victim, ours, etcdctl, is_balanced)
        await programs.start()
        counts_retries: bool = drill.covers("etcdctl") and not LIMITS.is_patient
        lone = await programs.start_lone_watch(etcdctl) if etcdctl and counts_retries else None
        await programs.start_balancing()
        start = time.monotonic()
        await _inject(drill, cluster, victim, gate, limit)
        await programs.change()
        retries = asyncio.create_task(_count_retries(lone, start, limit + OVERTIME_SECONDS))
        times = asyncio.gather(*(_time(check, start, limit) for check in programs.checks.values()))
        await asyncio.sleep(start + goal_seconds(is_balanced) - time.monotonic())
        if LIMITS.is_patient:
            # Once the clients have left, the member has noticed its fault.
            await times
        commands = await programs.run_commands()
        return Outcome(dict(zip(programs.checks, await times, strict=True)), commands, await retries)


async def run(
    server: Server, directory: Path, names: list[str], ours: Path, etcdctl: Path | None, limit: float, is_balanced: bool
) -> bool:
    """Returns whether every client that the goal covers reacted within `limit`. `ours` has kvctl and kvagent."""
    for program in (ours / "kvctl", ours / "kvagent"):
        if not program.exists():
            raise DrillError(f"{program} is missing; build it, or omit --bin")
    if not etcdctl:
        print("SKIPPED etcdctl: it is not on PATH")
    outcomes: dict[str, Outcome] = {}
    for number, name in enumerate(names, 1):
        print(f"[{number}/{len(names)}] {name}: {DRILLS[name].description}", flush=True)
        cluster = Cluster(server, directory / name, [Placement("a")] * 3)
        try:
            with cluster.resources:
                outcomes[name] = await _measure(DRILLS[name], cluster, ours, etcdctl, limit, is_balanced)
        except Skipped as reason:
            print(f"SKIPPED {name}: {reason}")
    if not outcomes:
        raise DrillError("every selected drill was skipped; choose another")
    columns = [outcome.cells(limit) for outcome in outcomes.values()]
    rows = [["client", *(name.removeprefix("clients-") for name in outcomes)]]
    rows += [[client, *(column.get(client, "-") for column in columns)] for client in max(columns, key=len)]
    print(f"\n{report.table(rows)}\n")
    document = {name: vars(outcome) for name, outcome in outcomes.items()}
    (directory / "results.json").write_text(json.dumps(document, indent=2) + "\n")
    broken = [
        f"BROKEN {name}, {client}: {outcome.cells(limit)[client]}"
        for name, outcome in outcomes.items() for client in outcome.misses(limit) if DRILLS[name].covers(client)
    ]
    for line in broken:
        print(line)
    return not broken
