"""Results as text and as JSON."""

import os
from collections.abc import Sequence

from .gateway import Json
from .runner import COUNTED, Result

MAX_EXAMPLES = 3


def milliseconds(seconds: float | None) -> str:
    if seconds is None:
        return "-"
    return f"{seconds * 1000:.1f} ms" if seconds < 0.01 else f"{seconds * 1000:,.0f} ms"


def load_average() -> str:
    return f"load average {os.getloadavg()[0]:.1f} on {len(os.sched_getaffinity(0))} cores"


def table(rows: Sequence[Sequence[str]]) -> str:
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return "\n".join(
        "  ".join([row[0].ljust(widths[0]), *map(str.rjust, row[1:], widths[1:])]) for row in rows)


def summary(results: Sequence[Result]) -> str:
    rows = [["drill", "no writes", "put p99", "failed puts", *COUNTED]]
    for result in results:
        start, end = result.gap
        rows.append([
            result.name, milliseconds(end - start), milliseconds(result.p99_seconds),
            f"{result.failed_majority_writes}/{len(result.majority_writes)}",
            *(str(len(result.violations[kind])) if kind in result.violations else "?" for kind in COUNTED),
        ])
    return table(rows)


def violations(result: Result) -> list[str]:
    return [
        f"BROKEN {result.name}, {kind}: {line}"
        for kind, lines in result.violations.items() for line in lines[:MAX_EXAMPLES]
    ]


def as_json(result: Result) -> Json:
    history, (start, end) = result.history, result.gap
    return {
        "name": result.name, "secondsWithoutWrites": end - start, "putP99Seconds": result.p99_seconds,
        "leaderDuringFault": result.leader, "acknowledgedPuts": len(history.acknowledged),
        "failedPuts": result.failed_writes, "majorityPuts": len(result.majority_writes),
        "failedMajorityPuts": result.failed_majority_writes, "reads": len(history.reads),
        "events": sum(map(len, history.events.values())), "leases": len(history.leases),
        "expiredLeases": sum(lease.gone_at is not None for lease in history.leases),
        "violations": result.violations,
    }
