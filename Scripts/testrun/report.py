"""The progress and the summary of a run."""

import re
import threading
import time
from collections import defaultdict
from dataclasses import dataclass, field

from .processes import log_of

SLOWEST_SHOWN: int = 10
EXCERPT_LINES: int = 120
FAILURE: re.Pattern[str] = re.compile(r"✘.*recorded an issue|: error: |Fatal error")
#: Tests that started, passed or were skipped; build steps; the counters of kvsim and kvfuzz.
PROGRESS: re.Pattern[str] = re.compile(r"[◇✔➜] |\[\d+/\d+\] |(check|exemption) .* \d+ times$|\S+: \d+ cases, seed ")


@dataclass
class Report:
    """Any thread can add to it."""

    total: int = 0
    #: The seconds that each finished test took.
    finished: dict[str, float] = field(default_factory=dict)
    #: The reason for each skipped test or check.
    skipped: dict[str, str] = field(default_factory=dict)
    #: The names of the logs that show a failure.
    failed: list[str] = field(default_factory=list)
    began: float = field(default_factory=time.monotonic)
    lock: threading.Lock = field(default_factory=threading.Lock)

    def say(self, text: str) -> None:
        minutes, seconds = divmod(int(time.monotonic() - self.began), 60)
        with self.lock:
            print(f"{minutes:3}:{seconds:02}  {text}", flush=True)

    def ended(self, name: str, passed: bool, seconds: float) -> None:
        if not passed:
            self.failed.append(name)
        progress = f"[{len(self.finished)}/{self.total}] " if self.total else ""
        self.say(f"{progress}{name} {'passed' if passed else 'FAILED'} ({seconds:.0f} s)")

    def summarize(self, omissions: str | None = None) -> int:
        """Prints the summary, and returns the exit code."""
        if self.finished:
            print("\nSlowest tests:")
        for test in sorted(self.finished, key=self.finished.__getitem__, reverse=True)[:SLOWEST_SHOWN]:
            print(f"{self.finished[test]:7.1f} s  {test}")
        by_reason: defaultdict[str, list[str]] = defaultdict(list)
        for test, reason in sorted(self.skipped.items()):
            by_reason[reason].append(test)
        for reason, tests in by_reason.items():
            print(f"\nSkipped: {reason}", *tests, sep="\n  ")
        self.failed.sort()
        for name in self.failed:
            print(f"\nFailed: {name} (log: {log_of(name)})", *excerpt(name), sep="\n")
        if len(self.failed) > 1:
            print("\nAll failures:", *self.failed, sep="\n  ")
        if omissions:
            print(f"\n{omissions}")
        outcome = f"after {time.monotonic() - self.began:.0f} seconds"
        if self.skipped:
            outcome += f"; {len(self.skipped)} skipped"
        mark, verdict = ("✘", "failed") if self.failed else ("✔", "passed")
        print(f"\n{mark} Test run with {len(self.finished)} tests {verdict} {outcome}.")
        return 1 if self.failed else 0


def excerpt(name: str) -> list[str]:
    """The lines of a log from its first failure, or else its last lines, without mere progress."""
    lines = [line for line in log_of(name).read_text(errors="replace").splitlines() if not PROGRESS.match(line)]
    first = next((index for index, line in enumerate(lines) if FAILURE.search(line)), None)
    shown = lines[-EXCERPT_LINES:] if first is None else lines[first:first + EXCERPT_LINES]
    return [line[:2_000] for line in shown]
