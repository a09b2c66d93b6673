"""The instances of one cell, and the steps from which scenarios are made."""

import subprocess
import time
from collections.abc import Callable

from harness import HANG_SECONDS
from harness.martlet import KVCTL_TIMEOUTS, Martlet
from harness.processes import wait_for
from real_programs import PATIENCE_SECONDS, Fault, require
from real_programs.backend import Gate
from real_programs.deliverers import PREFIX, Deliverer, readers, status
from real_programs.traffic import Ledger, Traffic, get

FIRST = "Hello"
# Each look at the status starts a kvctl.
STATUS_PAUSE_SECONDS = 0.4


class Fleet:
    def __init__(self, martlet: Martlet, instances: list[Deliverer], gates: dict[str, Gate], ledger: Ledger) -> None:
        self.martlet, self.instances, self.gates, self.ledger = martlet, instances, gates, ledger
        self.first, self.program = instances[0], instances[0].program
        self.traffic = Traffic([each.program.port for each in instances], ledger)
        self.key = PREFIX + self.program.file
        # An upper bound of the start time that a deliverer has measured.
        self.start_seconds = 0.0

    def start(self, **options: bool) -> None:
        self.martlet.kvctl("put", self.key, self.program.config(FIRST))
        for each in self.instances:
            each.program.home.mkdir()
            each.program.install()
            began = time.monotonic()
            each.start(**options)
            require(wait_for(lambda each=each: get(each.program.port) == FIRST), "stuck", "the program does not start")
            self.start_seconds = max(self.start_seconds, time.monotonic() - began)

    def await_status(self, condition: Callable[[], bool], goal: str) -> None:
        def look() -> bool:
            return condition() or bool(time.sleep(STATUS_PAUSE_SECONDS))

        require(wait_for(look), "stuck", f"the status never shows {goal}: {readers(self.martlet)}")

    def await_readers(self, *states: str) -> None:
        """Waits until each instance is listed once, in one of these states."""
        self.await_status(lambda: [each["state"] in states for each in readers(self.martlet)]
                          == [True] * len(self.instances), " or ".join(states))

    def await_instances(self, state: str) -> None:
        def states() -> list[str]:
            return [each["state"] for each in status(self.martlet, "--app", "shop").get("instances", [])]

        self.await_status(lambda: states() == [state] * len(self.instances), f"all instances as {state}")

    def await_rest(self) -> None:
        """Waits until nothing is left of a start."""
        if self.first.takes_turns:
            self.await_instances("ready")
        self.await_readers("up_to_date")

    def write(self, *arguments: str) -> subprocess.Popen:
        """Starts a `put` or a `del` with --wait."""
        for each in self.instances:
            require(wait_for(lambda each=each: each.program.accepts_changes(each.pid())),
                    "stuck", "the program is not ready for a change")
        command = [self.martlet.programs / "kvctl", "--endpoints", self.martlet.endpoint, *KVCTL_TIMEOUTS, *arguments,
                   "--wait"]
        writer = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.martlet.callback(writer.kill)
        return writer

    def outcome(self, writer: subprocess.Popen, code: int) -> str:
        try:
            output = writer.communicate(timeout=HANG_SECONDS)[0]
        except subprocess.TimeoutExpired:
            raise Fault("stuck", f"--wait does not end: {readers(self.martlet)}") from None
        require(writer.returncode == code, "report", f"--wait exits with {writer.returncode}: {output}")
        return output

    def apply(self, word: str, *arguments: str) -> None:
        """Makes a good change, after which the program must serve `word`. By default, it puts that word's file."""
        self.ledger.values.append(word)
        self.outcome(self.write(*arguments or ("put", self.key, self.program.config(word))), 0)
        if not arguments:
            require(all(self.has_file(each, word) for each in self.instances), "report", "--wait ends before the file")
        self.applied()

    def has_file(self, instance: Deliverer, word: str) -> bool:
        return (instance.home / "live" / self.program.file).read_text() == self.program.config(word)

    def applied(self) -> None:
        """Notes that the newest good value has been reported as applied, and waits until it is served."""
        self.ledger.applied = len(self.ledger.values) - 1
        word = self.ledger.values[-1]
        require(self.traffic.serves(word), "stale",
                f"{PATIENCE_SECONDS} s after {word} was reported as applied, the responses are {self.traffic.latest()}")

    def observe(self) -> None:
        """Gives the program a chance to load what its directory has now, and the traffic a chance to see it."""
        for each in self.instances:
            each.program.reread()
        self.traffic.sample()
