"""For each subject: where the manual has its figures, which script measures them, and the margin."""

import functools
import json
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from . import tables
from .tables import CannotRun
from .verdict import Margin, Run
from .workspace import ROOT, Workspace

DRILLS: str = "Scripts/drill/README.md"
#: How many times better than etcd 3.5.1 Martlet is in each workload.
LEADS: str = "Benchmarks/advertised/leads.json"
METHODS: str = "Benchmarks/README.md"
PERFORMANCE: str = "docs/reference/performance.md"
#: The drills and crowd.sh exit with 1 if they miss a goal of their own. Their results are still complete.
MEASURED: tuple[int, ...] = (0, 1)


@dataclass(frozen=True)
class Part:
    name: str
    description: str
    margin: Margin
    advertised: Callable[[], dict[str, float]]
    measure: Callable[[Workspace], Run]


def manual(page: str, heading: str) -> dict[str, float]:
    """Only a dash may stand for no figure, so that rewording a cell cannot end its check."""
    text = (ROOT / page).read_text(encoding="utf-8")
    for row, cell in tables.column(text, heading).items():
        if tables.number(cell) is None and not cell.startswith("–"):
            raise CannotRun(f"{page}: {heading!r} of {row!r} must start with a number or a dash")
    return tables.numbers(text, heading)


def drill(workspace: Workspace, *arguments: str) -> tuple[Any, list[str]]:
    """Returns the results, and the lines about broken guarantees and skipped drills."""
    output = workspace.run(
        "Scripts/cluster.sh", "drill", *arguments, "--bin", workspace.programs, "--dir", workspace.directory,
        codes=MEASURED)
    (results,) = workspace.directory.glob("drills/*/results.json")
    faults = [line for line in output.splitlines() if line.startswith(("BROKEN", "SKIPPED"))]
    return json.loads(results.read_text()), faults


def measure_failover(workspace: Workspace) -> Run:
    results, faults = drill(workspace)
    return Run({each["name"]: 1000 * each["secondsWithoutWrites"] for each in results["drills"]}, faults)


#: The manual's columns, and how the names of their clients start.
CLIENT_COLUMNS: dict[str, tuple[str, ...]] = {
    "Our subscribers": ("kvctl run", "kvctl watch", "kvagent"),
    "kvctl lock": ("kvctl lock",),
    "etcdctl watch, lock": ("etcdctl",),
}


def advertised_recovery() -> dict[str, float]:
    return {
        f"clients-{fault.lower().replace(' ', '-')}: {heading}": seconds
        for heading in CLIENT_COLUMNS for fault, seconds in manual(DRILLS, heading).items()
    }


def measure_recovery(workspace: Workspace, options: tuple[str, ...] = ()) -> Run:
    results, faults = drill(workspace, "clients", *options)
    figures: dict[str, float] = {}
    for name, outcome in results.items():
        for heading, prefixes in CLIENT_COLUMNS.items():
            times = [seconds for client, seconds in outcome["seconds"].items() if client.startswith(prefixes)]
            if times and None not in times:
                figures[f"{name}: {heading}"] = max(times)
    return Run(figures, faults)


def measure_stalls(workspace: Workspace) -> Run:
    output = workspace.run("Benchmarks/stalls.sh", "--bin", workspace.programs)
    return Run(tables.numbers(output, "Longest read, ms"))


def measure_expiry(workspace: Workspace) -> Run:
    output = workspace.run("Benchmarks/crowd.sh", "--system", "martlet", "--bin", workspace.programs, codes=MEASURED)
    lost = [crowd for crowd, count in tables.numbers(output, "Leases lost").items() if count]
    return Run(tables.numbers(output, "Latest expiry"), [f"{crowd}: a renewed lease expired" for crowd in lost])


