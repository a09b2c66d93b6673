"""The default quota under a memory limit.

Usage: memory.py SCENARIO PROGRAMS
"""

import json
import os
import shutil
from base64 import b64encode

from harness.api import Api
from harness.gateway import Gateway, encoded
from harness.martlet import Martlet, run_scenario
from harness.processes import wait_for

MEGABYTE = 1 << 20
# The limit in MiB, and the quota that fits it.
SMALL, SMALL_QUOTA = 256, 16 * MEGABYTE
LARGE, LARGE_QUOTA = 512, 208 * MEGABYTE // 3


class Limited(Martlet):
    """Starts each member under its rlimit in `limits`."""

    def __init__(self, programs):
        super().__init__(programs, members=("a", "b"))
        self.limits = {"a": LARGE, "b": SMALL}

    def start(self, name, command):
        launcher = "bash", "-c", f'ulimit -d {self.limits[name] << 10} && exec "$@"', "-"
        return super().start(name, [*launcher, *command, "--snapshot-count=8"])

    def restart(self, *flags):
        for name in self.members:
            self.kill(name)
        for name in self.members:
            self.start_member(name, *flags)
        self.await_reads()

    def await_reads(self):
        """A full quota fails /health."""
        for member in self.members.values():
            assert wait_for(lambda m=member: Api(m.port).call("POST", "/v3/kv/range", {"key": "eA=="}).status == 200)

    def status(self, field):
        return int(Gateway(self.members["a"]).call("maintenance/status")[field])

    def await_quota(self, expected):
        assert wait_for(lambda: self.status("dbSizeQuota") == expected), (self.status("dbSizeQuota"), expected)

    def put(self, number):
        """Returns whether the quota has admitted a megabyte."""
        pair = {"key": encoded(f"/leak/{number}"), "value": b64encode(os.urandom(1_000_000)).decode()}

        def attempt():
            response = Api(self.members["a"].port).call("POST", "/v3/kv/put", pair)
            return response if response.status == 200 or "space exceeded" in response.body.decode() else None

        return wait_for(attempt).status == 200

    def memory_finding(self):
        lines = self.kvctl("doctor", check=False).stdout.splitlines()
        return next(line for line in lines if line.split()[1:2] == ["memory"])


def full(store):
    """The smaller member sets the quota, and survives a snapshot, a restart and a transfer when it is full."""
    store.await_quota(SMALL_QUOTA)
    assert [store.put(number) for number in range(17)] == [True] * 16 + [False]
    for number in range(10):
        refusal = store.kvctl("put", f"/leak/more/{number}", "x" * 100_000, check=False)
    assert "memory limit" in refusal.stderr and "kvctl space" in refusal.stderr, refusal
    assert "fits the memory limit of b" in store.memory_finding()
    assert wait_for(lambda: all(list((store.directory / name).glob("snap-*")) for name in store.members))
    store.restart()
    assert not store.put(17) and store.status("dbSizeQuota") == SMALL_QUOTA

    store.kvctl("snapshot", "save", "backup")
    for name in store.members:
        store.kill(name)
        shutil.rmtree(name)
    store.kvctl("snapshot", "restore", "backup", *store.identity("a"))
    store.start_member("a")
    store.start_member("b", "--initial-cluster-state=existing")
    store.await_reads()
    assert json.loads(store.kvctl("del", "--prefix", "/leak/", "-w", "json").stdout)["deleted"] >= 16
    assert store.put(0)


def larger(store):
    """A store that exceeds the default opens, and keeps the same headroom until the limit is raised."""
    store.restart("--quota-backend-bytes=2147483648")
    store.await_quota(2 << 30)
    assert all(store.put(number) for number in range(20))
    quota = store.status("dbSize") * 5 // 4
    store.restart()
    store.await_quota(quota)
    assert store.memory_finding().startswith("WRONG")
    assert [store.put(number) for number in range(20, 26)][-1] is False
    store.restart()
    assert not store.put(26) and store.status("dbSizeQuota") == quota
    store.limits["b"] = LARGE
    store.restart()
    store.await_quota(LARGE_QUOTA)
    assert store.put(26)


def history(store):
    """A default that falls does not evict the change history."""
    store.restart("--quota-backend-bytes=2147483648")
    store.await_quota(2 << 30)
    for number in range(30):
        store.kvctl("put", "/setting", f"{number:02}" * 50_000)
    store.restart()
    assert wait_for(lambda: store.status("dbSizeQuota") < 2 << 30)
    store.kvctl("put", "/setting", "last")
    changes = Gateway(store.members["a"]).call("memory/history", key=encoded("/setting"), keys_only=True)["changes"]
    assert len(changes) == 31
    assert "change history may be lost" in store.kvctl("doctor", check=False).stdout


if __name__ == "__main__":
    run_scenario(full, larger, history, kind=Limited)
