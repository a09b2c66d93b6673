"""Measurements of Martlet on two sites in one city and a far site."""

import asyncio
import contextlib
import math
import signal
import statistics
import subprocess
import time
from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from . import DrillError, checks
from .cluster import Cluster, Member, Placement, Server, eventually
from .history import Write
from .report import milliseconds, table
from .system import spawn
from .workload import WRITES_PREFIX, Workload

CITY_A, CITY_B, FAR = SITES = ("city-a", "city-b", "far")
CITY_ROUND_TRIP_SECONDS, FAR_ROUND_TRIP_SECONDS = 0.002, 0.05
# By site. With the second, leadership must return to city-a after each restart.
EQUAL_CITY, RANKED_CITY = (50, 50, 0), (100, 50, 0)
LAYOUTS = {
    "1+1+1": [CITY_A, CITY_B, FAR],
    "2+2+1": [CITY_A, CITY_A, CITY_B, CITY_B, FAR],
    "2+1+learner": [CITY_A, CITY_A, CITY_B, FAR],
}
SETTLE_SECONDS = 10
RESTARTS_PER_CLUSTER = 4
LATENCY_SAMPLES = 100
OUTAGE_SECONDS = 6
DISASTER_WRITES_PER_SECOND = 200


def round_trip(site: str, other: str) -> float:
    if site == other:
        return 0
    return FAR_ROUND_TRIP_SECONDS if FAR in (site, other) else CITY_ROUND_TRIP_SECONDS


def _cluster(server: Server, directory: Path, layout: str, priorities: tuple[int, ...] = EQUAL_CITY) -> Cluster:
    placements = [
        Placement(
            site, ("--zone", site, "--leader-priority", str(priorities[SITES.index(site)])) if priorities else (),
            is_learner=site == FAR and layout.endswith("learner"))
        for site in LAYOUTS[layout]
    ]
    return Cluster(server, directory, placements, round_trip)


@contextlib.asynccontextmanager
async def _writing(members: Sequence[Member], name: str, per_second: float) -> AsyncIterator[Workload]:
    workload = Workload(members, name)
    workload.start_writers(per_second)
    try:
        yield workload
    finally:
        await workload.close()


def _latencies(writes: Sequence[Write], since: float) -> list[float]:
    return [write.end - write.start for write in writes if write.start > since]


@dataclass
class _Leadership:
    settled: Counter[str] = field(default_factory=Counter)
    far_seconds: list[float] = field(default_factory=list)
    """For each restart after which the far member led at all, how long it did."""
    puts: list[float] = field(default_factory=list)
    lost: int = 0


async def _restart_leaders(cluster: Cluster, number: signal.Signals, restarts: int, found: _Leadership) -> None:
    async with cluster.running(), _writing(cluster.site(CITY_A) + cluster.site(CITY_B), "city", 10) as workload:
        for _ in range(restarts):
            leader = await cluster.leader()
            await cluster.stop(leader, number)
            await cluster.leader()
            await cluster.start(leader)
            last = time.monotonic()
            deadline, far_seconds = last + SETTLE_SECONDS, 0.0
            while last < deadline:
                current = await cluster.current_leader()
                await asyncio.sleep(0.2)
                if current and current.placement.site == FAR:
                    far_seconds += time.monotonic() - last
                last = time.monotonic()
            found.settled[(await cluster.leader()).placement.site] += 1
            found.far_seconds += [far_seconds] if far_seconds else []
            found.puts += _latencies(workload.history.acknowledged, deadline - 1)
        await workload.finish_requests()
        stored = {member.name: await member.client.contents(WRITES_PREFIX) for member in cluster.members}
        found.lost += len(checks.lost_writes(workload.history.acknowledged, stored))


async def leadership(server: Server, directory: Path, restarts: int) -> bool:
    """Prints where leadership settles after leader restarts. Returns whether no write was lost."""
    cases = {
        (priorities, number): _Leadership()
        for priorities in ((), EQUAL_CITY, RANKED_CITY) for number in (signal.SIGKILL, signal.SIGTERM)
    }
    # Member IDs break ties between candidates, so one cluster would repeat one outcome.
    for done in range(0, restarts, RESTARTS_PER_CLUSTER):
        count = min(RESTARTS_PER_CLUSTER, restarts - done)
        print(f"restarts {done + 1} to {done + count} of {restarts}", flush=True)
        await asyncio.gather(*(
            _restart_leaders(
                _cluster(server, directory / f"{done}-{case}", "1+1+1", priorities),
                number, count, found)
            for case, ((priorities, number), found) in enumerate(cases.items())))
    rows = [["priorities", "signal", *SITES, "far led at all", "for at most", "put p50", "put p90", "lost writes"]]
    for (priorities, number), found in cases.items():
        rows.append([
            "/".join(map(str, priorities)) or "none", number.name,
            *(str(found.settled[site]) for site in SITES), str(len(found.far_seconds)),
            f"{max(found.far_seconds):.1f} s" if found.far_seconds else "-",
            *(milliseconds(checks.percentile(found.puts, fraction)) for fraction in (0.5, 0.9)), str(found.lost),
        ])
    print(f"\nThe leader's site {SETTLE_SECONDS} s after each of {restarts} restarts:\n{table(rows)}")
    return not any(found.lost for found in cases.values())


Samples = defaultdict[str, list[float]]


async def _measure_latency(cluster: Cluster, samples: Samples) -> None:
    await cluster.move_leader(cluster.site(CITY_A)[0])
    for site in (CITY_A, CITY_B):
        client = cluster.site(site)[0].client
        for number in range(LATENCY_SAMPLES):
            start = time.monotonic()
            await client.put("drill/latency", str(number))
            written = time.monotonic()
            await client.get("drill/latency")
            samples[f"put {site}"].append(written - start)
            samples[f"read {site}"].append(time.monotonic() - written)


