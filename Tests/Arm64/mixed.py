"""Checks that a cluster of x86-64 and arm64 members keeps every acknowledged write.

    mixed.py X86-PROGRAMS ARM64-PROGRAMS
"""

import contextlib
import http.client
import itertools
import json
import random
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from harness.gateway import Gateway, encoded
from harness.martlet import Martlet, is_healthy
from harness.processes import wait_for

NAMES: tuple[str, ...] = ("first", "second", "third")
PREFIX: str = "ledger/"
SNAPSHOT_ENTRIES: int = 50
FLAGS: tuple[str, ...] = ("--snapshot-count", str(SNAPSHOT_ENTRIES), "--snapshot-catchup-entries", "5")
#: Longer than the three rows in which CRC-32C processes a long input.
MAX_VALUE_BYTES: int = 4_000


class MixedCluster(Martlet):
    def __init__(self, programs: Path) -> None:
        super().__init__(programs, members=NAMES)
        #: The directory of each member's kvserver.
        self.architectures: dict[str, Path] = {}
        self.acknowledged: dict[str, str] = {}
        self.attempts: Iterator[int] = itertools.count()

    def launch(self, *names: str) -> None:
        for name in names:
            self.start_member(name, *FLAGS, program=self.architectures[name] / "kvserver")
        for name in names:
            member = self.members[name]
            assert wait_for(partial(is_healthy, member.host, member.port)), f"{name} is not healthy"

    def kill_all(self) -> None:
        for name in NAMES:
            self.kill(name)

    def write_until(self, is_done: threading.Event) -> None:
        gateways = itertools.cycle(map(Gateway, self.members.values()))
        while not is_done.wait(0.005):
            number = next(self.attempts)
            generator = random.Random(number)
            value = generator.randbytes(generator.randint(1, MAX_VALUE_BYTES // 2)).hex()
            body = {"key": encoded(f"{PREFIX}{number}"), "value": encoded(value)}
            with contextlib.suppress(OSError, http.client.HTTPException):
                if next(gateways).api.call("POST", "/v3/kv/put", body).status == 200:
                    self.acknowledged[str(number)] = value

    @contextlib.contextmanager
    def writing(self) -> Iterator[None]:
        is_done = threading.Event()
        writer = ThreadPoolExecutor(1).submit(self.write_until, is_done)
        try:
            yield
        finally:
            is_done.set()
            writer.result()

    def await_writes(self, count: int) -> None:
        goal = len(self.acknowledged) + count
        assert wait_for(lambda: len(self.acknowledged) >= goal), "the cluster accepts no writes"

    def verify(self, step: str) -> None:
        for name, member in self.members.items():
            stored = Gateway(member).read(PREFIX)
            lost = [key for key, value in self.acknowledged.items() if stored.get(key) != value]
            assert not lost, f"after {step}, {name} has lost {lost}"
        # A write with an unknown outcome may still commit, so the members hash a fixed revision.
        revision = Gateway(self.members[NAMES[0]]).write("marks/", {"step": step})
        for member in self.members.values():
            assert Gateway(member).read("marks/") == {"step": step}
        output = self.kvctl("endpoint", "hashkv", "--rev", revision, "-w", "json").stdout
        hashes = [endpoint["HashKV"]["hash"] for endpoint in json.loads(output)]
        assert hashes == hashes[:1] * len(NAMES), f"after {step}, the hashes differ: {output}"
        print(f"{step}: {len(self.acknowledged)} acknowledged writes, hash {hashes[0]}", flush=True)


def survive_kills(cluster: MixedCluster) -> None:
    with cluster.writing():
        for name in NAMES:
            cluster.await_writes(10)
            cluster.kill(name)
            cluster.await_writes(10)
            cluster.launch(name)
        cluster.kill_all()
        cluster.launch(*NAMES)
        cluster.await_writes(10)
    cluster.verify("kills")


def transfer_snapshot(cluster: MixedCluster, receiver: str) -> None:
    # A leader keeps its log for a member that has recently needed a snapshot. A restart ends that.
    cluster.kill_all()
    cluster.launch(*(name for name in NAMES if name != receiver))
    with cluster.writing():
        cluster.await_writes(4 * SNAPSHOT_ENTRIES)
    cluster.launch(receiver)
    cluster.verify("a snapshot transfer")
    assert "receiving a snapshot" in cluster.log(receiver), f"{receiver} caught up without a snapshot"


def restore_backup(cluster: MixedCluster, source: str, target: Path) -> None:
    backup = cluster.directory / "backup"
    cluster.programs = cluster.architectures[source]
    cluster.kvctl("--endpoints", cluster.members[source].url, "snapshot", "save", backup)
    cluster.kill_all()
    cluster.programs = target
    cluster.restore(backup)
    cluster.architectures = dict.fromkeys(NAMES, target)
    cluster.launch(*NAMES)
    cluster.verify("a restore")


def main(x86: Path, arm64: Path) -> None:
    with MixedCluster(x86) as cluster:
        # The third member is alone with its architecture, so its snapshot can only come from the other.
        for majority, minority in (arm64, x86), (x86, arm64):
            print(f"two members of {majority}, and one of {minority}", flush=True)
            cluster.architectures = dict(zip(NAMES, (majority, majority, minority), strict=True))
            cluster.launch(*NAMES)
            survive_kills(cluster)
            transfer_snapshot(cluster, receiver="third")
            restore_backup(cluster, source="first", target=minority)
            cluster.kill_all()


if __name__ == "__main__":
    main(*(Path(directory).resolve() for directory in sys.argv[1:]))
