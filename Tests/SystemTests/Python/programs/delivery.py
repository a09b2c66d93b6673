"""Runs the table of docs/reference/delivery.md through kvctl run, kvctl watch, the agent and the provider.

Usage: delivery.py SITUATION PROGRAMS PROVIDER_PROBE
"""

import itertools
import re
import shutil
import sys
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from pathlib import Path

from harness.martlet import Martlet
from harness.processes import wait_for
from programs.deliverers import KINDS, Deliverer

MANUAL = Path(__file__).resolve().parents[4] / "docs/reference/delivery.md"
KEY = "/app/app.yaml"
MISSING = f"wait.*{KEY[1:]}"
STABLE, STAGED, REPAIRED = "16", "8", "32"
#: The manual's names for KINDS.
DELIVERERS = ["kvctl run", "kvctl watch", "Agent", "Provider"]
GROUPS = {"First start": "new", "Restart": "restarted", "Running": "running", "Canary": "canary"}


class Store(Martlet):
    def root(self, *arguments: str, check: bool = True) -> int:
        return int(self.kvctl("--user=root:root", *arguments, check=check).returncode)

    def set_workers(self, workers: str) -> None:
        self.root("put", "/app/password", "sesame")
        self.root("put", KEY, f"workers: {workers}")

    def enable_authentication(self) -> None:
        for command in ("user add root:root", "user add app:app", "role add app", "user grant-role app app",
                        "role grant-permission app readwrite / --from-key --all", "auth enable"):
            self.root(*command.split())

    def rebuild(self) -> None:
        self.kill("store")
        shutil.rmtree(self.directory / "store")
        self.start_store()

    def stage(self, workers: str, target: str) -> int:
        """Returns the pipeline's exit code."""
        self.root("rollout", "start", KEY, f"workers: {workers}", "--to", target)
        return self.root("rollout", "status", KEY, "--wait", check=False)


@dataclass
class Situation:
    notice: str
    """What each program reports. Until then, it may keep its values only because it has not noticed."""
    bad_value: str | None = None
    begin: Callable[[Store], object] = lambda store: None
    end: Callable[[Store], object] = lambda store: None


SITUATIONS = {
    "Empty prefix": Situation(
        "no key|" + MISSING, begin=lambda store: store.root("del", "--prefix", "/app/")),
    "Broken document": Situation(r"line \d", bad_value="[1"),
    "Rejected value": Situation("failed|rejected|check exits", bad_value="four"),
    "Late failure": Situation("failed", bad_value="99"),
    "Outage": Situation(
        "reachable|refused|connection", begin=lambda store: store.kill("store"), end=Store.start_store),
    "Denial": Situation(
        "permission denied", begin=lambda store: store.root("user", "revoke-role", "app", "app"),
        end=lambda store: store.root("user", "grant-role", "app", "app")),
    "Empty new cluster": Situation("no key|" + MISSING, begin=Store.rebuild),
}


def documented(name: str) -> dict[str, list[str]]:
    """The first word of each deliverer's result, by moment. A later row overrides an earlier one."""
    def listed(cell: str, known: Iterable[str]) -> list[str]:
        spellings = {each.lower(): each for each in known}
        return list(known) if cell == "Any" else [spellings[part.strip(" `").lower()] for part in cell.split(",")]

    section = MANUAL.read_text().split("\n## Situations\n")[1].split("\n## ")[0]
    rule, differences = (
        [[cell.strip() for cell in line.split("|")[1:-1]] for line in table.splitlines()[2:]]
        for table in section.split("\n\n") if table.startswith("|"))
    results: dict[tuple[str, str], str] = {}
    for who, situations, moments, result in [["Any", "Any", *row] for row in rule] + differences:
        if name in listed(situations, SITUATIONS):
            cases = itertools.product(listed(moments, GROUPS), listed(who, DELIVERERS))
            results |= dict.fromkeys(cases, re.split(r"\W", result)[0])
    return {moment: [results[moment, who] for who in DELIVERERS] for moment in GROUPS}


def outcome(deliverer: Deliverer, good: str, situation: Situation) -> str:
    if deliverer.has_exited():
        return "Exits"
    has_noticed = deliverer.has_reported(situation.notice)
    value = deliverer.value()
    if value == "":
        return "Empty"
    if not has_noticed:
        return f"{value}, without a message"
    if value is None:
        return "Waits"
    if value == good and deliverer.has_saved(good):
        return "Keeps"
    return "Takes" if value == situation.bad_value else value


def expect(deliverers: list[Deliverer], words: list[str], good: str, situation: Situation) -> None:
    def outcomes() -> list[str]:
        return [outcome(deliverer, good, situation) for deliverer in deliverers]

    assert wait_for(lambda: outcomes() == words), (deliverers[0].name, outcomes(), words)


def await_value(deliverers: list[Deliverer], workers: str) -> None:
    def laggards() -> list[str]:
        return [one.name for one in deliverers if one.value() != workers or not one.has_saved(workers)]

    assert wait_for(lambda: not laggards()), (workers, laggards())


def check_canaries(store: Store, canaries: list[Deliverer], words: list[str], situation: Situation) -> None:
    """Each has its own rollout, because the first failure stops a rollout for all."""
    assert situation.bad_value
    for canary, word in zip(canaries, words, strict=True):
        assert store.stage(situation.bad_value, canary.label) == 1, canary.name
        expect([canary], [word], STABLE, situation)
        store.root("rollout", "abort", KEY)
        canary.stop()


def check(store: Store, name: str, probe: str) -> None:
    situation = SITUATIONS[name]
    rows = documented(name)
    groups = {moment: [Deliverer(store, kind, group, probe) for kind in KINDS] for moment, group in GROUPS.items()}
    store.start_store()
    if name == "Denial":
        store.enable_authentication()
    store.set_workers(STABLE)
    earlier = groups["Restart"] + groups["Running"] + groups["Canary"]
    for deliverer in earlier:
        deliverer.start()
    await_value(earlier, STABLE)
    for deliverer in groups["Restart"]:
        deliverer.stop()
    if situation.bad_value:
        check_canaries(store, groups.pop("Canary"), rows["Canary"], situation)
    else:
        assert store.stage(STAGED, "group=canary") == 0
        await_value(groups["Canary"], STAGED)

    for deliverer in earlier:
        deliverer.forget_log()
    if situation.bad_value:
        store.set_workers(situation.bad_value)
    situation.begin(store)
    for deliverer in groups["First start"] + groups["Restart"]:
        deliverer.start()
    for moment, deliverers in groups.items():
        expect(deliverers, rows[moment], STAGED if moment == "Canary" else STABLE, situation)

    situation.end(store)
    store.set_workers(REPAIRED)
    store.root("rollout", "abort", KEY, check=False)
    await_value([
        deliverer for moment, deliverers in groups.items()
        for deliverer, word in zip(deliverers, rows[moment], strict=True) if word != "Exits"], REPAIRED)


if __name__ == "__main__":
    with Store(sys.argv[2]) as cluster:
        check(cluster, sys.argv[1], sys.argv[3])
