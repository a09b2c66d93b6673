"""Measures what a request costs all three members, with N and 10 N of a kind of state."""

import asyncio
import contextlib
import subprocess
import sys
import time
from pathlib import Path
from typing import NamedTuple

from compare.clusters import Cluster, Member

from . import protobuf
from .growth_table import BURST, REQUESTS, SERIAL, Session, State, Work, fresh, prepare
from .growth_table import STATES as STATES
from .patience import HANG_SECONDS
from .protobuf import PUT, RANGE, Message
from .rpc import Connection

# All kinds of stored state on one cluster.
TOGETHER: str = "together"
MAX_RATIO: float = 2
CONNECTIONS: int = 3_100
# A cost is the least of its rounds, because a table that doubles or another process can only add to it.
ROUNDS, MAX_ROUNDS = 2, 12
# A lease request costs 2.3 times as much at a follower as at the leader, so a slow sync or a pause must not move the
# leadership. Nor may a token expire. Rare heartbeats add less to a slow round.
MEMBER_FLAGS: list[str] = [
    "--bcrypt-cost=4", "--election-timeout=30000", "--heartbeat-interval=3000", "--auth-token-ttl=3600"]
COUNTER_SOURCE: Path = Path(__file__).with_name("allocated.c")


class Cost(NamedTuple):
    microseconds: float
    allocated: float


def _counter(member: Member) -> Path:
    return Path(member.environment["ALLOCATED_FILE"])


def _spent(cluster: Cluster) -> Cost:
    nanoseconds: int = 0
    for member in cluster.members:
        assert member.process
        # The clock of clock_getcpuclockid(3), which also counts the threads that have exited.
        nanoseconds += time.clock_gettime_ns(~member.process.pid << 3 | 2)
    allocated: int = sum(int.from_bytes(_counter(member).read_bytes(), sys.byteorder) for member in cluster.members)
    return Cost(nanoseconds / 1_000, allocated)


class Comparison:
    def __init__(self, cluster: Cluster, is_timed: bool) -> None:
        self._cluster, self._is_timed = cluster, is_timed
        leader: Member = cluster.leader
        self._members: list[Member] = sorted(cluster.members, key=lambda member: member is not leader)
        self._sessions: list[Session] = []
        self.small: dict[tuple[str, str], Cost] = {}
        self.large: dict[tuple[str, str], Cost] = {}

    def ratio(self, row: tuple[str, str]) -> float:
        small, large = self.small[row], self.large[row]
        return max(large.allocated / small.allocated, self._is_timed * large.microseconds / small.microseconds)

    async def _do(self, work: Work, session: Session, count: int) -> Cost:
        before: Cost = _spent(self._cluster)
        async with asyncio.timeout(HANG_SECONDS):
            await work(session, fresh(count))
            # Each member has then applied the writes.
            for other in self._sessions:
                await other.links[0].call(RANGE, protobuf.get(b"one"))
        return Cost(*((new - old) / count for new, old in zip(_spent(self._cluster), before, strict=True)))

    async def _grow(self, states: list[State], added: int, total: int) -> None:
        history: State = next(state for state in STATES if state.name == "history")
        for state in states:
            sessions: list[Session] = self._sessions[:0 if state is history else 2 if state.is_local else 1]
            # Tokens take longest. In steps, they stay far from the hang limit on a slow machine.
            for count in [state.count] * added if state.name == "tokens" else [added * state.count]:
                await asyncio.gather(*(self._do(state.add, session, count) for session in sessions))
        revision: int = Message(await self._sessions[0].links[0].call(PUT, protobuf.put(b"key/", b""))).revision
        for session in self._sessions:
            session.resumed_from = revision
        await self._do(history.add, self._sessions[0], history.count * (total if history in states else 1))

    async def _measure(self, costs: dict[tuple[str, str], Cost]) -> None:
        # A further round at 10 N can only lower a ratio, which refines the table but changes no verdict.
        least: int = ROUNDS if self._is_timed or costs is self.small else 1
        for name, work in REQUESTS.items():
            for place, session in zip(("leader", "follower"), self._sessions, strict=False):
                rounds: list[Cost] = []
                while len(rounds) < least or (
                        len(rounds) < MAX_ROUNDS and costs is self.large and self.ratio((name, place)) > MAX_RATIO):
                    rounds.append(await self._do(work, session, BURST if name in SERIAL else session.pending or BURST))
                    costs[name, place] = Cost(*map(min, zip(*rounds, strict=True)))

    async def _term(self) -> int | None:
        """None unless the first member leads."""
        status: Message = Message(await self._sessions[0].links[0].call("Maintenance/Status", b""))
        return status.number(6) if status.child(1).number(2) == status.number(4) else None

    async def run(self, states: list[State]) -> None:
        with contextlib.closing(await Connection.open(self._members[0].client_port)) as admin:
            token: bytes = await prepare(admin)
        issued_tokens: dict[bytes, None] = {}
        try:
            for member in self._members:
                links: list[Connection] = [await Connection.open(member.client_port, token) for _ in range(10)]
                self._sessions.append(Session(member.client_port, token, links, issued_tokens))
            term: int | None = await self._term()
            await self._grow(states, 1, 1)
            await self._measure(self.small)
            await self._grow(states, 9, 10)
            await self._measure(self.large)
            if term is None or term != await self._term():
                raise OSError("the leader changed during the measurement, so the costs cannot be compared")
        finally:
            for session in self._sessions:
                for link in session.links + session.kept:
                    link.close()


def run(cluster: Cluster, names: list[str], is_timed: bool) -> bool:
    """Prints the worst row of each state and every row that misses the goal, and returns whether none does."""
    library: Path = cluster.folder.with_name("allocated.so")
    subprocess.run(["cc", "-O2", "-shared", "-fPIC", "-o", library, COUNTER_SOURCE], check=True)
    for member in cluster.members:
        member.argv += MEMBER_FLAGS
        member.environment |= {"LD_PRELOAD": str(library), "ALLOCATED_FILE": str(library.with_name(member.name))}
        _counter(member).write_bytes(bytes(8))
    print("| State | Request | At | CPU at N | at 10 N | Allocated at N | at 10 N | Ratio |")
    print("|---|---|---|" + "--:|" * 5)
    are_met: bool = True
    for name in names or [state.name for state in STATES]:
        states: list[State] = [s for s in STATES if s.name == name or name == TOGETHER and s.name != "pending"]
        try:
            cluster.start_fresh()
            comparison: Comparison = Comparison(cluster, is_timed)
            asyncio.run(comparison.run(states))
        finally:
            cluster.kill()
        rows: list[tuple[str, str]] = sorted(comparison.small, key=comparison.ratio, reverse=True)
        missed: list[tuple[str, str]] = [row for row in rows if comparison.ratio(row) > MAX_RATIO]
        are_met &= not missed
        for row in missed or rows[:1]:
            small, large = comparison.small[row], comparison.large[row]
            print(
                f"| {name} | {row[0]} | {row[1]} | {small.microseconds:,.1f} µs | {large.microseconds:,.1f} µs "
                f"| {small.allocated:,.0f} B | {large.allocated:,.0f} B "
                f"| {comparison.ratio(row):.1f}{' MISSED' if missed else ''} |", flush=True)
    return are_met
