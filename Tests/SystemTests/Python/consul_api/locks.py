"""Consul's locks and blocking KV queries with real processes that fail.

Usage: locks.py SCENARIO PROGRAMS
"""

import concurrent.futures
import contextlib
import http.client
import json
import pathlib
import signal
import sys
import time

from consul_api.lock_contract import create, create_when_known, failures, operation, results, txn
from harness import HANG_SECONDS
from harness.api import Api
from harness.martlet import Martlet, run_scenario
from harness.processes import wait_for
from harness.relays import Cluster


def hold(api, key, session, retries=5):
    """Acts as Vault's lock does, and returns when the holder gave up. A key that ends in a slash is a semaphore."""
    path, index, failed = f"kv/{key}?consistent" + "&recurse" * key.endswith("/"), 0, 0
    with contextlib.suppress(ConnectionError, http.client.HTTPException):
        while True:
            response = api.get(f"{path}&index={index}")
            if response.status == 500 and failed < retries:
                index, failed = 0, failed + 1
                time.sleep(2)
            elif response.status == 200 and response.json[0].get("Session") == session:
                index, failed = response.index, 0
            else:
                break
    return time.monotonic()


def contend(api, key, session):
    """Returns when the request that got the lock was sent."""
    def attempt():
        sent = time.monotonic()
        return api.call("PUT", f"kv/{key}?acquire={session}").body == b"true" and sent
    return wait_for(attempt)


def fenced_write(api, key, session):
    return txn(api, operation("check-session", key, Session=session), operation("set", "data", key.encode())).status


def faults(cluster):
    """The holders have no lock delay, and their agents a short TTL."""
    rival = cluster.start_agent("rival", "--consul-api")
    flags = "--consul-api", "--ttl", "5s"
    apis = {"cut": cluster.start_relayed_agent("cut", *flags),
            **{name: cluster.start_agent(name, *flags) for name in ("frozen", "killed")}}
    held = {name: create(api, Name=f"on {name}", LockDelay=0) for name, api in apis.items()}
    for name, api in apis.items():
        assert api.put(f"kv/{name}?acquire={held[name]}") == b"true"
    unread = create(apis["killed"], Behavior="delete")
    assert apis["killed"].put(f"kv/unread?acquire={unread}") == b"true"
    survivor = create(apis["killed"], Checks=[], TTL="1h")
    pool = concurrent.futures.ThreadPoolExecutor(10)
    losses = {name: pool.submit(hold, api, name, held[name]) for name, api in apis.items()}
    assert apis["cut"].put(f"kv/slots/1?acquire={held['cut']}") == b"true"
    losses["slot"] = pool.submit(hold, apis["cut"], "slots/", held["cut"])
    losses["first error"] = pool.submit(hold, apis["cut"], "cut", held["cut"], retries=0)
    session = create(rival)
    gains = {name: pool.submit(contend, rival, name, session) for name in apis}
    gains["slot"] = pool.submit(hold, rival, "slots/", held["cut"])

    leader = cluster.kill_leader()
    for name, api in apis.items():
        assert wait_for(lambda name=name, api=api: fenced_write(api, name, held[name]) == 200)
    assert not any(future.done() for future in [*losses.values(), *gains.values()])

    cluster.cut()
    cut = time.monotonic()
    cluster.processes["frozen"].send_signal(signal.SIGSTOP)
    cluster.kill("killed")
    # ConsulLockTests checks the time of the first error, on a simulated clock.
    first_error = losses["first error"].result(HANG_SECONDS)
    for path in "kv/other", "kv/cut?index=1", "session/list":
        assert b"no contact with the store's leader" in apis["cut"].get(path).body, path
    for name in "cut", "slot", "killed":
        # A successor starts after the holder has given up, and after the grace period.
        assert max(losses[name].result(HANG_SECONDS), cut + 20) < gains[name].result(HANG_SECONDS), name
    assert first_error < losses["cut"].result()
    # A frozen agent cannot notify its client, whose writes are fenced instead.
    assert gains["frozen"].result(HANG_SECONDS)
    late_write = pool.submit(fenced_write, apis["frozen"], "frozen", held["frozen"])
    cluster.processes["frozen"].send_signal(signal.SIGCONT)
    cluster.heal()
    assert losses["frozen"].result(HANG_SECONDS) and late_write.result() in (409, 500)
    for name in "cut", "frozen":
        assert wait_for(lambda name=name: fenced_write(apis[name], name, held[name]) == 409)
        assert apis[name].call("PUT", "session/renew/" + held[name]).status == 404
    assert {entry["ID"] for entry in rival.get("session/list").json} == {session, survivor}
    # The sweep deletes what no Consul client reads.
    assert wait_for(lambda: unread not in cluster.kvctl("get", "--prefix", "martlet/consul/").stdout)
    assert not cluster.kvctl("get", "unread", check=False).stdout
    without_leader(cluster, rival, [name for name in cluster.members if name != leader])


