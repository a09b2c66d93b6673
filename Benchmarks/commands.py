"""Compares the CPU time of kvctl's commands with that of other programs; Benchmarks/commands.sh runs it.

Every client uses the same Martlet member, whose own time does not count. The two sides of a row alternate, and each
figure is the median of the rounds.
"""

import itertools
import os
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import delivery

ROUNDS: int = 7
KEYS: int = 50_000
FILES: int = 5_000
LINES: int = 35_000
VERSIONS: int = 20
#: Returns the milliseconds of CPU time for one round.
Work = Callable[[], float]


@dataclass(frozen=True)
class Row:
    name: str
    work: Work
    reference_name: str
    reference: Work


def process(*command: str, code: int = 0) -> Work:
    """In a command, {} stands for a word that differs in each round."""
    rounds = itertools.count()

    def run() -> float:
        number = str(next(rounds))
        words = [word.replace("{}", number) for word in command]
        with subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as child:
            assert child.stderr
            errors = child.stderr.read()
            _, status, usage = os.wait4(child.pid, 0)
        assert os.waitstatus_to_exitcode(status) == code, (words, errors)
        return (usage.ru_utime + usage.ru_stime) * 1_000

    return run


def requests(kvctl: list[str], etcdctl: list[str], store: delivery.Store) -> Iterator[Row]:
    store.put(["greeting"])
    for arguments in ["get", "greeting"], ["put", "greeting", "hello"]:
        yield Row(f"`{arguments[0]}`", process(*kvctl, *arguments), "etcdctl", process(*etcdctl, *arguments))
    store.fill("many/", KEYS)
    for form in "simple", "json", "fields":
        arguments = ["get", "many/", "--prefix", "-w", form]
        yield Row(
            f"`get --prefix -w {form}`, {KEYS:,} keys", process(*kvctl, *arguments), "etcdctl",
            process(*etcdctl, *arguments))


def histories(kvctl: list[str], store: delivery.Store) -> Iterator[Row]:
    """Since the revision that these commands name, a tenth of the keys has changed."""
    keys = store.fill("past/", KEYS)
    revision = str(store.revision)
    for start in range(0, KEYS, 1_000):
        store.put(keys[start : start + 100])
    listing = process(*kvctl, "get", "past/", "--prefix")
    for name, arguments in [
        ("history --prefix", []), ("diff", ["--from", revision]), ("blame", []),
        ("rollback --dry-run", ["--to", revision, "--diff", "--no-atomic"]),
    ]:
        yield Row(
            f"`{name}`, {KEYS:,} keys", process(*kvctl, *name.split(), "past/", *arguments), "`get --prefix`", listing)


def files(kvctl: list[str]) -> Iterator[Row]:
    for side, number in itertools.product(("old", "new"), range(FILES)):
        path = Path(f"{side}/team{number % 40}/service{number}.yaml")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("".join(f"option{line}: {side if line == 4 else number}\n" for line in range(12)))
    yield Row(
        f"`import`, {FILES:,} files", process(*kvctl, "import", "old", "--prefix", "files{}/"), "`cp -r`",
        process("cp", "-r", "old", "copy{}"))
    yield Row(
        f"`import --dry-run --diff`, {FILES:,} files",
        process(*kvctl, "import", "new", "--prefix", "files0/", "--dry-run", "--diff", "--no-atomic"),
        "`diff -ru`", process("diff", "-ru", "old", "new", code=1))
    for version in range(VERSIONS):
        lines = (f"host{line:05}.example.com: {version if line % 4_000 == 7 else 0:05}\n" for line in range(LINES))
        Path(f"version{version}").write_text("".join(lines))
        process(*kvctl, "put", "hosts", "--file", f"version{version}")()
    comparison = process("diff", "-u", "version0", "version1", code=1)
    yield Row(
        f"`history`, {VERSIONS} versions of 1 MB", process(*kvctl, "history", "hosts"), "`diff -u` of each",
        lambda: sum(comparison() for _ in range(VERSIONS)))


def secured(programs: str, etcdctl: str) -> Iterator[Row]:
    """The CA is among the system's, as a company's is."""
    kvctl = f"{programs}/kvctl"
    process(kvctl, "tls", "ca")()
    process(kvctl, "tls", "member", "one", "127.0.0.1")()
    own = "tls/members/one/member"
    server, port = delivery.start_member(
        programs, "secured", f"--cert-file={own}.pem", f"--key-file={own}.key", scheme="https")
    try:
        os.environ["SSL_CERT_DIR"] = "/etc/ssl/certs:trusted"
        Path("trusted").mkdir()
        Path("trusted/ca.pem").write_bytes(Path("tls/ca.pem").read_bytes())
        endpoint = f"--endpoints=https://127.0.0.1:{port}"
        for line in "endpoint health --wait 30s", "user add root:secret", "auth enable":
            process(kvctl, endpoint, *line.split())()
        arguments = [endpoint, "--user=root:secret", "put", "greeting", "hello"]
        yield Row("`put` with TLS and a password", process(kvctl, *arguments), "etcdctl", process(etcdctl, *arguments))
    finally:
        delivery.stop_member(server)


def report(row: Row) -> None:
    own, other = zip(*((row.work(), row.reference()) for _ in range(ROUNDS)), strict=True)
    ratio = statistics.median(one / two for one, two in zip(own, other, strict=True))
    print(
        f"| {row.name} | {statistics.median(own):.0f} ms | {row.reference_name} | {statistics.median(other):.0f} ms "
        f"| {ratio:.2f} |", flush=True)


def find_etcdctl() -> str:
    if "ETCDCTL" in os.environ:
        return os.path.abspath(os.environ["ETCDCTL"])
    subprocess.run(["Benchmarks/install-etcd.sh"], check=True, stdout=sys.stderr)
    # The program in the environment's bin is a wrapper in Python.
    return str(next(Path(".build-compare/venv/lib").resolve().rglob("etcdbin/etcdctl")))


def main(programs: str) -> None:
    etcdctl = find_etcdctl()
    # No connection profile or variable of the caller may redirect a client.
    for name in [name for name in os.environ if name.startswith(("MARTLET_", "ETCDCTL"))]:
        del os.environ[name]
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        os.environ["XDG_CONFIG_HOME"] = folder
        server, port = delivery.start_member(programs, "data")
        try:
            endpoint = f"--endpoints=127.0.0.1:{port}"
            kvctl = [f"{programs}/kvctl", endpoint]
            process(*kvctl, "endpoint", "health", "--wait", "30s")()
            store = delivery.Store(port)
            print("| Command | CPU time | Compared with | Its CPU time | Ratio |\n|---|--:|---|--:|--:|")
            for row in itertools.chain(
                requests(kvctl, [etcdctl, endpoint], store), histories(kvctl, store), files(kvctl),
                secured(programs, etcdctl),
            ):
                report(row)
        finally:
            delivery.stop_member(server)


if __name__ == "__main__":
    main(os.path.abspath(sys.argv[1]))
