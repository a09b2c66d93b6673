"""The command line of Benchmarks/crowd.sh."""

import argparse
import contextlib
import functools
import gc
import os
import resource
import signal
import socket
import subprocess
import sys
import tempfile
import traceback
from pathlib import Path
from typing import NoReturn

from compare import clusters

from . import fleet, growth, patience, report, seeds, trial
from .crowds import CROWDS, Crowd
from .generated import Generated

MISSED, CANNOT_RUN, USAGE, INTERRUPTED = 1, 2, 64, 130
BENCHMARKS = Path(__file__).resolve().parents[1]
SPARE_FILES = 100
LOG_TAIL_CHARACTERS = 1_000


class _Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        self.exit(USAGE, f"crowd.sh: {message}; see --help\n")


def parse() -> argparse.Namespace:
    parser = _Parser(
        prog="Benchmarks/crowd.sh", formatter_class=argparse.RawDescriptionHelpFormatter, allow_abbrev=False,
        description="Overloads three members with a crowd of clients, and measures the effect on one modest client\n"
        "that makes 100 puts and 100 reads per second. Runs each crowd on Martlet and on etcd.",
        epilog="\n".join([
            "crowds:", *(f"  {crowd.name:15}{crowd.description}" for crowd in CROWDS),
            "\nruns of the fleet:", *(f"  {name:15}{description}" for name, description in fleet.RUNS.items()),
            "\nkinds of state:", *(f"  {state.name:15}N = {state.count:,}" for state in growth.STATES),
            "\nexit codes: 0 goals met, 1 a goal was missed, 2 could not run, 64 invalid arguments"]))
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument(
        "--only", action="append", choices=[crowd.name for crowd in CROWDS], metavar="NAME",
        help="run only this crowd (repeatable)")
    mode.add_argument(
        "--seeds", type=seeds.parse, metavar="LIST",
        help="generate a crowd from each seed, such as 1-20,35 (Martlet only)")
    mode.add_argument(
        "--fleet", nargs="*", choices=list(fleet.RUNS), metavar="RUN",
        help="measure a fleet of 10,000 mostly idle clients in these runs (default: all)")
    parser.add_argument("--leases", type=int, default=10, metavar="N", help="leases per fleet client (default: 10)")
    mode.add_argument(
        "--growth", nargs="*", choices=[*(state.name for state in growth.STATES), growth.TOGETHER], metavar="STATE",
        help="compare a request's cost with N and with 10 N items of each kind of state (Martlet only); "
        f"`{growth.TOGETHER}` grows all but `pending` at once, which is quicker")
    parser.add_argument(
        "--ignore-latency", action="store_true",
        help="with --seeds, --fleet or --growth: check no times, and lengthen the election timeout and TTLs")
    parser.add_argument("--system", choices=["martlet", "etcd"], help="measure only this system")
    parser.add_argument("--scale", type=float, default=1, metavar="N", help="multiply the number of clients by N")
    parser.add_argument("--seconds", type=float, default=6, metavar="N", help="the duration of a crowd (default: 6)")
    parser.add_argument(
        "--budget", type=int, default=256, metavar="MIB", help="the goal for a member's memory growth (default: 256)")
    parser.add_argument("--bin", type=Path, metavar="DIR", help="use the kvserver in DIR (default: build it)")
    parser.add_argument("--etcd", type=Path, metavar="FILE", help="use this etcd (default: install 3.5.1)")
    parser.add_argument("--base-port", type=int, default=21_700, metavar="PORT", help="the first of 30 ports")
    parser.add_argument("--check-arguments", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.seeds or options.growth is not None:
        for name in ("only", "system", "scale", "seconds", "budget", "etcd"):
            if getattr(options, name) != parser.get_default(name):
                parser.error(f"--seeds and --growth decide the whole trial; leave out --{name}")
        options.system = "martlet"
    elif options.ignore_latency and options.fleet is None:
        parser.error("--ignore-latency needs --seeds, --fleet or --growth")
    if not 1 <= options.leases <= 128:
        parser.error("--leases must be between 1 and 128")
    if not 0 < options.scale <= 100:
        parser.error("--scale must be above 0 and at most 100")
    if not 1 <= options.seconds <= 3_600:
        parser.error("--seconds must be between 1 and 3,600")
    if not 1_024 <= options.base_port <= 65_500:
        parser.error("--base-port must be between 1,024 and 65,500")
    options.crowds = [
        crowd for crowd in CROWDS
        if crowd.name in (options.only or [crowd.name]) and not (crowd.is_martlet_only and options.system == "etcd")]
    if not options.crowds:
        parser.error("etcd cannot run the selected crowds")
    return options


def raise_file_limit(needed: int) -> None:
    """etcd 3.5 does not raise its own limit, so the members inherit this one."""
    _, limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    if limit < needed:
        raise OSError(f"the crowds need {needed} open files; raise ulimit -Hn, or lower --scale")
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(limit, 1 << 20), limit))