def without_leader(cluster, api, members):
    current = api.get("kv/data?stale")
    assert (current.headers["X-Consul-KnownLeader"], current.headers["X-Consul-LastContact"]) == ("true", "0")
    began = time.monotonic()
    waiting, patient = api.block("kv/data", current.index), api.block("kv/data?stale", current.index)
    assert api.get("kv/data").index == current.index
    cluster.kill(members[0])
    lost = time.monotonic()
    assert waiting.result().status == 500
    sent = time.monotonic()
    stale = api.get("kv/data?stale")
    assert stale.json == current.json and stale.headers["X-Consul-KnownLeader"] == "false"
    age = int(stale.headers["X-Consul-LastContact"]) / 1000
    assert sent - lost - 0.01 <= age <= time.monotonic() - began, age
    assert [entry["Key"] for entry in api.get("kv/?recurse&stale").json] == [
        "cut", "data", "frozen", "killed", "slots/1"]
    cluster.start_member(members[0])
    assert wait_for(lambda: api.call("PUT", "kv/data", "new").status == 200)
    assert patient.result().json == api.get("kv/data").json


def recovery(martlet):
    """`consul lock` creates a session, and exits if its first read then fails."""
    # One agent for each kind of write. ContactProbeTests checks the order of the probe's steps.
    writes = [("PUT", "session/create"), ("PUT", "kv/a"), ("DELETE", "kv/a"),
              ("PUT", "txn", json.dumps([operation("set", "a")]))]
    apis = [martlet.start_agent(f"n{number}", "--consul-api") for number in range(len(writes))]

    def read_after(api, write):
        assert wait_for(lambda: api.call(*write).status == 200)
        return api.get("session/list")

    [member] = martlet.members
    martlet.kill(member)
    for api in apis:
        assert wait_for(lambda api=api: b"no contact with the store's leader" in api.get("session/list").body)
    martlet.start_store()
    reads = [api.pool.submit(read_after, api, write) for api, write in zip(apis, writes, strict=True)]
    concurrent.futures.wait(reads)
    for write, read in zip(writes, reads, strict=True):
        assert read.result().status == 200, (write, read.result().body)


