"""Gives the release check made-up measurements of the manual's real figures.

    advertised_figures.py BENCHMARKS
"""

import contextlib
import dataclasses
import io
import sys
from pathlib import Path

sys.path.insert(0, sys.argv[1])
import stalls  # noqa: E402
from advertised import parts, tables  # noqa: E402
from advertised.__main__ import check_all  # noqa: E402
from advertised.verdict import Run  # noqa: E402
from advertised.workspace import Workspace  # noqa: E402
from crowd.crowds import CROWDS  # noqa: E402
from drill import clients, faults  # noqa: E402

sample = "| A | `B` |\n|---|--:|\n| `x` | 1,003.5 ms |\n| y | – / 2 |\n| z | over 5 ms |\n\n| A | C |\n|-|-|\n| x | 7 |"
assert tables.numbers(sample, "B") == {"x": 1003.5}

# The manual and the scripts name the same measurements.
figures = {part.name: part.advertised() for part in parts.PARTS}
assert set(figures["failover"]) == {fault.name for fault in faults.FAULTS}
assert {name.partition(":")[0] for name in figures["clients"]} == set(clients.DRILLS)
assert set(figures["leases"]) == {crowd.name for crowd in CROWDS}
assert set(figures["stalls"]) == {stalls.WHOLE_STORE, stalls.CATCH_UP, stalls.JSON_CATCH_UP, stalls.OTHER}
assert all(lead > 1 for lead in figures["etcd"].values()), figures["etcd"]


def exit_code(part, *runs):
    pending = list(runs)

    def measure(_):
        if not pending:
            raise tables.CannotRun("no run is left")
        return pending.pop(0)

    with contextlib.redirect_stdout(io.StringIO()):
        code = check_all([dataclasses.replace(part, measure=measure)], Workspace(Path(), Path()))
    assert not pending
    return code


for part in parts.PARTS:
    good = figures[part.name]
    assert exit_code(part, Run(good)) == 0
    assert exit_code(part, Run(good, ["a lost write"])) == 1
    assert exit_code(part) == 2
    for name, figure in good.items():
        bad = Run(good | {name: figure / 2 if part.name == "etcd" else 2 * figure + 1000})
        absent = Run({other: value for other, value in good.items() if other != name})
        assert exit_code(part, bad, absent) == 1, name
        assert exit_code(part, bad, Run(good)) == 0, name
