"""What a canary's success proves, with each program that delivers configuration.

Usage: canaries.py SCENARIO PROGRAMS PROVIDER_PROBE
"""

import json
import re
import sys
import urllib.request
from base64 import b64decode
from pathlib import Path

from harness import HANG_SECONDS
from harness.martlet import KVCTL_TIMEOUTS, Martlet
from harness.processes import wait_for
from programs.deliverers import KINDS, Deliverer

KEY = "/app/app.yaml"
NOT_READ = "0 of 1 .*; a changed setting has not been read again by: provider-canary; .*restart"


def status(store):
    return json.loads(store.kvctl("rollout", "status", "-w", "json").stdout)


def untested(store):
    return [b64decode(key).decode() for key in status(store)["rollouts"][0].get("untested", [])]


def wait(store, key):
    return store.kvctl("rollout", "status", key, "--wait", f"--timeout={HANG_SECONDS}s", check=False).returncode


def await_refusal(store, key, text):
    def is_refused():
        result = store.kvctl("rollout", "promote", key, check=False)
        assert result.returncode == 1, result
        return re.search(text, result.stderr)

    assert wait_for(is_refused), status(store)


def start(store, kinds, *others):
    """`others` are further subscribers, each as a name and the arguments of kvctl."""
    store.kvctl("put", KEY, "workers: 16")
    store.kvctl("put", "/app/password", "sesame")
    deliverers = [Deliverer(store, kind, "canary", sys.argv[3]) for kind in kinds]
    for deliverer in deliverers:
        deliverer.start()
    for name, *arguments in others:
        store.start(name, [store.programs / "kvctl", "--endpoints", store.endpoint, "run", f"--as={name},name={name}",
                           "--min-uptime=0", *arguments, "--", "sleep", "1200"])
    assert wait_for(lambda: len({one["name"] for one in status(store)["instances"]}) == len(kinds) + len(others))
    return deliverers


def effects(store):
    for name in "app-prod.yaml", "app-dev.yaml":
        store.kvctl("put", "/app/" + name, "workers: 1")
    store.kvctl("put", "/local/password", "other")
    deliverers = start(store, KINDS, ["prod", "/app/", "/local/", "--expand", "--config-profile=prod"])

    # Another profile's file, a setting that a profile overrides, a key that a later prefix overrides,
    # and one that the program does not read.
    for key, target, exposed in (("/app/app-prod.yaml", "group=canary", "prod"), (KEY, "name=prod", "agent-canary"),
                                 ("/app/password", "name=prod", "agent-canary"),
                                 ("/app/unread", "name=provider-canary", "prod")):
        store.kvctl("rollout", "start", key, "workers: 2", "--to", target)
        await_refusal(store, key, f"values; no effect on any selected subscriber: {key}; widen .*: {exposed}")
        store.kvctl("rollout", "abort", key)

    store.kvctl("rollout", "start", "/app/app-dev.yaml", "workers: 2", "--to", "name=prod")
    assert wait(store, "/app/app-dev.yaml") == 0
    assert "no effect" in store.kvctl("rollout", "promote", "/app/app-dev.yaml").stderr

    Path("new").mkdir()
    for name in "app.yaml", "app-prod.yaml":
        Path("new", name).write_text("workers: 3")
    store.kvctl("rollout", "start", "/app/", "--from=new", "--to=group=canary")
    assert wait(store, "/app/") == 0 and untested(store) == ["/app/app-prod.yaml"]
    store.kvctl("rollout", "abort", "/app/")
    assert wait_for(lambda: all(one.value() == "16" for one in deliverers))

    store.kvctl("rollout", "start", KEY, "# Tuned\nworkers: 16 # enough", "--to", "name=prod")
    assert wait(store, KEY) == 0


def start_only(store):
    store.kvctl("put", "/app/pool", "1")
    [canary] = start(store, ["provider"])
    store.kvctl("rollout", "start", "/app/pool", "0", "--to=100%")
    await_refusal(store, "/app/pool", NOT_READ)
    canary.stop()
    canary.start()
    assert wait(store, "/app/pool") == 0
    store.kvctl("rollout", "promote", "/app/pool")

    # The program reads only one of the file's settings again.
    store.kvctl("del", "/app/pool")
    store.kvctl("rollout", "start", KEY, "workers: 3\npool: 2", "--to=100%")
    assert wait_for(lambda: canary.value() == "3")
    await_refusal(store, KEY, NOT_READ)
    canary.stop()
    canary.start()
    assert wait(store, KEY) == 0
    store.kvctl("rollout", "promote", KEY)

    # Neither a setting that only the validation reads, nor an earlier change of `pool`, blocks a canary.
    store.kvctl("put", "/app/pool", "4")
    store.kvctl("rollout", "start", "/app/nightly", "1", "--to=100%")
    assert wait(store, "/app/nightly") == 0 and untested(store) == ["/app/nightly"]


