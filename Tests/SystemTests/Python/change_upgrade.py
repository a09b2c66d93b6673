"""Upgrades a cluster that holds a stopped change and an interrupted undo, by way of a held upgrade that rolls back.

Arguments: the directories with the programs of release 0.6.0 and with the new ones.
"""

import json
import os
import shlex
import sys
from pathlib import Path

from harness import HANG_SECONDS
from harness.gateway import Gateway
from harness.interruption import InterruptingRelay
from harness.martlet import Martlet
from harness.processes import wait_for

KEYS = {f"k{number}": "v" for number in range(140)}
WAIT = f"rollout status --app shop --wait --timeout {HANG_SECONDS}s -w json".split()


def roll(programs, *flags):
    for name in martlet.members:
        martlet.stop(name)
        martlet.start_member(name, "--snapshot-count=5", *flags, program=programs / "kvserver")
        martlet.await_health()
        martlet.kvctl("put", "progress", name)


def start_instance(name):
    martlet.start(name, [
        martlet.programs / "kvctl", "--endpoints", martlet.endpoint, "run", "shop/", "--app=shop", "--ttl=1h",
        "--max-unavailable=1", "--min-uptime=0", "--ready-command", f"kill -0 $(cat {name}.pid)", "--", "sh", "-c",
        "[ $V = good ] || exit 3; echo $$ >$0.pid; exec sleep 1200", name])
    assert wait_for(Path(f"{name}.pid").exists)


def has_identity():
    martlet.kvctl("put", "progress", "probe")
    return "identity" in store.call("memory/changes", limit=1)["changes"][0]["note"]


old, new = (Path(argument).resolve() for argument in sys.argv[1:])
os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
with Martlet(old, ("n1", "n2", "n3")) as martlet:
    martlet.start_store()
    store = Gateway(martlet.members["n1"])
    martlet.kvctl("put", "shop/v", "good")
    start_instance("old")
    assert wait_for(lambda: store.read("martlet/apps/shop/proven/"))
    martlet.kvctl("put", "shop/v", "bad")
    assert martlet.kvctl(*WAIT, check=False).returncode == 1
    store.write("bulk/", KEYS)
    martlet.kvctl("del", "--prefix", "bulk/")
    InterruptingRelay(old / "kvctl", martlet.members["n1"]).interrupt("undo bulk", lambda: store.read("bulk/"))

    martlet.programs = new
    roll(new, "--max-cluster-version=7")
    assert not has_identity()
    roll(old)
    roll(new)
    assert wait_for(has_identity)

    assert "resuming" in martlet.kvctl("undo", "bulk").stderr and store.read("bulk/") == KEYS
    start_instance("new")
    [change] = json.loads(martlet.kvctl(*WAIT, check=False).stdout)["changes"]
    martlet.kvctl(*shlex.split(change["undo"])[1:])
    martlet.kvctl(*WAIT)
    assert store.read("shop/") == {"v": "good"} and not martlet.kvctl("alarm", "list").stdout
print("a stopped change and an interrupted undo are finished after the upgrade")
