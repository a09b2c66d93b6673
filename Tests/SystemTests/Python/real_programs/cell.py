"""Runs one cell in a process of its own, with a store of its own."""

import contextlib
import ctypes
import dataclasses
import os
import signal
import tempfile
import traceback
from pathlib import Path

from harness.martlet import Martlet
from harness.ports import free_ports
from real_programs import Fault
from real_programs.backend import Backend
from real_programs.deliverers import DELIVERERS
from real_programs.fleet import FIRST, Fleet
from real_programs.programs import PROGRAMS
from real_programs.report import Result
from real_programs.scenarios import SCENARIOS
from real_programs.traffic import Ledger

PR_SET_CHILD_SUBREAPER = 36
LOG_TAIL_LINES = 40


@dataclasses.dataclass(frozen=True)
class Cell:
    program: str
    deliverer: str
    scenario: str

    def __str__(self) -> str:
        return f"{self.program} {self.deliverer} {self.scenario}"

    def exception(self) -> str | None:
        return SCENARIOS[self.scenario].exception(PROGRAMS[self.program], DELIVERERS[self.deliverer])


def children() -> list[int]:
    found = []
    for path in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            if int(path.read_text().rpartition(") ")[2].split()[1]) == os.getpid():
                found.append(int(path.parent.name))
    return found


def end_descendants() -> None:
    """A hung worker outlives its master. As a subreaper, this process inherits it."""
    while pids := children():
        for pid in pids:
            os.kill(pid, signal.SIGKILL)
            os.waitpid(pid, 0)


def log_tail(log: Path) -> str:
    lines = [line for line in log.read_text(errors="replace").splitlines() if '"GET / HTTP' not in line]
    return "\n".join([f"--- {log.name}", *lines[-LOG_TAIL_LINES:], ""])


def play(cell: Cell, martlet: Martlet, built: Path, start_slot: contextlib.AbstractContextManager,
         ledger: Ledger) -> None:
    scenario, deliverer = SCENARIOS[cell.scenario], DELIVERERS[cell.deliverer]
    backend = Backend()
    ports = free_ports(scenario.instances if deliverer.takes_turns else 1)
    programs = [PROGRAMS[cell.program](martlet.directory / f"shop-{number}", port, backend.address, built)
                for number, port in enumerate(ports, 1)]
    fleet = Fleet(martlet, [deliverer(martlet, each, backend.gates) for each in programs], backend.gates, ledger)
    with start_slot:
        martlet.start_store()
        fleet.start(is_hasty=scenario.is_hasty, probes=scenario.probes)
    fleet.await_rest()
    with fleet.traffic:
        scenario.play(fleet)
    if not scenario.restarts and any(each.starts() > 1 or "restarting" in each.log() for each in fleet.instances):
        raise Fault("restart", "the program was restarted, although it can reload")


def run(cell: Cell, programs: Path, built: Path, start_slot: contextlib.AbstractContextManager) -> Result:
    """`programs` has kvserver, kvctl and kvagent. `start_slot` limits the number of cells that start at once."""
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    ledger = Ledger(FIRST)
    result = Result(ledger.counts)
    with tempfile.TemporaryDirectory() as directory:
        # A killed deliverer leaves its temporary files behind.
        os.environ["TMPDIR"] = directory
        try:
            with Martlet(programs, directory=directory) as martlet:
                play(cell, martlet, built, start_slot, ledger)
        except Fault as fault:
            result.faults[fault.kind] = str(fault)
        except Exception:
            result.faults["error"] = traceback.format_exc()
        finally:
            end_descendants()
        result.judge_requests()
        result.logs = "".join(map(log_tail, sorted(Path(directory).glob("shop-*.log"))))
    return result
