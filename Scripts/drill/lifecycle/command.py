"""The options and the report of `Scripts/cluster.sh drill life-cycle`."""

import argparse
import asyncio
import dataclasses
import json
import os
import re
import shutil
import statistics
from pathlib import Path
from typing import NamedTuple

from .. import DrillError
from ..cluster import Server
from ..limits import HANG_SECONDS, LIMITS
from . import plan
from .events import EVENTS
from .timing import GOAL_SECONDS
from .trial import Outcome, Trial

NAME = "life-cycle"
DEFAULT_LENGTH, MAX_PRINTED_FAILURES = 5, 12
# Starting a system takes much more CPU time than running it.
STAGGER_SECONDS = 3


class Case(NamedTuple):
    label: str
    plan: plan.Plan
    arguments: str


def _seeds(text: str) -> range:
    match = re.fullmatch(r"(\d+)(?:-(\d+))?", text)
    if not match or not (seeds := range(int(match[1]), int(match[2] or match[1]) + 1)):
        raise argparse.ArgumentTypeError("use a number, or a rising range such as 1-100")
    return seeds


def _count(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError("use a number of at least 1")
    return int(text)


def _rounds(text: str) -> list[list[str]]:
    if text == "each":
        return [[name] for name in EVENTS]
    for name in text.split("+"):
        if name not in EVENTS:
            raise argparse.ArgumentTypeError(f"there is no event {name!r}; use {', '.join(EVENTS)} or each")
    return [text.split("+")]


def event_lines() -> list[str]:
    return [f"  {name:21}{event.description}" for name, event in EVENTS.items()]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group(f"options of {NAME}")
    group.add_argument("--seeds", type=_seeds, metavar="A-B", help="run each seed on a new cluster (default: 1)")
    group.add_argument("--length", type=_count, metavar="N", help=f"events per seed (default: {DEFAULT_LENGTH})")
    group.add_argument(
        "--event", type=_rounds, action="extend", metavar="NAME",
        help="run only this event (repeatable); NAME+NAME overlaps two, and `each` runs every event separately")
    group.add_argument("--jobs", type=_count, metavar="N", help="seeds to run in parallel (default: 1)")


def check_arguments(parser: argparse.ArgumentParser, options: argparse.Namespace) -> None:
    if NAME not in options.names:
        if options.seeds or options.length or options.event or options.jobs:
            parser.error(f"--seeds, --length, --event and --jobs apply only to {NAME}")
    elif len(options.names) > 1 or options.etcd or options.seconds is not None:
        parser.error(f"{NAME} runs alone, without other names, --etcd or --seconds")
    elif options.length and options.event:
        parser.error("give either --length or --event")


def _cases(options: argparse.Namespace) -> list[Case]:
    cases, length = {}, options.length or DEFAULT_LENGTH
    for seed in options.seeds or [1]:
        for names in options.event or [[]]:
            label = "-".join([f"seed-{seed}", *names])
            choice = f"--event {'+'.join(names)}" if names else f"--length {length}"
            arguments = f"--seeds {seed} {choice}{' --patient' * options.patient}"
            cases[label] = Case(label, plan.choose(seed, length, names), arguments)
    return list(cases.values())


def _report(case: Case, outcome: Outcome, directory: Path) -> str:
    if outcome.error:
        return f"NOT RUN {case.label}: {outcome.error}"
    if not outcome.failures:
        return f"ok {case.label}: " + ", then ".join(
            f"{each.events} {each.counted_seconds:.0f} s ({each.seconds:.0f} s)" for each in outcome.rounds)
    omitted = len(outcome.failures) - MAX_PRINTED_FAILURES
    return "\n  ".join([
        f"BROKEN {case.label}: {plan.describe(case.plan)}", *outcome.actions, *outcome.failures[:MAX_PRINTED_FAILURES],
        *([f"and {omitted} more in results.json"] if omitted > 0 else []), f"Logs and data: {directory}",
        f"To repeat: Scripts/cluster.sh drill {NAME} {case.arguments}"])


def _summary(outcomes: dict[str, Outcome]) -> str:
    passed = {label: outcome for label, outcome in outcomes.items() if not outcome.failures and not outcome.error}
    lines = [f"{len(passed)} of {len(outcomes)} passed, with {sum(os.times()[:4]) / len(outcomes):.1f} s of CPU each."]
    if times := [(each.counted_seconds, label, each.slowest) for label in passed for each in passed[label].rounds]:
        seconds, label, subject = max(times)
        lines.append(
            f"Their recovery: median {statistics.median(each[0] for each in times):.0f} s, goal {GOAL_SECONDS} s, "
            f"longest {seconds:.0f} s ({label}: {subject}).")
    if failed := [label for label in outcomes if label not in passed]:
        lines.append(f"Failed: {', '.join(failed)}")
    return "\n".join(lines)


async def run(server: Server, directory: Path, options: argparse.Namespace) -> bool:
    """Returns whether every system recovered."""
    for name in ("kvctl", "kvagent"):
        if not (server.program.parent / name).exists():
            raise DrillError(f"{name} is missing; build it, or omit --bin")
    if not (server.program.parent / "greeter").exists():
        print("The Swift example is left out, because greeter is missing; build it, or omit --bin.")
    if not shutil.which("openssl"):
        raise DrillError("openssl is missing; install version 3 or later")
    # The operator's own steps are not timed, and may have to wait for an overlapping fault.
    LIMITS.wait_seconds = HANG_SECONDS
    cases = _cases(options)
    pending = iter(cases)
    outcomes: dict[str, Outcome] = {}
    print("Times are from the cause's end until all was right; in brackets, with the documented waits.", flush=True)

    async def work(job: int) -> None:
        await asyncio.sleep(job * STAGGER_SECONDS)
        for case in pending:
            outcomes[case.label] = await Trial(server, directory / case.label, not options.patient).run(case.plan)
            print(_report(case, outcomes[case.label], directory / case.label), flush=True)
            (directory / "results.json").write_text(json.dumps(outcomes, default=dataclasses.asdict, indent=2) + "\n")

    try:
        async with asyncio.TaskGroup() as group:
            for job in range(min(options.jobs or 1, len(cases))):
                group.create_task(work(job))
    finally:
        if outcomes:
            print(f"\n{_summary(outcomes)}")
    if any(outcome.failures for outcome in outcomes.values()):
        return False
    if any(outcome.error for outcome in outcomes.values()):
        raise DrillError(f"a system did not start; see the logs in {directory}, or use fewer --jobs")
    return True
