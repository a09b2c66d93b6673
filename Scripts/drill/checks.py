"""The guarantees and figures, as pure functions of a history. A check returns one line per violation."""

import bisect
import itertools
import math
from collections.abc import Iterable, Mapping, Sequence

from .history import History, Write


def lost_writes(acknowledged: Iterable[Write], contents: Mapping[str, Mapping[str, str]]) -> dict[Write, str]:
    """Acknowledged writes that any member lacks. No key is written twice."""
    lost = {}
    for write in acknowledged:
        if members := [name for name, stored in contents.items() if stored.get(write.key) != write.value]:
            lost[write] = (
                f"{write.member} acknowledged {write.key} at revision {write.revision}, "
                f"but it is missing or different on {', '.join(members)}")
    return lost


def stale_reads(history: History) -> list[str]:
    """Reads that miss a write, or a revision that a client had seen, from before they began."""
    writes = {write.key: write for write in history.acknowledged}
    seen = sorted([(w.end, w.revision or 0) for w in writes.values()] + [(r.end, r.revision) for r in history.reads])
    times = [end for end, _ in seen]
    highest = [0, *itertools.accumulate((revision for _, revision in seen), max)]
    stale = []
    for read in history.reads:
        write, floor = writes.get(read.key), highest[bisect.bisect_left(times, read.start)]
        if write and write.end < read.start and read.value != write.value:
            stale.append(f"{read.member} did not return {read.key}, which {write.member} had acknowledged")
        elif read.revision < floor:
            stale.append(f"{read.member} answered at revision {read.revision} after a client had seen {floor}")
    return stale


def missed_events(history: History, stored: Iterable[str]) -> list[str]:
    """Each watcher must get each stored key once, in revision order, even if its put was not acknowledged."""
    expected = set(stored)
    revisions = {write.key: write.revision for write in history.acknowledged}
    missed = []
    for member, events in history.events.items():
        missed += [f"the watcher on {member} missed {key}" for key in sorted(expected - {e.key for e in events})]
        last = 0
        for event in events:
            if event.revision <= last:
                missed.append(f"the watcher on {member} got revision {event.revision} after {last}")
            elif revisions.get(event.key, event.revision) != event.revision:
                missed.append(f"the watcher on {member} got {event.key} at the wrong revision {event.revision}")
            last = max(last, event.revision)
    return missed


def early_expiries(history: History) -> list[str]:
    return [
        f"lease {lease.id:x} expired at least {lease.valid_until - lease.gone_at:.3f} s early"
        for lease in history.leases if lease.gone_at is not None and lease.gone_at < lease.valid_until
    ]


def longest_gap(history: History, start: float, end: float) -> tuple[float, float]:
    """The longest part of a period in which no member acknowledged a write."""
    times = [start, *sorted(write.end for write in history.acknowledged if start < write.end < end), end]
    return max(itertools.pairwise(times), key=lambda gap: gap[1] - gap[0])


def percentile(values: Sequence[float], fraction: float) -> float | None:
    """By nearest rank."""
    return sorted(values)[math.ceil(fraction * len(values)) - 1] if values else None
