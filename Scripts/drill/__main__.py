"""The command line of `Scripts/cluster.sh drill`."""

import argparse
import asyncio
import json
import resource
import shutil
import signal
import sys
import tempfile
import time
import traceback
from pathlib import Path
from typing import NoReturn

from . import DrillError, Skipped, Unavailable, clients, report, rolling, sites, timeline
from .cluster import Cluster, Server
from .faults import FAULTS, LAYOUT
from .gateway import RequestFailed
from .lifecycle import command as life_cycle
from .limits import HANG_SECONDS, LIMITS
from .runner import UNAVAILABLE, Result, Runner
from .system import PreciseSelector

BROKEN, CANNOT_RUN, USAGE, INTERRUPTED = 1, 2, 64, 130
MAX_FAULT_SECONDS = 12
# The function, its default number of repetitions, and its description.
MEASUREMENTS = {
    "leadership": (sites.leadership, 32, "where leadership settles after leader restarts (6 minutes)"),
    "layouts": (sites.layouts, 5, "latency, recovery time and data loss of three layouts (6 minutes)"),
    "rolling-change": (rolling.run, rolling.CHANGES, "failed requests while servers are reconfigured (15 minutes)"),
}


class _Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        self.exit(USAGE, f"cluster.sh drill: {message}; see Scripts/cluster.sh drill --help\n")


def parse() -> argparse.Namespace:
    parser = _Parser(
        prog="Scripts/cluster.sh drill", formatter_class=argparse.RawDescriptionHelpFormatter, allow_abbrev=False,
        description="Injects faults into a scratch cluster under load, and checks its guarantees.",
        epilog="\n".join([
            "drills:", *(f"  {fault.name:17}{fault.description}" for fault in FAULTS),
            "\nclient drills, run only by name, or all as `clients`:",
            *(f"  {name:24}{each.description}" for name, each in clients.DRILLS.items()),
            "\nmeasurements, run only by name:",
            *(f"  {name:17}{description}" for name, (_, _, description) in MEASUREMENTS.items()),
            f"\nevents of `{life_cycle.NAME}`, which checks that running clients recover, and runs only by name:",
            *life_cycle.event_lines(),
            "\nexit codes: 0 guarantees held, 1 a guarantee was broken, 2 could not run, 64 invalid arguments",
        ]))
    parser.add_argument("names", nargs="*", metavar="NAME", help="drills to run (default: all), or one measurement")
    parser.add_argument("--etcd", type=Path, metavar="FILE", help="run the drills on this etcd program instead")
    parser.add_argument(
        "--seconds", type=float, metavar="N",
        help="how long each fault lasts (default: 6); in client drills, the time to react (default: 5)")
    parser.add_argument(
        "--patient", action="store_true",
        help=f"for slow machines: allow {HANG_SECONDS:g} s for each request, recovery and client's reaction")
    parser.add_argument(
        "--balancer", action="store_true",
        help="in client drills: the clients know one address, as with a Kubernetes Service, and have 6 s to react")
    parser.add_argument(
        "--repeat", type=int, metavar="N",
        help="repetitions of a measurement (default: 32 for leadership, 5 for layouts, 20 for rolling-change)")
    parser.add_argument("--dir", type=Path, help="results go to DIR/drills (default: .martlet)")
    parser.add_argument("--bin", type=Path, metavar="DIR", help="use the programs in DIR (default: build them)")
    parser.add_argument("--check-arguments", action="store_true", help=argparse.SUPPRESS)
    life_cycle.add_arguments(parser)
    options = parser.parse_intermixed_args()
    known = [fault.name for fault in FAULTS] + ["clients", *clients.DRILLS, *MEASUREMENTS, life_cycle.NAME]
    for name in options.names:
        if name not in known:
            parser.error(f"there is no drill {name!r}; use {', '.join(known)}")
    life_cycle.check_arguments(parser, options)
    options.client_drills = [name for name in clients.DRILLS if {name, "clients"} & set(options.names)]
    if options.client_drills and not all(name.startswith("clients") for name in options.names):
        parser.error("client drills use another cluster; run them without the other names")
    if options.balancer and not options.client_drills:
        parser.error("--balancer applies only to client drills; name one, or `clients`")
    if MEASUREMENTS.keys() & options.names:
        if len(options.names) > 1 or options.etcd or options.patient or options.seconds is not None:
            parser.error("a measurement runs alone, without other names, --etcd, --patient or --seconds")
    elif options.repeat is not None:
        parser.error(f"--repeat applies only to {', '.join(MEASUREMENTS)}")
    if options.seconds is not None and not 0 < options.seconds <= MAX_FAULT_SECONDS:
        parser.error(f"--seconds must be above 0 and at most {MAX_FAULT_SECONDS}")
    if options.repeat is not None and options.repeat < 1:
        parser.error("--repeat must be at least 1")
    return options