def readiness(store):
    start(store, ["provider"], ["web", "/app/", "--app=web", "--ready-command=test ! -e web-sick"])
    store.kvctl("rollout", "start", KEY, "workers: 8", "--to=100%")
    for name in "web", "provider-canary":
        assert wait(store, KEY) == 0
        Path(name + "-sick").touch()
        assert wait_for(lambda: any(one.get("unready") for one in status(store)["instances"]))
        await_refusal(store, KEY, rf"pending: {name} \(not ready\)")
        Path(name + "-sick").unlink()
    assert wait_for(lambda: not any(one.get("unready") for one in status(store)["instances"]))
    store.processes["web"].terminate()
    store.processes["web"].wait()
    store.kill("provider-canary")
    # The canary's status outlives it. Both promotions start before that status expires.
    store.start("promote", [store.programs / "kvctl", "--endpoints", store.endpoint, "rollout", "promote", KEY])
    assert store.kvctl("rollout", "promote", KEY, "--wait", "--timeout=1s", check=False).returncode == 4
    assert store.processes["promote"].wait(HANG_SECONDS) == 1 and "cannot promote" in store.log("promote")


def election(store):
    """A new leader extends the lease of a dead canary, which is no renewal."""
    start(store, [], ["web", "/app/"])
    store.kvctl("rollout", "start", KEY, "workers: 8", "--to=100%")
    assert wait(store, KEY) == 0
    # The status precedes its trace.
    pair = json.loads(store.kvctl("get", "--prefix", "martlet/instances/", "-w", "json").stdout)["kvs"][0]

    def seconds_left():
        return json.loads(store.kvctl("lease", "timetolive", f"{pair['lease']:x}", "-w", "json").stdout)["ttl"]

    store.kill("web")
    promotion = store.start("promote", [
        store.programs / "kvctl", "--endpoints", store.endpoint, *KVCTL_TIMEOUTS, "rollout", "promote", KEY])
    assert wait_for(lambda: seconds_left() < 10)
    members = [one["Status"] for one in json.loads(store.kvctl("endpoint", "status", "-w", "json").stdout)]
    follower = next(one["header"]["member_id"] for one in members if one["header"]["member_id"] != one["leader"])
    store.kvctl("move-leader", f"{follower:x}")
    assert promotion.wait(HANG_SECONDS) == 1 and "cannot promote" in store.log("promote"), store.log("promote")


def first_keys(store):
    start(store, [], ["plain", "/new/", "--allow-empty"], ["web", "/app/", "/new/", "--optional=/new/", "--app=web"])
    store.kvctl("rollout", "start", "/new/limit", "1", "--to=100%")
    assert wait(store, "/new/limit") == 0
    store.kvctl("compact", str(json.loads(store.kvctl("put", "other", "1", "-w", "json").stdout)["header"]["revision"]))
    assert store.kvctl(*"run /app/ /new/ --as=job --once -- printenv LIMIT".split()).stdout == "1\n"
    store.kvctl("rollout", "promote", "/new/limit")

    store.kvctl("rollout", "start", KEY, "workers: 8", "--to=100%")
    assert wait(store, KEY) == 0
    restarts = store.log("web").count("restarting")
    store.kvctl("del", "--prefix", "/app/")
    assert wait_for(lambda: "no key is left" in store.log("web"))
    assert wait_for(lambda: any(one.get("unready") for one in status(store)["instances"]))
    store.kvctl("put", "/app/password", "sesame")
    assert wait(store, KEY) == 0 and store.log("web").count("restarting") == restarts


def emptied_prefix(store: Martlet) -> None:
    [canary] = start(store, ["provider"])
    store.kvctl("rollout", "start", KEY, "workers: 8", "--to=100%")
    assert wait_for(lambda: canary.value() == "8" and canary.has_saved("8"))
    canary.stop()
    store.kvctl("del", "--prefix", "/app/")
    canary.start()
    assert wait_for(canary.value) == "8"
    store.kvctl("put", "/app/password", "sesame")
    assert wait(store, KEY) == 0


def rejections(store):
    def count():
        with urllib.request.urlopen(store.endpoint + "/metrics") as response:
            return int(re.search(r"^martlet_rolling_changes_stopped (\d+)", response.read().decode(), re.M)[1])

    deliverers = start(store, KINDS, ["web", "/app/", "--expand", "--app=web", '--check=[ "$WORKERS" != four ]'])
    assert count() == 0
    store.kvctl("put", KEY, "workers: four")
    assert wait_for(lambda: sum("refusal" in one for one in status(store)["instances"]) == 5 and count() == 5)
    assert "/app/ have failed on agent-canary and 3 more" in store.kvctl("doctor", check=False).stdout
    deliverers[0].stop()
    assert wait_for(lambda: count() == 4)
    store.kvctl("put", KEY, "workers: 4")
    assert wait_for(lambda: count() == 0) and "/app/" not in store.kvctl("doctor", check=False).stdout


if __name__ == "__main__":
    with Martlet(sys.argv[2], ("store", "second", "third") if sys.argv[1] == "election" else ("store",)) as cluster:
        cluster.start_store()
        scenarios = effects, start_only, readiness, election, first_keys, emptied_prefix, rejections
        {one.__name__: one for one in scenarios}[sys.argv[1]](cluster)
