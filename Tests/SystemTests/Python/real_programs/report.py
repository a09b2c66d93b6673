"""Judges the results, compares them with those of the release, and prints the table."""

import dataclasses

from real_programs import PATIENCE_SECONDS
from real_programs.traffic import Counts

COLUMNS = "REQUESTS", "FAILED", "REJECTED", "STALE", "OUTAGE"


@dataclasses.dataclass
class Result:
    counts: Counts
    # The description of each kind of fault.
    faults: dict[str, str] = dataclasses.field(default_factory=dict)
    logs: str = ""

    def judge_requests(self) -> None:
        """Stale responses are no fault by themselves: every program takes a moment to load its files."""
        if self.counts.rejected:
            self.faults["rejected"] = f"{self.counts.rejected} responses had a rejected value"
        if self.counts.unexcused:
            self.faults["failed"] = f"{self.counts.unexcused} requests failed at an instance that should have served"

    def verdict(self) -> str:
        return ",".join(sorted(self.faults)).upper() or "ok"

    def columns(self) -> list[str]:
        counts = self.counts
        return [self.verdict(), *map(str, (counts.requests, counts.failed, counts.rejected, counts.stale)),
                f"{counts.outage_seconds:.0f} s"]


def regressions(new: Result, released: Result) -> list[str]:
    """Counts of requests vary with the load, so only kinds of faults and large differences in time are compared."""
    found = sorted(new.faults.keys() - released.faults.keys())
    if new.counts.outage_seconds > 2 * released.counts.outage_seconds + PATIENCE_SECONDS:
        found.append("outage")
    return found


def table(rows: list[list[str]]) -> str:
    """A row's last entry does not widen its column."""
    widths = [max(len(row[index]) for row in rows if index < len(row) - 1) for index in range(len(rows[0]) - 1)]
    return "\n".join("  ".join([*map(str.ljust, row[:-1], widths), row[-1]]).rstrip() for row in rows)


def report(cells: list, new: dict, released: dict | None) -> bool:
    """Returns whether the new programs have passed. A fault that the release has too is still a failure."""
    rows = [["PROGRAM", "DELIVERER", "SCENARIO", "NEW", *COLUMNS]]
    if released is not None:
        rows[0] += ["RELEASED", *COLUMNS, "WORSE"]
    failures = []
    for cell in cells:
        row = [cell.program, cell.deliverer, cell.scenario]
        if reason := cell.exception():
            rows.append([*row, f"does not apply: {reason}"])
            continue
        result, worse = new[cell], []
        row += result.columns()
        if released is not None:
            worse = regressions(result, released[cell])
            row += [*released[cell].columns(), ",".join(worse)]
        rows.append(row)
        if result.faults or worse:
            print(f"=== {cell}\n{result.logs}")
            failures += [f"failed: {cell}: {detail}" for detail in result.faults.values()]
            failures += [f"worse than the release: {cell}: {kind}" for kind in worse]
    print(table(rows), *failures, sep="\n")
    return not failures
