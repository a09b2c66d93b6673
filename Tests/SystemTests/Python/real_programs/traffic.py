"""Sends requests throughout a scenario, and counts those that fail or get a wrong value."""

import collections
import contextlib
import dataclasses
import http.client
import threading
import time
from collections.abc import Callable, Iterator

from harness import HANG_SECONDS
from harness.ports import HOST
from real_programs import PATIENCE_SECONDS

PAUSE_SECONDS = 0.05
# Once an instance is down as expected, a request only has to notice its recovery. A readiness check has this timeout.
OUTAGE_TIMEOUT_SECONDS = 3
# An instance serves a value once this many responses in a row have it, because its workers reload one by one.
STREAK = 5


def get(port: int, path: str = "/", timeout: float = PATIENCE_SECONDS) -> str | None:
    """Returns None if the request fails."""
    with contextlib.suppress(OSError, http.client.HTTPException):
        with contextlib.closing(http.client.HTTPConnection(HOST, port, timeout=timeout)) as connection:
            connection.request("GET", path)
            response = connection.getresponse()
            if response.status == 200:
                # A server that ends after its status line leaves an empty body.
                return response.read().decode(errors="replace") or None
    return None


@dataclasses.dataclass
class Counts:
    requests: int = 0
    failed: int = 0
    # The failures outside of an expected outage, and those of a second instance within one.
    unexcused: int = 0
    # Responses with a value that no good change has had.
    rejected: int = 0
    # Responses with an old value, to requests that were sent after its successor was reported as applied.
    stale: int = 0
    # The longest time from a failed request to the same instance's next response.
    outage_seconds: float = 0


class Ledger:
    """Judges responses by the good values, in the order of their writes."""

    def __init__(self, first: str) -> None:
        self.counts = Counts()
        self.values = [first]
        # The index of the newest value that has been reported as applied.
        self.applied = 0
        self.expects_outage = False
        self._casualty: int | None = None

    def record(self, port: int, value: str | None, applied_when_sent: int) -> None:
        self.counts.requests += 1
        if value is None:
            self.counts.failed += 1
            if self.expects_outage and self._casualty in (None, port):
                self._casualty = port
            else:
                self.counts.unexcused += 1
        elif value not in self.values:
            self.counts.rejected += 1
        elif value not in self.values[applied_when_sent:]:
            self.counts.stale += 1


class Traffic:
    """One client for each instance, with a new connection for each request."""

    def __init__(self, ports: list[int], ledger: Ledger) -> None:
        self.ledger = ledger
        self._changed = threading.Condition()
        self._done = threading.Event()
        self._first_failure: float | None = None
        # The start and the value of each instance's latest requests.
        self._recent = {port: collections.deque(maxlen=STREAK) for port in ports}
        self._clients = [threading.Thread(target=self._request, args=(port,), daemon=True) for port in ports]

    def __enter__(self) -> "Traffic":
        for client in self._clients:
            client.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._done.set()
        for client in self._clients:
            client.join()

    def _request(self, port: int) -> None:
        counts, down_since = self.ledger.counts, None
        while not self._done.wait(PAUSE_SECONDS):
            sent, applied = time.monotonic(), self.ledger.applied
            is_down = down_since and self.ledger.expects_outage
            value = get(port, timeout=OUTAGE_TIMEOUT_SECONDS if is_down else PATIENCE_SECONDS)
            with self._changed:
                self.ledger.record(port, value, applied)
                self._recent[port].append((sent, value))
                if value is None or down_since:
                    counts.outage_seconds = max(counts.outage_seconds, time.monotonic() - (down_since or sent))
                down_since = (down_since or sent) if value is None else None
                self._first_failure = self._first_failure or down_since
                self._changed.notify_all()

    def serves(self, word: str, seconds: float = PATIENCE_SECONDS) -> bool:
        """Waits until every instance has responded with this word to a series of new requests."""
        return self._await_streaks(lambda value: value == word, seconds)

    def sample(self) -> None:
        """Waits for a series of new requests to every instance, whatever their results are."""
        self._await_streaks(lambda _: True, HANG_SECONDS)

    def _await_streaks(self, matches: Callable[[str | None], bool], seconds: float) -> bool:
        now = time.monotonic()

        def has_streak(recent: collections.deque) -> bool:
            return sum(sent >= now and matches(value) for sent, value in recent) == STREAK

        with self._changed:
            return self._changed.wait_for(lambda: all(map(has_streak, self._recent.values())), seconds)

    def await_failure(self) -> float | None:
        """Returns the time at which the first failed request was sent."""
        with self._changed:
            return self._changed.wait_for(lambda: self._first_failure, HANG_SECONDS)

    def latest(self) -> list[str | None]:
        with self._changed:
            return [recent[-1][1] if recent else None for recent in self._recent.values()]

    @contextlib.contextmanager
    def outage(self) -> Iterator[None]:
        """Excuses the failed requests of one instance."""
        self.ledger.expects_outage = True
        yield
        # After a fault the excuse stays, because the instance is still down.
        self.ledger.expects_outage = False
