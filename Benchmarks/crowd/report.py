"""The goals, and the results as a Markdown table."""

from collections.abc import Sequence
from dataclasses import dataclass

from .crowds import Nobody
from .modest import TIMEOUT_SECONDS
from .trial import Result

MAX_LATENESS_SECONDS, MAX_READ_SECONDS, MAX_PUT_SECONDS = 1.0, 0.05, 0.25
COLUMNS = [
    "Crowd", "System", "Elections", "Leases lost", "Latest expiry", "Read p99", "Put p99", "Failures",
    "Peak RSS (growth)", "Crowd served", "Missed goals",
]


@dataclass(frozen=True)
class Goals:
    budget_bytes: int
    is_ordinary: bool
    """Whether the bursts are small enough that they must be served in full."""

    def missed(self, result: Result, etcd: Result | None) -> list[str]:
        client = result.client
        is_missed = {
            "election": result.elections != 0,
            "lease lost": client.leases_lost > 0,
            "late expiry": client.is_lease_overdue or (client.lateness_seconds or 0) > MAX_LATENESS_SECONDS,
            "read p99": client.read_p99_seconds >= MAX_READ_SECONDS,
            "put p99": client.put_p99_seconds >= MAX_PUT_SECONDS,
            "failures": client.failures > 0,
            "memory": result.growth_bytes > self.budget_bytes,
            "served": self.is_ordinary and not result.crowd.is_flood and result.served < result.offered,
        }
        if etcd and result.crowd is not Nobody:
            is_missed["reads behind etcd"] = client.read_p99_seconds >= etcd.client.read_p99_seconds
            is_missed["puts behind etcd"] = client.put_p99_seconds >= etcd.client.put_p99_seconds
        return [goal for goal, missed in is_missed.items() if missed] + ([result.incident] if result.incident else [])


def _milliseconds(seconds: float) -> str:
    return f"{seconds * 1000:.1f} ms" if seconds < 0.01 else f"{seconds * 1000:,.0f} ms"


def latency(seconds: float) -> str:
    return "failed" if seconds >= TIMEOUT_SECONDS else _milliseconds(seconds)


def _served(result: Result) -> str:
    if not result.offered:
        return "-" if result.crowd is Nobody else "none"
    # Rounded down, so that 100 % means all.
    share = f"{100 * result.served // result.offered} %"
    if result.crowd.is_flood:
        rate = result.served / result.seconds
        return f"{share}, {rate:,.{1 if rate < 10 else 0}f}/s"
    return f"{share} in {result.seconds:.1f} s" + (f", {result.rejected:,} rejected" if result.rejected else "")


def row(result: Result, missed: Sequence[str]) -> str:
    client = result.client
    lateness = "-" if client.lateness_seconds is None else _milliseconds(client.lateness_seconds)
    return "| " + " | ".join([
        f"`{result.crowd.name}`", result.system, "?" if result.elections is None else str(result.elections),
        str(client.leases_lost), ("over " if client.is_lease_overdue else "") + lateness,
        latency(client.read_p99_seconds), latency(client.put_p99_seconds), f"{client.failures:,}",
        f"{result.peak_bytes / 1e6:,.0f} MB (+{result.growth_bytes / 1e6:,.0f})", _served(result),
        f"**{', '.join(missed)}**" if missed else result.incident or "",
    ]) + " |"


def table(results: Sequence[Result], goals: Goals) -> tuple[str, bool]:
    """The table, and whether Martlet met every goal."""
    etcd = {result.crowd: result for result in results if result.system == "etcd"}
    missed = [[] if result.system == "etcd" else goals.missed(result, etcd.get(result.crowd)) for result in results]
    header = ["| " + " | ".join(COLUMNS) + " |", "|---|---|" + "--:|" * (len(COLUMNS) - 3) + "---|"]
    return "\n".join(header + list(map(row, results, missed))), not any(missed)