async def _lose_site(cluster: Cluster, site: str, samples: Samples) -> int:
    """Powers off the leader's site. Returns the number of acknowledged writes that were lost."""
    await cluster.move_leader(cluster.site(site)[0])
    survivors = cluster.site(CITY_B if site == CITY_A else CITY_A)
    async with _writing(survivors, site, 100) as workload:
        await asyncio.sleep(0.5)
        start = time.monotonic()
        await cluster.power_off(cluster.site(site))
        await asyncio.sleep(OUTAGE_SECONDS)
        end = time.monotonic()
        gap_start, gap_end = checks.longest_gap(workload.history, start, end)
        samples[f"gap {site}"].append(gap_end - gap_start if gap_end < end else math.inf)
        samples[f"put without {site}"] += _latencies(workload.history.acknowledged, gap_end)
    await cluster.heal()
    await cluster.serving(cluster.members)
    stored = {member.name: await member.client.contents(WRITES_PREFIX) for member in cluster.voters}
    return len(checks.lost_writes(workload.history.acknowledged, stored))


async def _restore(cluster: Cluster, source: Member) -> dict[str, str]:
    """The keys of a new cluster that is restored from a member's data directory."""
    await cluster.stop(source, signal.SIGKILL)
    restored = Cluster(cluster.server, cluster.directory / "restored", [Placement(FAR)])
    member = restored.members[0]
    command = [
        str(cluster.server.program.with_name("kvctl")), "snapshot", "restore", str(source.data), "--name", member.name,
        "--data-dir", str(member.data), "--initial-cluster", f"{member.name}={member.peer_url}", "--no-fence",
    ]
    with spawn(command, subprocess.PIPE) as process:
        errors = process.communicate()[1].decode(errors="replace").strip()
    if process.returncode:
        raise DrillError(f"kvctl snapshot restore failed: {errors}")
    async with restored.running():
        return await member.client.contents(WRITES_PREFIX)


async def _lose_city(cluster: Cluster, samples: Samples) -> None:
    city, far = cluster.site(CITY_A) + cluster.site(CITY_B), cluster.site(FAR)[0]
    await cluster.move_leader(city[0])
    async with _writing(city[:1], "disaster", DISASTER_WRITES_PER_SECOND) as workload:
        await asyncio.sleep(2)
        moment = time.monotonic()
        await cluster.power_off(city)
        await workload.finish_requests()
    acknowledged = workload.history.acknowledged
    if not acknowledged:
        raise DrillError(f"no write was acknowledged before the city was lost; see {cluster.directory}")
    # The far member writes what has already reached it long before an operator could act.
    await asyncio.sleep(1)
    applied = await eventually("the far member's keys", lambda: far.client.contents(WRITES_PREFIX, serializable=True))
    samples["unapplied"].append(len(checks.lost_writes(acknowledged, {far.name: applied})))
    lost = checks.lost_writes(acknowledged, {far.name: await _restore(cluster, far)})
    samples["lost"].append(len(lost))
    samples["lost seconds"].append(max([0, *(moment - write.end for write in lost)]))


def _layout_table(results: dict[str, Samples]) -> str:
    def latency(values: list[float]) -> str:
        return " / ".join(milliseconds(checks.percentile(values, fraction)) for fraction in (0.5, 0.99))

    def duration(values: list[float]) -> str:
        pair = statistics.median(values), max(values)
        return " / ".join(f"over {OUTAGE_SECONDS} s" if math.isinf(value) else milliseconds(value) for value in pair)

    def count(values: list[float]) -> str:
        return f"{statistics.median(values):g} / {max(values):g}"

    lines = [
        (f"put in {CITY_A}, with the leader (p50 / p99)", f"put {CITY_A}", latency),
        (f"put in {CITY_B}", f"put {CITY_B}", latency),
        (f"linearizable read in {CITY_A}", f"read {CITY_A}", latency),
        (f"linearizable read in {CITY_B}", f"read {CITY_B}", latency),
        (f"no writes after losing the leader's {CITY_A} (median / max)", f"gap {CITY_A}", duration),
        (f"no writes after losing the leader's {CITY_B}", f"gap {CITY_B}", duration),
        (f"put without {CITY_A} (p50 / p99)", f"put without {CITY_A}", latency),
        (f"put without {CITY_B}", f"put without {CITY_B}", latency),
        ("city lost: writes not applied on the far member (median / max)", "unapplied", count),
        ("city lost: writes missing after a restore from it", "lost", count),
        ("city lost: age of the oldest missing write", "lost seconds", duration),
    ]
    return table(
        [["", *results]] + [[label, *(show(found[key]) for found in results.values())] for label, key, show in lines])


async def layouts(server: Server, directory: Path, trials: int) -> bool:
    """Prints latency, recovery time and data loss per layout. Returns whether one site's loss lost no write."""
    results: dict[str, Samples] = {layout: defaultdict(list) for layout in LAYOUTS}
    lost = 0
    for trial in range(1, trials + 1):
        for layout, samples in results.items():
            print(f"trial {trial} of {trials}: {layout}", flush=True)
            async with _cluster(server, directory / f"{trial}-{layout}", layout).running() as cluster:
                await _measure_latency(cluster, samples)
                for site in (CITY_A, CITY_B):
                    lost += await _lose_site(cluster, site, samples)
                await _lose_city(cluster, samples)
    print(f"\n{_layout_table(results)}\nAcknowledged writes lost with a single site: {lost}")
    return lost == 0
