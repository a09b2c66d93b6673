"""A seed's events, in rounds. The events of one round overlap, and the system must recover after each round."""

from random import Random
from typing import NamedTuple

from .events import EVENTS, LAST, Event

MAX_ROUND_EVENTS, MAX_DELAY_SECONDS = 4, 5
# A backup is of interest only before a restore, which brings its own.
WEIGHTS = {"backup": 0, "restore": 3, "release": 2, "bad-value": 3, "compaction": 2, "agent-recreated": 5}
# The first needs a store without other writes. In the second, a client that starts has no cluster yet.
ALONE = ("quiet-store", "address-reused")


class Step(NamedTuple):
    event: Event
    delay_seconds: float
    seed: int
    """Each event has its own generator, so that its choices do not depend on the others' timing."""


Plan = list[list[Step]]


def choose(seed: int, count: int, names: list[str] | None = None) -> Plan:
    """`count` random events, or else one round of the named ones."""
    random = Random(seed)
    rounds = [list(names)] if names else []
    while not names and count:
        size = random.randint(min(2, count), min(MAX_ROUND_EVENTS, count))
        chosen = random.choices(list(EVENTS), [WEIGHTS.get(name, 1) for name in EVENTS], k=size)
        rounds += filter(None, [[name for name in chosen if name not in ALONE]])
        rounds += [[name] for name in chosen if name in ALONE]
        count -= size
    first_restore = next((index for index, each in enumerate(rounds) if "restore" in each), None)
    if first_restore == 0:
        rounds.insert(0, ["backup"])
    elif first_restore:
        index = random.randrange(first_restore)
        if "address-reused" in rounds[index]:
            rounds.insert(index, [])
        rounds[index].append("backup")
    return [
        [Step(event, random.uniform(0, MAX_DELAY_SECONDS) if index else 0, random.getrandbits(64))
         for index, event in enumerate(events)]
        for events in [*([EVENTS[name] for name in each] for each in rounds), [LAST]]]


def describe(plan: Plan) -> str:
    return ", then ".join(" + ".join(step.event.name for step in steps) for steps in plan)