def restarts(martlet):
    """Sessions survive a restart of their agent, and a restored value has another index."""
    a, b = (martlet.start_agent(node, "--consul-api") for node in "ab")
    a.register(Name="web", Check={"TTL": "10m", "Status": "passing"})
    plain, checked = create(a, Name="back\x1b[2Jup", TTL="1h"), create(a, Checks=["service:web"], LockDelay="60s")
    remote = create_when_known(b, {"Node": "a"})
    assert b.put(f"kv/app/lock?acquire={plain}", "{}") == b.put(f"kv/app/checked?acquire={checked}") == b"true"
    martlet.stop("a")
    martlet.start_agent("a", "--consul-api")
    assert len(a.get("session/node/a").json) == 3 and b.put("session/renew/" + remote)
    assert wait_for(lambda: a.call("PUT", "agent/check/fail/service:web").status == 200)
    assert wait_for(lambda: "Session" not in b.get("kv/app/checked").json[0])
    a.put("agent/check/pass/service:web")
    blipped = create(a, Checks=["service:web"])
    martlet.stop("store")
    martlet.stop("a")
    martlet.start("a", martlet.agent_command("a", "--consul-api"))
    assert wait_for(lambda: a.call("PUT", "agent/check/fail/service:web").status == 200)
    a.put("agent/check/pass/service:web")
    martlet.start_store()
    assert wait_for(lambda: a.get("session/info/" + blipped).body.strip() == b"[]")
    assert json.loads(martlet.kvctl("locks", "app/", "-w", "json").stdout) == [
        {"key": "app/checked", "state": "delayed", "node": "", "name": "", "ttl": "", "session": ""},
        {"key": "app/lock", "state": "held", "node": "a", "name": "back\x1b[2Jup", "ttl": "1h", "session": plain}]
    listing = martlet.kvctl("locks").stdout
    assert plain in listing and "\x1b" not in listing, listing

    # A validation rule that the held value violates does not keep the lock from ending.
    a.put("kv/app/lock", "{")
    martlet.kvctl("rules", "set", "app/lock", "json", check=False)
    assert a.call("PUT", "kv/app/lock", "[").status == 400
    a.put("session/destroy/" + plain)
    assert "Session" not in a.get("kv/app/lock").json[0]

    a.put("kv/mode", "good")
    backup = martlet.directory / "backup"
    martlet.kvctl("snapshot", "save", backup)
    a.put("kv/mode", "bad")
    indexes = {path: a.get(path).index for path in ("kv/mode", "kv/mode?recurse")}
    martlet.stop("store")
    martlet.restore(backup)
    martlet.start_store()
    assert wait_for(lambda: a.get("session/list").status == 200)
    for path, index in indexes.items():
        restored = a.block(path, index).result()
        assert restored.json[0]["Value"] == "Z29vZA==" and restored.index != index, path


def watches(martlet):
    """An agent receives only the values that its clients wait for, however many those are."""
    idle, writer = (martlet.start_agent(node, "--consul-api") for node in "ab")
    idle.pool = concurrent.futures.ThreadPoolExecutor(200)

    def received():
        return int(pathlib.Path(f"/proc/{martlet.processes['a'].pid}/io").read_text().split()[1])

    waiting = [idle.block("kv/k/0", idle.get("kv/k/0").index)]
    before = received()
    for number in range(4):
        writer.put(f"kv/large/{number}", bytes(500_000))
    writer.put("kv/k/0", "x")
    assert waiting[0].result().status == 200 and received() - before < 400_000
    keys = [f"kv/k/{number}" for number in range(1, 160)]
    waiting = [idle.block(key, idle.get(key).index) for key in keys]
    for key, response in zip(keys, waiting, strict=True):
        writer.put(key, "x")
        assert response.result().status == 200, key


