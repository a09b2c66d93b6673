"""How long findings may last. The caller supplies the clock."""

from collections.abc import Iterable

from ..limits import HANG_SECONDS
from .oracle import Finding
from .record import Record

GOAL_SECONDS = 15
# A late system is observed for this much longer, to tell it from one that stays wrong.
OVERTIME_SECONDS = 20
# A system that is only passing through the right state has not recovered.
STEADY_SECONDS = 3


class Recovery:
    """Follows the differences from the end of a round's last event."""

    def __init__(self, record: Record, has_goal: bool) -> None:
        self._record = record
        self._limit = GOAL_SECONDS if has_goal else HANG_SECONDS
        self._open: dict[str, Finding] = {}
        self._late: dict[str, str] = {}
        self.seconds = 0.0
        """Until the first view from which on all was right."""
        self.counted_seconds = 0.0
        """The same without the documented waits. The goal applies to this."""
        self.slowest = ""
        self.is_over = False

    def add(self, seconds: float, findings: Iterable[Finding]) -> None:
        previous, self._open = self._open, {finding.subject: finding for finding in findings}
        for subject, finding in (previous | self._open).items():
            self.seconds, counted = seconds, seconds - self._record.wait_seconds(finding.topics)
            if counted > self.counted_seconds:
                self.counted_seconds, self.slowest = counted, subject
            if counted > self._limit and subject in self._open:
                self._late[subject] = f"late, wrong for {seconds:.0f} s: {finding}"
        self.is_over = seconds >= self.seconds + STEADY_SECONDS or self.counted_seconds > self._limit + OVERTIME_SECONDS

    @property
    def failures(self) -> list[str]:
        wrong = [f"still wrong after {self.seconds:.0f} s: {finding}" for finding in self._open.values()]
        return wrong + [line for subject, line in self._late.items() if subject not in self._open]


class Claims:
    """Follows the false statuses of a whole trial."""

    def __init__(self, record: Record, has_goal: bool) -> None:
        self._record = record
        self._limit = GOAL_SECONDS if has_goal else HANG_SECONDS
        self._since: dict[str, float] = {}
        self.failures: dict[str, str] = {}

    def add(self, now: float, findings: list[Finding]) -> None:
        self._since = {finding.subject: self._since.get(finding.subject, now) for finding in findings}
        for finding in findings:
            seconds = now - self._since[finding.subject]
            if seconds > self._limit + self._record.wait_seconds(finding.topics):
                self.failures[finding.subject] = f"false status for {seconds:.0f} s: {finding}"
