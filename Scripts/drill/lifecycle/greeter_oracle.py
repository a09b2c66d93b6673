"""What the oracle expects of the Swift example. It does no I/O."""

import json
from collections.abc import Iterator
from typing import NamedTuple

from .greeters import ANNOUNCEMENT, ELECTION, GREETING, GUEST_REPLY, INSTANCE_KEYS, GreeterView
from .record import GREETER, LOCKS, Record
from .store import Key


class Comparison(NamedTuple):
    subject: str
    found: object
    expected: object
    topics: tuple[str, ...] = (GREETER,)


def leaders(greeters: dict[str, GreeterView]) -> list[tuple[int, str]]:
    return [(greeter.token, machine) for machine, greeter in greeters.items() if greeter.token is not None]


def comparisons(record: Record, greeters: dict[str, GreeterView], keys: dict[str, Key]) -> Iterator[Comparison]:
    if not record.greeters:
        return
    registered = {
        name.removeprefix(INSTANCE_KEYS): json.loads(key.value)["Addr"]
        for name, key in keys.items() if name.startswith(INSTANCE_KEYS) and key.lease}
    yield Comparison("registrations of greeter", registered, record.greeters)

    greeting = record.values[GREETING]
    replies = [f"{machine} says {greeting}" for machine in record.greeters]
    replies += [f"{guest} says {GUEST_REPLY}" for guest in record.values_under(INSTANCE_KEYS)]
    for machine, greeter in greeters.items():
        # One call more than a round shows an instance that should be gone.
        heard = set(greeter.replies[-len(replies) - 1:])
        yield Comparison(f"{machine}, balanced calls", sorted(heard), sorted(replies))

    queue = sorted((key.created, key.value) for name, key in keys.items() if name.startswith(ELECTION))
    topics = (GREETER, LOCKS)
    yield Comparison("greeters' candidates", sorted(machine for _, machine in queue), sorted(record.greeters), topics)
    yield Comparison("greeters' leader", leaders(greeters), queue[:1], topics)
    yield Comparison("greeters' announcement", keys.get(ANNOUNCEMENT, Key("none")).value, greeting, topics)
