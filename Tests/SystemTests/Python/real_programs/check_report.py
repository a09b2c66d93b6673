"""Gives each judgement of the suite a case in which it must fail. It takes no arguments, and starts no program."""

import contextlib
import io

from real_programs.cell import Cell
from real_programs.report import Result, report
from real_programs.traffic import Counts, Ledger


def faults(*responses: tuple[int, str | None], expects_outage: bool = False) -> set[str]:
    ledger = Ledger("old")
    ledger.expects_outage = expects_outage
    for port, value in responses:
        ledger.record(port, value, applied_when_sent=0)
    result = Result(ledger.counts)
    result.judge_requests()
    return set(result.faults)


def stale(applied_when_sent: int) -> int:
    ledger = Ledger("old")
    ledger.values.append("new")
    for value in "old", "new":
        ledger.record(1, value, applied_when_sent)
    return ledger.counts.stale


def passes(new: Result, released: Result) -> bool:
    cell = Cell("nginx", "run", "hang")
    with contextlib.redirect_stdout(io.StringIO()):
        return report([cell], {cell: new}, {cell: released})


def outage(seconds: float) -> Result:
    return Result(Counts(outage_seconds=seconds))


assert faults((1, "old")) == set()
assert faults((1, "bad")) == faults((1, "bad"), expects_outage=True) == {"rejected"}
assert faults((1, None)) == {"failed"}
assert faults((1, None), (1, None), expects_outage=True) == set()
assert faults((1, None), (2, None), expects_outage=True) == {"failed"}
assert (stale(0), stale(1)) == (0, 1)

faulty = Result(Counts(), {"stale": "the old value stays"})
assert passes(outage(0), faulty)
assert not passes(faulty, outage(0)) and not passes(faulty, faulty)
assert passes(outage(60), outage(35)) and not passes(outage(60), outage(5))
print("ok: the judgements of real_programs")
