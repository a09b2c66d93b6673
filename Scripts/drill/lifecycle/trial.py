"""Runs one plan on a system of its own."""

import asyncio
import dataclasses
import json
import time
from dataclasses import dataclass, field
from pathlib import Path
from random import Random

from .. import DrillError, Unavailable
from ..cluster import Server
from . import oracle
from .observer import View, observe
from .plan import Plan, Step, describe
from .production import Production
from .record import ROLLING
from .timing import Claims, Recovery

POLL_SECONDS = 1


@dataclass
class Round:
    events: str
    seconds: float
    counted_seconds: float
    slowest: str


@dataclass
class Outcome:
    rounds: list[Round] = field(default_factory=list)
    actions: list[str] = field(default_factory=list)
    failures: list[str] = field(default_factory=list)
    error: str = ""
    """Why the system could not be set up."""


class Trial:
    def __init__(self, server: Server, directory: Path, has_goal: bool) -> None:
        self._system = Production(server, directory)
        self._record = self._system.record
        self._has_goal = has_goal
        self._claims = Claims(self._record, has_goal)
        self._violations: dict[str, str] = {}
        self._unread: set[str] = set()
        self._first: View | None = None
        self._last: View | None = None
        self._outcome = Outcome(actions=self._system.actions)

    async def run(self, plan: Plan) -> Outcome:
        names, outcome = {step.event.name for steps in plan for step in steps}, self._outcome
        try:
            async with self._system.running("auth-enabled" not in names, "member-stalled" in names):
                try:
                    await self._run_rounds(plan)
                except* Unavailable as errors:
                    outcome.failures += map(str, errors.exceptions)
                outcome.failures += [*self._violations.values(), *self._claims.failures.values()]
                if outcome.failures and self._last:
                    self._system.store.cluster.keeps_data = True
                    view = json.dumps(dataclasses.asdict(self._last), indent=2)
                    (self._system.directory / "last-view.json").write_text(view + "\n")
        except (DrillError, Unavailable) as error:
            outcome.error = str(error)
        return outcome

    async def _run_rounds(self, plan: Plan) -> None:
        await self._recover(has_goal=False)
        self._first = self._last
        for steps in plan:
            if self._outcome.failures:
                return
            disturbances = sum(not step.event.is_routine for step in steps)
            self._record.is_undisturbed &= not disturbances
            self._system.note(f"round: {describe([steps])}")
            async with asyncio.TaskGroup() as group:
                watching = group.create_task(self._watch())
                await asyncio.wait([group.create_task(self._act(step)) for step in steps])
                watching.cancel()
            self._system.note("the events have ended")
            recovery = await self._recover(self._has_goal, may_stop_change=disturbances > 1)
            self._outcome.rounds.append(
                Round(describe([steps]), recovery.seconds, recovery.counted_seconds, recovery.slowest))

    async def _act(self, step: Step) -> None:
        await asyncio.sleep(step.delay_seconds)
        await step.event.act(self._system, Random(step.seed))

    async def _look(self, asks_srv: bool) -> View:
        self._last = view = await observe(self._system, asks_srv)
        self._claims.add(time.monotonic(), list(oracle.false_claims(self._record, view)))
        self._unread |= oracle.unread_values(view)
        findings = [
            *oracle.falling_tokens(view), *oracle.spreading_values(view, self._unread), *oracle.wrong_answers(view)]
        # A slow machine can lose a lease at any time.
        if self._first and self._has_goal:
            findings += oracle.needless_losses(self._record, self._first, view)
        self._violations |= {finding.subject: str(finding) for finding in findings}
        return view

    async def _watch(self) -> None:
        while True:
            await asyncio.sleep(POLL_SECONDS)
            await self._look(asks_srv=False)

    async def _recover(self, has_goal: bool, may_stop_change: bool = False) -> Recovery:
        recovery, start = Recovery(self._record, has_goal), time.monotonic()
        while True:
            seconds = time.monotonic() - start
            view = await self._look(asks_srv=True)
            recovery.add(seconds, oracle.differences(self._record, view))
            if recovery.is_over:
                break
            if may_stop_change and ROLLING in self._record.waits and oracle.is_change_stopped(view):
                # The manual: a second lost turn stops a change, until the operator retries it.
                self._system.note("retried the change, which several faults have stopped")
                await self._system.store.kvctl("rollout", "retry", "--app=shop").succeed()
                self._record.waits.add(ROLLING._replace(reason="the retry", seconds=time.monotonic() - start))
                may_stop_change = False
            await asyncio.sleep(POLL_SECONDS)
        self._outcome.failures += recovery.failures
        waits = "".join(f"; {wait.reason}: {wait.seconds:.0f} s" for wait in sorted(self._record.waits))
        self._system.note(f"{'failed' if recovery.failures else 'right'} after {recovery.seconds:.0f} s{waits}")
        self._record.waits.clear()
        self._system.starting.clear()
        return recovery