async def run_faults(
    cluster: Cluster, names: list[str], seconds: float, results: list[Result], skipped: dict[str, str]
) -> None:
    faults = [fault for fault in FAULTS if not names or fault.name in names]
    async with cluster.running():
        runner = Runner(cluster, seconds)
        for number, fault in enumerate(faults, 1):
            if results and UNAVAILABLE in results[-1].violations:
                skipped[fault.name] = "the cluster did not recover"
                continue
            print(f"[{number}/{len(faults)}] {fault.name}: {fault.description}", flush=True)
            try:
                results.append(await runner.run(fault(cluster)))
            except Skipped as reason:
                skipped[fault.name] = str(reason)
            cluster.keeps_data = any(result.is_broken for result in results)


async def drill(server: Server, title: str, directory: Path, options: argparse.Namespace) -> bool:
    """Returns whether all guarantees held. It also reports the drills that ended before an error."""
    results: list[Result] = []
    skipped: dict[str, str] = {}
    cluster = Cluster(server, directory, LAYOUT)
    try:
        await asyncio.wait_for(
            run_faults(cluster, options.names, options.seconds or 6, results, skipped), LIMITS.total_seconds)
    except (asyncio.TimeoutError, DrillError) as error:
        cause = str(error) or f"the drills did not end in {LIMITS.total_seconds} s; run fewer, or add --patient"
        if not any(result.is_broken for result in results):
            raise DrillError(cause) from error
        print(f"cluster.sh drill: {cause}", file=sys.stderr)
    finally:
        if results:
            print(f"\n{report.summary(results)}\n")
            (directory / "timeline.svg").write_text(timeline.draw(title, results), encoding="utf-8")
            title = f"{title}, {report.load_average()}"
            document = {"server": title, "drills": [report.as_json(result) for result in results], "skipped": skipped}
            (directory / "results.json").write_text(json.dumps(document, indent=2) + "\n")
            print(f"Timeline: {directory / 'timeline.svg'}")
        for name, reason in skipped.items():
            print(f"SKIPPED {name}: {reason}")
        for result in results:
            for line in report.violations(result):
                print(line)
    if not results:
        raise DrillError("every selected drill was skipped; choose another")
    return not any(result.is_broken for result in results)


async def run(options: argparse.Namespace) -> int:
    task = asyncio.current_task()
    assert task
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        asyncio.get_running_loop().add_signal_handler(number, task.cancel)
    server = Server((options.etcd or options.bin / "kvserver").absolute(), is_etcd=options.etcd is not None)
    title, start = server.version(), time.monotonic()
    try:
        parent = options.dir.absolute() / "drills"
        parent.mkdir(parents=True, exist_ok=True)
        directory = Path(tempfile.mkdtemp(prefix=time.strftime("%Y%m%d-%H%M%S-"), dir=parent))
    except OSError as error:
        raise DrillError(f"cannot create {error.filename}: {error.strerror}; choose another --dir") from error
    print(f"{title}; logs and results in {directory}", flush=True)
    if options.names and options.names[0] in MEASUREMENTS:
        measure, repeat, _ = MEASUREMENTS[options.names[0]]
        try:
            held = await measure(server, directory, options.repeat or repeat)
        except (Unavailable, RequestFailed) as error:
            raise DrillError(f"the measurement failed: {error}; see the logs in {directory}") from error
    elif life_cycle.NAME in options.names:
        held = await life_cycle.run(server, directory, options)
    elif options.client_drills:
        etcdctl = shutil.which("etcdctl")
        try:
            held = await clients.run(
                server, directory, options.client_drills, options.bin.absolute(), Path(etcdctl) if etcdctl else None,
                options.seconds or (HANG_SECONDS if options.patient else clients.goal_seconds(options.balancer)),
                options.balancer)
        except (Unavailable, RequestFailed) as error:
            raise DrillError(f"the drill could not run: {error}; see the logs in {directory}") from error
    else:
        held = await drill(server, title, directory, options)
    verdict = "All guarantees held" if held else "A guarantee was BROKEN"
    print(f"{verdict} ({time.monotonic() - start:.0f} s, {report.load_average()}).")
    return 0 if held else BROKEN


def main() -> int:
    options = parse()
    if options.check_arguments:
        return 0
    if options.patient:
        LIMITS.make_patient()
    # Each request to a stalled member holds a connection.
    _, limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(limit, 65_536), limit))
    try:
        with asyncio.Runner(loop_factory=lambda: asyncio.SelectorEventLoop(PreciseSelector())) as runner:
            return runner.run(run(options))
    except DrillError as error:
        print(f"cluster.sh drill: {error}", file=sys.stderr)
    except OSError as error:
        print(f"cluster.sh drill: {error}; check the programs and the space in {options.dir}", file=sys.stderr)
    except asyncio.CancelledError:
        print("cluster.sh drill: interrupted; the scratch cluster is stopped", file=sys.stderr)
        return INTERRUPTED
    except Exception:
        # Python's own exit code, 1, would read as a broken guarantee.
        traceback.print_exc()
    return CANNOT_RUN


if __name__ == "__main__":
    sys.exit(main())
