"""Runs generated crowds, and checks the goals and the memory requirement."""

import functools
import sys
from collections.abc import Iterable

from compare.clusters import Cluster

from . import generated, report, trial
from .recipe import Recipe

# Of each member after a failure, without those about single requests.
LOG_LINES: int = 8
LATENCY_GOALS: tuple[str, ...] = ("read p99", "put p99", "late expiry")


def parse(text: str) -> list[int]:
    """For example "1-20,35"."""
    seeds: list[int] = []
    for part in text.split(","):
        first, _, last = part.partition("-")
        if int(first) > int(last or first):
            raise ValueError(part)
        seeds += range(int(first), int(last or first) + 1)
    return seeds


def missed(recipe: Recipe, result: trial.Result, checks_latency: bool) -> list[str]:
    goals: list[str] = report.Goals(sys.maxsize, is_ordinary=False).missed(result, None)
    if not checks_latency or recipe.fault == "paused-quorum":
        goals = [goal for goal in goals if goal not in LATENCY_GOALS]
    if result.peak_bytes > recipe.required_bytes:
        goals.append("memory")
    if recipe.reading == "fast" and result.rejected and not result.served:
        goals.append("served")
    return goals


def run(cluster: Cluster, seeds: Iterable[int], checks_latency: bool) -> bool:
    """Prints a line for each seed, and returns whether all of them met the goals."""
    failed: list[str] = []
    for seed in seeds:
        recipe: Recipe = Recipe.of(seed)
        print(f"seed {seed}: {recipe}: ", end="", flush=True)
        result: trial.Result = trial.run(
            cluster, functools.partial(generated.make, recipe, checks_latency), recipe.seconds, recipe.flags,
            recipe.tls)
        goals: list[str] = missed(recipe, result, checks_latency)
        print(
            f"read p99 {result.client.read_p99_seconds * 1000:.0f} ms, "
            f"put p99 {result.client.put_p99_seconds * 1000:.0f} ms, "
            f"{result.peak_bytes >> 20} of {recipe.required_bytes >> 20} MiB, "
            f"{result.served} served, {result.rejected} refused:",
            "MISSED " + ", ".join(goals) if goals else "ok", flush=True)
        if goals:
            failed.append(str(seed))
            for member in cluster.members:
                lines: list[str] = member.log.read_text(errors="replace").splitlines()
                for line in [line for line in lines if "method=" not in line][-LOG_LINES:]:
                    print(f"  {member.name}: {line}", file=sys.stderr)
    print(f"To repeat the failures: --seeds {','.join(failed)}" if failed else "Every seed met the goals.")
    return not failed