def ends(martlet):
    """Who can end a session, who learns of it, and what its holders cost until then."""
    a = martlet.start_agent("a", "--consul-api")
    b, c = (martlet.start_agent(node, "--consul-api", "--consul-kv-prefix", "app/") for node in "bc")
    session = create(a, Behavior="delete")
    assert b.call("PUT", "session/destroy/" + session).status == 403
    assert b.call("PUT", "session/destroy/" + create(a, Node="b")).status == 403
    for api in a, b, c:
        assert api.put("session/destroy/" + create(b)) == b"true"

    def requests(method):
        lines = Api(martlet.members["store"].port).get("/metrics").body.decode().splitlines()
        return sum(float(line.split()[-1]) for line in lines
                   if line.startswith("grpc_server_started_total") and f'"{method}"' in line)

    def is_idle():
        """Each of the three agents probes once a second."""
        reads, probes = requests("Txn"), requests("Range")
        return wait_for(lambda: requests("Range") > probes + 3) and requests("Txn") == reads

    assert a.put(f"kv/app/1?acquire={session}") == b"true"
    holder = a.block("kv/app/1", a.get("kv/app/1").index)
    assert wait_for(is_idle) and not holder.done()

    # The agent's lease ends although it has contact, as after an outage that is just too long.
    martlet.kvctl("lease", "revoke", (martlet.directory / "a/state/lease").read_text().split()[0])
    assert "Session" not in holder.result().json[0]
    assert a.get("kv/app/?recurse&consistent").status == 500
    for api, path in (a, "kv/app/?recurse"), (b, "kv/app/?recurse&consistent"), (b, "kv/app/1"):
        assert api.get(path).json[0]["Session"] == session
    assert b.get("session/info/" + session).json == []
    assert [lock["state"] for lock in json.loads(martlet.kvctl("locks", "-w", "json").stdout)] == ["delayed"]


def access(martlet):
    token = martlet.directory / "token"
    token.write_text("secret\n")
    for command in ["user add root:r", "user grant-role root root", "user add agent:p", "role add agent",
                    "user grant-role agent agent", "put other 1", "auth enable"]:
        martlet.kvctl(*command.split())

    def grant(*prefixes):
        for prefix in prefixes:
            martlet.kvctl("--user", "root:r", "role", "grant-permission", "agent", "--prefix", "readwrite", prefix)

    grant("/services/", "/agents/", "app/", "other", "martlet/consul/flags/app/")
    api = martlet.start_agent("a", "--consul-api", "--user", "agent:p", "--consul-token-file", token,
                              "--consul-kv-prefix", "app/")
    for method, path in ("PUT", "session/create"), ("GET", "session/list"), ("PUT", "txn"), ("PUT", "kv/app/a?acquire"):
        assert api.call(method, path, "[]").status == 403, path
    call = api.call
    api.call = lambda method, path, body=None, headers=None: call(method, path, body, {"X-Consul-Token": "secret"})

    # The permissions of a release without locks still serve everything else.
    assert len(results(api, operation("set", "app/a", Flags=1), operation("get-tree", "a"))) == 2
    assert api.get("kv/app/a").json[0]["Flags"] == 1 and api.call("DELETE", "kv/?recurse").json
    assert api.call("PUT", "session/create").status == 403
    grant(*(f"martlet/consul/{name}/" for name in ("sessions", "agents", "locks/app", "delays/app")))
    session = create(api, TTL="10m")
    assert api.put(f"kv/app/a?acquire={session}") == b"true" and api.put("session/renew/" + session)
    assert api.call("PUT", f"kv/other?acquire={session}").status == 403
    for verb in "set", "get", "get-tree", "delete", "delete-tree", "lock", "check-not-exists":
        for key in "other", "/services/x", "martlet/consul/locks/app/a":
            [(position, text)] = failures(api, operation("set", "app/b"), operation(verb, key, Session=session))
            assert position == 1 and text.startswith("Permission denied"), (verb, key)
    api.put("session/destroy/" + session)
    assert "Session" not in api.get("kv/app/a").json[0] and api.get("kv/?keys").json == ["app/a"]
    assert results(api, operation("delete-tree", "")) == [] and martlet.kvctl("--user", "root:r", "get", "other").stdout
    assert api.call("PUT", "session/create", {"Name": "x" * 5000}).status == 413
    assert api.call("PUT", "session/create", {"Namespace": "x"}).status == 400
    assert txn(api, operation("get", "app/a", Namespace="x")).status == 400
    assert api.call("PUT", "txn", '[{"Node": {"Verb": "get"}}]').status == 501


if __name__ == "__main__":
    run_scenario(faults, recovery, restarts, watches, ends, access,
                 kind=Cluster if sys.argv[1] == "faults" else Martlet)