@dataclass(frozen=True)
class Comparison:
    #: The row of the manual and of LEADS.
    row: str
    #: The names that compare.sh gives to the workload and to its figure.
    work: str
    figure: str
    is_latency: bool = False

    def lead(self, ratio: float) -> float:
        """How many times better than etcd Martlet is, given the ratio of its figure to etcd's."""
        return 1 / ratio if self.is_latency else ratio


#: The rows that are measured in alternating rounds. The others are single runs, and take minutes each.
COMPARISONS: list[Comparison] = [
    Comparison("put, 64 connections × 16 streams", "put-64x16", "rate"),
    Comparison("put, 64 × 1", "put-64x1", "rate"),
    Comparison("put, 1 × 1, median latency", "put-1x1", "median", is_latency=True),
    Comparison("put of 100 KB, 16 × 1", "put-100k", "rate"),
    Comparison("linearizable range, 64 × 16", "range-64x16", "rate"),
    Comparison("linearizable range, 64 × 1", "range-64x1", "rate"),
    Comparison("linearizable range, 1 × 1, median latency", "range-1x1", "median", is_latency=True),
    Comparison("1,000 watchers of one key, latency to the last watcher, p99", "watch-1000", "p99", is_latency=True),
    Comparison("put with mTLS and authentication, 64 × 16", "secure", "put"),
    Comparison("range with mTLS and authentication, 64 × 16", "secure", "range"),
]


def advertised_leads() -> dict[str, float]:
    # A lead over one version of etcd says nothing about the lead over another.
    leads = json.loads((ROOT / LEADS).read_bytes())
    try:
        return {each.row: leads[each.row] for each in COMPARISONS}
    except KeyError as row:
        raise CannotRun(f"{LEADS} has no row {row}; update Benchmarks/advertised/parts.py") from None


def measure_leads(workspace: Workspace) -> Run:
    results = workspace.directory / "results.json"
    workspace.run(
        "Benchmarks/compare.sh", "--kvserver", workspace.programs / "kvserver", "--json", results,
        *(f"--only={each.work}" for each in COMPARISONS))
    ratios = {(line["work"], line["figure"]): line["ratio"] for line in json.loads(results.read_bytes())}
    return Run({each.row: each.lead(ratios[each.work, each.figure]) for each in COMPARISONS})


def measure_commands(workspace: Workspace) -> Run:
    # The build for development has an unoptimized kvctl, so the script then installs another.
    is_unoptimized = (workspace.programs / "kvctl").resolve() == (ROOT / ".build/release/kvctl").resolve()
    output = workspace.run("Benchmarks/commands.sh", *([] if is_unoptimized else ["--bin", str(workspace.programs)]))
    return Run(tables.numbers(output, "Ratio"))


PARTS: list[Part] = [
    # Half an election timeout: a failover that needs one more timeout than it should is a miss.
    Part(
        "failover", "the time without writes in each drill", Margin("ms", added=500),
        lambda: manual(DRILLS, "No writes"), measure_failover),
    Part(
        "clients", "the time until clients have left a failed member", Margin("s", added=0.75),
        advertised_recovery, measure_recovery),
    Part(
        "balancer", "the same for clients behind one address", Margin("s", added=1),
        advertised_recovery, functools.partial(measure_recovery, options=("--balancer",))),
    Part(
        "stalls", "the longest read during large operations", Margin("ms", factor=2, added=20),
        lambda: manual(PERFORMANCE, "Longest read, ms"), measure_stalls),
    # An expiry is a write, and may take as long as the crowds' goal allows a put.
    Part(
        "leases", "the latest lease expiry under each crowd", Margin("ms", added=250),
        lambda: manual(METHODS, "Latest expiry, ms"), measure_expiry),
    Part(
        "etcd", "the lead over etcd in throughput and latency", Margin("×", factor=0.65, is_minimum=True),
        advertised_leads, measure_leads),
    Part(
        "kvctl", "the CPU time of commands, relative to other programs", Margin("×", factor=1.5),
        lambda: manual(PERFORMANCE, "Ratio"), measure_commands),
]