def make_clusters(options: argparse.Namespace, folder: Path) -> list[clusters.Cluster]:
    if options.system != "martlet" and not options.etcd:
        subprocess.run([BENCHMARKS / "install-etcd.sh"], stdout=sys.stderr, check=True)
    etcd = options.etcd or BENCHMARKS.parent / ".build-compare/venv/bin/etcd"
    programs = trial.Programs((options.bin / "kvserver").absolute(), etcd.absolute())
    # A variable such as ETCD_CONFIG_FILE would point a member at a real cluster's data.
    for name in [name for name in os.environ if name.startswith(("ETCD_", "MARTLET_"))]:
        del os.environ[name]
    made = [
        make(programs, folder, options.base_port)
        for system, make in (("martlet", clusters.martlet), ("etcd", clusters.etcd))
        if options.system in (None, system)]
    if options.ignore_latency:
        for member in (member for cluster in made for member in cluster.members):
            member.argv += patience.MEMBER_FLAGS
    # The crowds must never reach a server that somebody else started.
    for port in (member.client_port + offset for member in made[0].members for offset in (0, 1)):
        try:
            socket.create_server(("127.0.0.1", port)).close()
        except OSError as error:
            raise OSError(f"port {port} is in use; choose another --base-port") from error
    return made


def at_leader(crowd: type[Crowd], scale: float, cluster: clusters.Cluster) -> Crowd:
    return crowd(cluster.leader.client_port, scale)


def measure(options: argparse.Namespace, folder: Path, results: list[trial.Result]) -> None:
    raise_file_limit(int(max(crowd.usual_clients for crowd in options.crowds) * options.scale) + SPARE_FILES)
    contenders = make_clusters(options, folder)
    for crowd in options.crowds:
        for cluster in contenders:
            if crowd.is_martlet_only and cluster.kind == "etcd":
                continue
            try:
                result = trial.run(cluster, functools.partial(at_leader, crowd, options.scale), options.seconds)
            except (OSError, ExceptionGroup) as error:
                for member in cluster.members:
                    with contextlib.suppress(OSError):
                        print(member.log.read_text(errors="replace")[-LOG_TAIL_CHARACTERS:], end="", file=sys.stderr)
                raise OSError(f"cannot run {crowd.name} on {cluster.kind}: {str(error) or 'timed out'}") from error
            results.append(result)
            cpu = f"generator: {result.generator_cpu_seconds:.1f} s of CPU"
            print(report.row(result, []), cpu, file=sys.stderr, flush=True)


def check(options: argparse.Namespace, folder: Path) -> bool:
    """Runs one of the modes that print their own results."""
    is_timed: bool = not options.ignore_latency
    if options.fleet is not None:
        raise_file_limit(int(fleet.Fleet.usual_clients * options.scale) + SPARE_FILES)
        kinds: list[str] = options.fleet or list(fleet.RUNS)
        return fleet.run(
            make_clusters(options, folder), kinds, options.scale, options.leases, options.seconds, is_timed)
    raise_file_limit((2 * Generated.usual_clients if options.seeds else growth.CONNECTIONS) + SPARE_FILES)
    cluster: clusters.Cluster = make_clusters(options, folder)[0]
    if options.seeds:
        return seeds.run(cluster, options.seeds, is_timed)
    return growth.run(cluster, options.growth, is_timed)


def main() -> int:
    options = parse()
    if options.check_arguments:
        return 0
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    # Collections over thousands of connections would take much of the generator's time.
    gc.set_threshold(100_000)
    results: list[trial.Result] = []
    code = 0
    try:
        with tempfile.TemporaryDirectory(prefix="martlet-crowd-") as folder:
            if options.seeds or options.fleet is not None or options.growth is not None:
                return 0 if check(options, Path(folder)) else MISSED
            measure(options, Path(folder), results)
    except KeyboardInterrupt:
        code = INTERRUPTED
    except (OSError, subprocess.CalledProcessError) as error:
        print(f"crowd.sh: {error}", file=sys.stderr)
        code = CANNOT_RUN
    except Exception:
        # Python's own exit code, 1, would read as a missed goal.
        traceback.print_exc()
        code = CANNOT_RUN
    if not results:
        return code
    table, are_met = report.table(results, report.Goals(options.budget << 20, is_ordinary=options.scale <= 1))
    print(f"\n{table}\n\nScale {options.scale:g}, {options.seconds:g} s per crowd, "
          f"load average {os.getloadavg()[0]:.1f} on {len(os.sched_getaffinity(0))} cores.")
    return code or (0 if are_met else MISSED)


if __name__ == "__main__":
    sys.exit(main())
