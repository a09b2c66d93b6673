"""Delivers configuration to real programs under load, and counts failed requests and wrong responses.

It needs `Scripts/test-tools.sh install curl go haproxy nginx recipes traefik`.
"""

import argparse
import itertools
import multiprocessing
import os
import sys
import tempfile
from concurrent.futures import ProcessPoolExecutor, as_completed
from pathlib import Path

from real_programs.cell import Cell, run
from real_programs.deliverers import DELIVERERS
from real_programs.programs import PROGRAMS, TOOLS
from real_programs.report import report
from real_programs.scenarios import SCENARIOS

CORES = len(os.sched_getaffinity(0))


def programs_directory(text: str) -> Path:
    for name in "kvserver", "kvctl", "kvagent":
        if not os.access(Path(text, name), os.X_OK):
            raise argparse.ArgumentTypeError(f"{text} has no program {name}")
    return Path(text).resolve()


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python3 -m real_programs", description=__doc__)
    parser.add_argument("new", metavar="DIR", type=programs_directory, help="has kvserver, kvctl and kvagent")
    parser.add_argument("--released", metavar="DIR", type=programs_directory,
                        help="also run the last release's programs, and fail where the new ones are worse")
    for name, table in ("programs", PROGRAMS), ("deliverers", DELIVERERS), ("scenarios", SCENARIOS):
        parser.add_argument(f"--{name}", nargs="+", choices=table, default=list(table), help="default: all")
    parser.add_argument("--jobs", type=int, default=min(8 * CORES, 32), help="the number of cells that run at once")
    return parser.parse_args()


def main() -> bool:
    options = parse()
    os.environ["PATH"] = os.pathsep.join([*map(str, TOOLS), os.environ["PATH"]])
    # The programs would put sockets there, or notify the user's own supervisor.
    for name in "XDG_RUNTIME_DIR", "NOTIFY_SOCKET":
        os.environ.pop(name, None)
    selections = (dict.fromkeys(names) for names in (options.programs, options.deliverers, options.scenarios))
    cells = list(itertools.starmap(Cell, itertools.product(*selections)))
    versions = {"new": options.new, **({"released": options.released} if options.released else {})}
    results = {version: {} for version in versions}
    with (tempfile.TemporaryDirectory() as built, multiprocessing.Manager() as manager,
          ProcessPoolExecutor(options.jobs, max_tasks_per_child=1) as pool):
        for name in options.programs:
            PROGRAMS[name].build(Path(built))
        start_slot = manager.Semaphore(CORES)
        # Both versions of a cell run at the same time, and so under the same load.
        futures = {pool.submit(run, cell, directory, Path(built), start_slot): (cell, version)
                   for cell in sorted(cells, key=lambda cell: list(SCENARIOS).index(cell.scenario))
                   if not cell.exception() for version, directory in versions.items()}
        try:
            for count, future in enumerate(as_completed(futures), 1):
                cell, version = futures[future]
                result = results[version][cell] = future.result()
                print(f"[{count}/{len(futures)}] {cell}, {version}:", "; ".join(result.faults.values()) or "ok",
                      flush=True)
        finally:
            pool.shutdown(cancel_futures=True)
    return report(cells, results["new"], results.get("released"))


if __name__ == "__main__":
    sys.exit(0 if main() else 1)
