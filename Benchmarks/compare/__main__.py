"""See compare.sh, which sets this up and runs it."""

import argparse
import signal
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

from . import client_works, clusters, report  # noqa: F401 (client_works adds to WORKS)
from .works import WORKS


def arguments():
    parser = argparse.ArgumentParser(prog="compare.sh", description="Compares Martlet with etcd.")
    parser.add_argument("--only", action="append", metavar="NAME", help="run only this workload (repeatable)")
    parser.add_argument("--list", action="store_true", help="list the workloads")
    parser.add_argument("--rounds", type=int, help="rounds per workload (default: varies)")
    parser.add_argument("--skip-etcd", action="store_true", help="measure only Martlet")
    parser.add_argument("--kvserver", metavar="FILE",
                        help="the kvserver to measure (default: Scripts/build-release.sh's)")
    parser.add_argument("--etcd", metavar="FILE", help="another etcd (default: 3.5.1)")
    parser.add_argument("--before", metavar="FILE",
                        help="compare with this kvserver instead of etcd")
    parser.add_argument("--json", metavar="FILE", help="save the results of all rounds")
    parser.add_argument("--svg", metavar="FILE", help="save a chart of the throughput")
    parser.add_argument("--base-port", type=int, default=23790, help="first of 200 ports")
    parser.add_argument("--root", required=True, help=argparse.SUPPRESS)
    parser.add_argument("--venv", required=True, help=argparse.SUPPRESS)
    return parser.parse_args()


def chosen(names):
    known = {work.name for work in WORKS}
    unknown = set(names or []) - known
    if unknown:
        sys.exit(f"no work named {', '.join(sorted(unknown))}: see --list")
    return [work for work in WORKS if not names or work.name in names]


def measure(work, contenders, rounds):
    """Figures of one work by kind: lists by name, in alternation."""
    figures = {cluster.kind: {} for cluster in contenders}
    for number in range(rounds or work.rounds):
        for cluster in contenders if number % 2 == 0 else reversed(contenders):
            if work.is_alone:
                for other in contenders:
                    other.stop()
                cluster.start_fresh()
            else:
                cluster.start()
            seen = work.measure(cluster)
            text = ", ".join(f"{name} {report.number(value)}" for name, value in seen.items())
            print(f"{work.name} {number + 1} {cluster.kind}: {text}", file=sys.stderr, flush=True)
            for name, value in seen.items():
                figures[cluster.kind].setdefault(name, []).append(value)
    return figures


def lines(work, figures, is_earlier_build):
    martlet = figures.pop("Martlet")
    # The one beside it, if there is one. The goals are about etcd, not an earlier build.
    etcd = next(iter(figures.values()), {})
    rows = [replace(row, at_least=None, at_most=None) if is_earlier_build else row
            for row in work.rows]
    return [
        report.Line(row, work.name, etcd.get(row.figure, []), martlet.get(row.figure, []),
                    etcd.get("cpu", []), martlet.get("cpu", []))
        for row in rows]


def main():
    options = arguments()
    if options.list:
        for work in WORKS:
            print(f"{work.name:20} {work.rows[0].title}")
        return
    works = chosen(options.only)
    clusters.build_tools(options.root, options.kvserver)
    # Whoever ends this ends the clusters, too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("ended"))
    folder = Path(options.root).resolve() / ".build-compare"
    tools = clusters.Tools(options.root, options.venv, folder)
    if options.kvserver:
        tools.kvserver = Path(options.kvserver).resolve()
    if options.etcd:
        tools.etcd = Path(options.etcd).resolve()
    other = "before" if options.before else "etcd " + subprocess.check_output(
        [tools.etcd, "--version"], text=True).split()[2]
    contenders = [clusters.martlet(tools, folder, options.base_port + 100)]
    if options.before:
        earlier = clusters.Tools(options.root, options.venv, folder)
        earlier.kvserver = Path(options.before).resolve()
        contenders.insert(0, clusters.martlet(earlier, folder, options.base_port, "before"))
    elif not options.skip_etcd:
        contenders.insert(0, clusters.etcd(tools, folder, options.base_port))
    seen = []
    try:
        for cluster in contenders:
            cluster.start_fresh()
        for work in works:
            seen += lines(work, measure(work, contenders, options.rounds), options.before)
    finally:
        for cluster in contenders:
            cluster.kill()
        print(report.markdown(seen, other))
        if options.json:
            Path(options.json).write_text(report.as_json(seen) + "\n")
        if options.svg and any(line.ratio for line in seen):
            Path(options.svg).write_text(report.svg(seen, other))


if __name__ == "__main__":
    main()
