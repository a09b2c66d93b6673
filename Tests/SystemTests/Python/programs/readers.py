"""Which reader runs which value, according to `kvctl readers` and to every `--wait`.

Usage: readers.py SCENARIO PROGRAMS
"""

import base64
import json
import os
import re
import shlex
import signal
import socket
import subprocess
import urllib.request
from pathlib import Path

from agent.starts import define
from harness import HANG_SECONDS
from harness.gateway import Gateway
from harness.martlet import Martlet, run_scenario
from harness.processes import wait_for
from programs.write_waits import WAIT, background, kvctl, result_of, runs, scale_to_zero, start, states

DRAIN = "/services/.override:web:drain:"


def view(martlet: Martlet, prefix: str = "/shop/") -> dict[str, list[str]]:
    readers = json.loads(martlet.kvctl("readers", prefix, "-w", "json").stdout)["readers"]
    return {each["name"]: [each["state"], *(base64.b64decode(key).decode() for key in each["lacks"])]
            for each in readers}


def start_agent(martlet: Martlet) -> None:
    """One template rejects the value "bad" of /shop/v, and another needs /shop/w."""
    define(martlet, "proxy/templates/all.json", {"templates": [
        {"contents": '{{key "/shop/v"}}', "destination": str(Path("v").resolve()), "check": "! grep bad {{.src}}"},
        {"contents": '{{key "/shop/w"}}', "destination": str(Path("w").resolve())}]})
    martlet.start_agent("proxy")
    assert wait_for(lambda: view(martlet).get("proxy") == ["up_to_date"])


def rejections(martlet: Martlet) -> None:
    for key in "vw":
        kvctl(martlet, f"put /shop/{key} 1")
    start(martlet, "web")
    start_agent(martlet)
    # The second is a repeated job, and the others are later changes.
    for change in "v bad", "v bad", "v bad2":
        failure = kvctl(martlet, f"put /shop/{change} {WAIT}", 1)
        assert "have failed on proxy" in failure and "output:" not in failure, failure
        assert f"see the log of process {martlet.processes['proxy'].pid} on {socket.gethostname()}" in failure
    kvctl(martlet, f"put /shop/v bad2 {WAIT} --app web")
    # Another template has the one key, and none has the other.
    for key in "w", "unused":
        kvctl(martlet, f"put /shop/{key} 2 {WAIT}")
    assert Path("w").read_text() == "2"
    assert view(martlet) == {"web": ["up_to_date"], "proxy": ["rejected", "/shop/v"]}

    # An earlier rejection does not fail the fix.
    martlet.processes["proxy"].send_signal(signal.SIGSTOP)
    background(martlet, "wait", f"put /shop/v 2 {WAIT}")
    assert wait_for(lambda: "pending: proxy" in martlet.log("wait"))
    martlet.processes["proxy"].send_signal(signal.SIGCONT)
    assert result_of(martlet, "wait")[0] == 0 and Path("v").read_text() == runs("web") == "2"

    assert "pending: proxy" in kvctl(martlet, "del /shop/w --wait --timeout 1s", 4)
    assert wait_for(lambda: "waits for missing data" in kvctl(martlet, "rollout status /shop/w"))
    assert view(martlet, "/shop/v")["proxy"] == ["up_to_date"]


def jobs(martlet: Martlet) -> None:
    """A job gets the staged values, and leaves no status. Its failure stops the rollout."""
    kvctl(martlet, "put /shop/v 1")
    kvctl(martlet, "rollout start /shop/v 2 --to 100%")
    store = Gateway(martlet.members["store"])
    template = {"contents": '{{key "/shop/v"}}', "destination": str(Path("v").resolve())}
    define(martlet, "job/templates/v.json", {"template": template})
    before = store.call("kv/range", key="AA==")["header"]["revision"]
    assert kvctl(martlet, "run /shop/ --as job --once -- printenv V") == "2\n"
    subprocess.run(martlet.agent_command("job", "--once"), capture_output=True, check=True, timeout=HANG_SECONDS)
    assert Path("v").read_text() == "2"
    assert store.call("kv/range", key="AA==")["header"]["revision"] == before

    define(martlet, "job/templates/v.json", {"template": template | {"check": "! grep 2 {{.src}}"}})
    Path("v").unlink()
    subprocess.run(martlet.agent_command("job", "--once"), capture_output=True, check=True, timeout=HANG_SECONDS)
    assert Path("v").read_text() == "1" and "failed on job" in kvctl(martlet, "rollout status") and not view(martlet)

    kvctl(martlet, "rollout widen /shop/v --to 100%")
    kvctl(martlet, "run /shop/ --as cron --once --check 'test $V = 1' -- true", 1)
    assert "failed on cron" in kvctl(martlet, "rollout status")


def many_revisions(martlet: Martlet) -> None:
    """Among many readers, each gets the answer that it gets alone."""
    store = Gateway(martlet.members["store"])
    steps = ["put /shop/v 1", "put /shop/w 1", "put /shop/v 2", "put /shop/brief 1", "del /shop/brief", "put /shop/v 1",
             "put /shop/v 1", "del /shop/w", "put /shop/w 2"]
    lacks = [["w"], ["w"], ["v", "w"], ["brief", "v", "w"], ["v", "w"], ["w"], ["w"], ["w"], []]
    expected, statuses = {}, {}
    for step, keys in zip(steps, lacks, strict=True):
        kvctl(martlet, step)
        after = int(store.write("", {"other": step}))
        for revision in after - 1, after:
            statuses[f"r{revision}//shop/"] = json.dumps({"revision": revision})
            expected[f"r{revision}"] = ["pending" if keys else "up_to_date", *(f"/shop/{key}" for key in keys)]
    last = int(store.write("martlet/instances/", statuses))
    assert view(martlet) == expected
    # The first compaction is at the deletion, and the second after all readers.
    for revision in last - 10, last:
        kvctl(martlet, f"compaction {revision}")
        assert view(martlet) == expected, revision


def commands(martlet: Martlet) -> None:
    for key in "vw":
        kvctl(martlet, f"put /shop/{key} 1")
    first = json.loads(kvctl(martlet, "get /shop/v -w json"))["header"]["revision"]
    start(martlet, "web")
    background(martlet, "files", "watch /shop/ --prefix --as files --env env")
    assert wait_for(lambda: "files" in view(martlet))

    def check(line: str, value: str) -> None:
        result = json.loads(martlet.kvctl(*shlex.split(f"{line} {WAIT} -w json")).stdout)
        assert result["outcome"] == "applied" and [each["name"] for each in result["subscribers"]] == ["files"]
        assert runs("web") == value and Path("env").read_text() == (f"V={value}\n" if value else "") + "W=1\n", line

    check("put /shop/v 2 -m reason", "2")
    assert "reason" not in kvctl(martlet, "blame martlet/")
    check("undo /shop/", "1")
    check("del /shop/v", "")
    for _ in range(2):
        check(f"rollback /shop/ --to {first}", "1")
    kvctl(martlet, "rollout start /shop/v 3 --to name=files")
    assert wait_for(lambda: view(martlet) == {"files": ["staged", "/shop/v"], "web": ["up_to_date"]})
    check("rollout promote /shop/v", "3")

    # Neither an equal value nor a compaction makes a subscriber look outdated.
    check("put /shop/v 3", "3")
    kvctl(martlet, f"compaction {json.loads(kvctl(martlet, 'put /other 1 -w json'))['header']['revision']}")
    check("put /shop/v 3", "3")
    check("put /shop/v 4", "4")

    kvctl(martlet, "rollout start /shop/v web-crash --to name=files")
    assert "web: the change has stopped" in kvctl(martlet, f"rollout promote /shop/v {WAIT}", 1)
    advice = kvctl(martlet, "rollout abort /shop/", 1)
    assert "to undo: kvctl undo --revision" in advice and "rollout start" not in advice, advice
    for line in "del /shop/v", "undo /shop/", "rollback /shop/ --to 1":
        kvctl(martlet, f"{line} --dry-run --wait", 2)


def shared_names(martlet: Martlet) -> None:
    for key in "vw":
        kvctl(martlet, f"put /shop/{key} 1")
    start_agent(martlet)
    background(martlet, "namesake", "run /shop/ --app web --as proxy --min-uptime 0 -- sleep 1200")
    kvctl(martlet, "put /jobs/v 1")
    for name, check in ("strict", "test ! -e slow || cat slow; test $V != 2"), ("lax", "true"):
        background(martlet, name, f"run /jobs/ --as worker --min-uptime 0 --check '{check}' "
                                  f"-- sh -c 'echo $V >{name}.value; exec sleep 1200'")
    assert wait_for(lambda: kvctl(martlet, "rollout status /shop/").count("up to date") == 2)

    def revisions(prefix: str = "/jobs/") -> list[int]:
        statuses = json.loads(kvctl(martlet, f"rollout status {prefix} -w json"))["instances"]
        return sorted(status["revision"] for status in statuses)

    # The success of one copy must not pass for that of a slower one, or hide its failure.
    assert wait_for(lambda: len(revisions()) == 2 and min(revisions()) > 0)
    os.mkfifo("slow")
    written = json.loads(kvctl(martlet, "put /jobs/v 2 -w json"))["header"]["revision"]
    assert wait_for(lambda: max(revisions()) >= written)
    assert view(martlet, "/jobs/") == {"worker": ["pending", "/jobs/v"]}
    Path("slow").write_text("")
    Path("slow").unlink()
    assert wait_for(lambda: view(martlet, "/jobs/") == {"worker": ["rejected", "/jobs/v"]})
    assert "have failed on worker" in kvctl(martlet, f"put /jobs/v 2 {WAIT}", 1)

    # A subscriber is a reader before its first start has succeeded.
    kvctl(martlet, "put /late/v 1")
    background(martlet, "run", "run /late/ --as run --min-uptime 1h -- sleep 1200")
    background(martlet, "watch", "watch /late/ --prefix --as watch -- sleep 1200")
    assert wait_for(lambda: [state for state, *_ in view(martlet, "/late/").values()] == ["pending"] * 2)
    assert revisions("/late/") == [0, 0]


def lease_of(martlet: Martlet, name: str) -> str:
    pairs = json.loads(kvctl(martlet, "get --prefix martlet/apps/web/instances/ -w json"))["kvs"]
    return next(f"{each['lease']:x}" for each in pairs if json.loads(base64.b64decode(each["value"]))["name"] == name)


def lost_instances(martlet: Martlet) -> None:
    def lose(name: str, end: signal.Signals) -> None:
        martlet.processes[name].send_signal(end)
        kvctl(martlet, f"lease revoke {lease_of(martlet, name)}")

    def lost() -> list[str]:
        return [name for name, (state, *_) in view(martlet).items() if state == "lost"]

    kvctl(martlet, "put /shop/v 1")
    for name in "abcd":
        start(martlet, name, app="web")
    scale_to_zero(martlet, "d")
    assert lost() == []
    lose("c", signal.SIGSTOP)
    assert lost() == ["c"]
    notice = kvctl(martlet, f"put /shop/v 2 {WAIT}")
    forget = re.search(r"c of web is lost, .* run: kvctl (readers .* --forget=c)", notice)[1]
    assert forget in kvctl(martlet, "rollout status --app web")
    assert forget in martlet.kvctl("doctor", check=False).stdout
    # Even a forgotten instance returns, and can be lost again.
    kvctl(martlet, forget)
    assert lost() == []
    martlet.processes["c"].send_signal(signal.SIGCONT)
    assert wait_for(lambda: states(martlet, "web").get("c") == "ready") and runs("c") == "2"

    # A new instance replaces its namesake, or one that vanishes as it starts, but none that was lost earlier.
    for name in "bc":
        lose(name, signal.SIGKILL)
        martlet.kill(name)
    assert lost() == ["b", "c"]
    start(martlet, "c", app="web")
    assert wait_for(lambda: kvctl(martlet, "get --prefix martlet/apps/web/options/ --keys-only").count("options") == 3)
    assert lost() == ["b"]
    start(martlet, "e", app="web")
    lose("a", signal.SIGKILL)
    assert wait_for(lambda: lost() == ["b"])


def lost_readers(martlet: Martlet) -> None:
    store = Gateway(martlet.members["store"])

    def lose(name: str) -> None:
        martlet.processes[name].send_signal(signal.SIGSTOP)
        pairs = json.loads(kvctl(martlet, f"get --prefix martlet/instances/{name}/ -w json"))["kvs"]
        [lease] = {each["lease"] for each in pairs if base64.b64decode(each["value"]).startswith(b"{")}
        kvctl(martlet, f"lease revoke {lease:x}")

    def traces() -> int:
        return kvctl(martlet, "get --prefix martlet/instances/ --keys-only").count("trace)")

    def gauge() -> str:
        with urllib.request.urlopen(f"{martlet.endpoint}/metrics", timeout=HANG_SECONDS) as response:
            return re.search(r"^martlet_lost_readers (\d+)", response.read().decode(), re.MULTILINE)[1]

    for line in "put /shop/v 1", "put /shop/w 1", "put /all/v 0", "rules set /shop/w --exact secret":
        kvctl(martlet, line)
    # The agent reads its prefix with and without the leading slash.
    start_agent(martlet)
    background(martlet, "files", "watch /shop/ --prefix --as files --env env")
    background(martlet, "web", "run /all/ /shop/ --app web --as web --ttl 30s --min-uptime 0 -- sleep 1200")
    assert wait_for(lambda: list(view(martlet).values()) == [["up_to_date"]] * 3 and traces() == 5)
    # Each process has two leases, and the agent has a third for its services.
    assert len(store.call("lease/leases")["leases"]) <= 7 and gauge() == "0"

    for name in "files", "proxy":
        lose(name)
    assert "files, proxy are lost" in kvctl(martlet, f"put /shop/v 2 {WAIT}") and gauge() == "2"
    failure = kvctl(martlet, f"put /shop/w 2 {WAIT}", 1)
    assert "run: kvctl readers /shop/ --forget=files --forget=proxy" in failure, failure
    kvctl(martlet, "readers --forget web", 1)
    kvctl(martlet, "readers /all/ --forget-all")
    kvctl(martlet, f"readers /shop/w {WAIT}", 1)
    kvctl(martlet, "readers --forget-all")
    kvctl(martlet, f"readers /shop/w {WAIT}")

    # A namesake on another host is missed by itself.
    elsewhere = store.call("lease/grant", TTL=3600)["ID"]
    kvctl(martlet, f"put 'martlet/instances/web//all/ (#far:trace)' '[{{\"reader\":\"#far:trace\"}}]' "
                   f"--lease {int(elsewhere):x}")
    assert gauge() == "1" and "vanished from far" in kvctl(martlet, "readers /all/")
    kvctl(martlet, "readers --forget web")

    # They return with new traces, and an orderly exit leaves none.
    for name in "files", "proxy":
        martlet.processes[name].send_signal(signal.SIGCONT)
    assert wait_for(lambda: traces() == 5)
    # A restart on the same host takes over a trace, and ends its lease.
    pairs = json.loads(kvctl(martlet, "get --prefix martlet/instances/files/ -w json"))["kvs"]
    [lease] = [each["lease"] for each in pairs if base64.b64decode(each["value"]).startswith(b"[")]
    lose("files")
    martlet.kill("files")
    background(martlet, "files", "watch /shop/ --prefix --as files --env env")
    assert wait_for(lambda: {"ID": str(lease)} not in store.call("lease/leases")["leases"]) and traces() == 5
    for name in "files", "proxy", "web":
        scale_to_zero(martlet, name)
    assert traces() == 0 and gauge() == "0"


def values(martlet: Martlet) -> None:
    def shown(key: str) -> dict[str, list[str]]:
        readers = json.loads(martlet.kvctl("readers", key, "-w", "json").stdout)["readers"]
        return {each["name"]: [base64.b64decode(each[field]).decode() for field in ("value", "overridden_by")
                               if field in each] for each in readers}

    for line in "put /all/v 0", "put /shop/v 1", "put /all/password hunter2", "rules set /all/password --exact secret":
        kvctl(martlet, line)
    background(martlet, "web", "run /all/ /shop/ --app web --min-uptime 0 -- sleep 1200")
    background(martlet, "mail", "run /shop/ /all/ --as mail --min-uptime 0 --check 'test $V != 3' -- sleep 1200")
    web = f"{socket.gethostname()}:{martlet.processes['web'].pid}"
    assert wait_for(lambda: list(view(martlet).values()) == [["up_to_date"]] * 2)
    assert shown("/shop/v") == {web: ["1"], "mail": ["1", "/all/v"]}
    kvctl(martlet, f"put /all/v 3 {WAIT}", 1)
    kvctl(martlet, f"readers --app web {WAIT}")
    assert shown("/all/v") == {web: ["3", "/shop/v"], "mail": ["0"]}
    assert shown("/all/password") == {web: [], "mail": []} and "VALUE" not in kvctl(martlet, "readers /all")
    assert "(secret)" in kvctl(martlet, "readers /all/password")


def reasons(martlet: Martlet) -> None:
    """Only the flag puts a program's stderr into the store. Its log has that text in any case."""
    program = "sh -c 'test $V = 1 -o -e fixed || { echo \"no such port: $V\" >&2; exit 3; }; exec sleep 1200'"
    command = "sh -c '. ./env; test $V = 1 || { echo \"no such port: $V\" >&2; exit 3; }'"
    for name, line in {"app": f"run /app/ --app app --min-uptime 1s --report-stderr -- {program}",
                       "quiet": f"run /quiet/ --as quiet --min-uptime 1s -- {program}",
                       "files": f"watch /files/ --prefix --as files --env env --report-stderr -- {command}"}.items():
        kvctl(martlet, f"put /{name}/v 1")
        background(martlet, name, line)
    kvctl(martlet, "put /node/v 1")
    define(martlet, "node/templates/v.json", {"template": {
        "contents": '{{key "/node/v"}}', "destination": str(Path("v").resolve()),
        "check": "grep -q 1 {{.src}} || { echo no such port: 2; exit 3; }"}})
    martlet.start_agent("node", "--report-stderr")
    assert wait_for(lambda: list(view(martlet, "/").values()) == [["up_to_date"]] * 4)
    for name in "app", "quiet", "files", "node":
        failure = kvctl(martlet, f"put /{name}/v 2 {WAIT}", 1)
        assert f"see the log of process {martlet.processes[name].pid} on" in failure, failure
        assert ("; output: no such port: 2" in failure) == (name != "quiet"), failure
        assert "no such port: 2" in martlet.log(name)
    kvctl(martlet, f"rollout retry --app app {WAIT}", 1)
    # A program keeps its stderr after kvctl has gone.
    background(martlet, "last", "run /app/ --as last --report-stderr -- "
                                "sh -c 'trap \"echo last words >&2; exit\" TERM; touch up; sleep 1200 & wait'")
    assert wait_for(Path("up").exists)
    martlet.processes["last"].kill()
    assert wait_for(lambda: "last words" in martlet.log("last"))
    Path("fixed").touch()
    kvctl(martlet, f"rollout retry --app app {WAIT}")


def retries(martlet: Martlet) -> None:
    """A command that succeeds at its first retry fails no wait, and an undo and an abort wait for the reader."""
    kvctl(martlet, "put /shop/v 1")
    command = "while test -e slow; do sleep 0.05; done; ! rm busy && cp env loaded"
    background(martlet, "files", f"watch /shop/ --prefix --as files --env env -- sh -c '{command}'")
    assert wait_for(lambda: view(martlet) == {"files": ["up_to_date"]})
    Path("busy").touch()
    kvctl(martlet, f"put /shop/v 2 {WAIT}")
    assert Path("loaded").read_text() == "V=2\n"

    # An undo finds the reader in the middle of the change.
    Path("slow").touch()
    kvctl(martlet, "put /shop/v 9")
    assert wait_for(lambda: '"applying":true' in kvctl(martlet, "get --prefix martlet/instances/"))
    background(martlet, "wait", f"put /shop/v 2 {WAIT}")
    assert wait_for(lambda: "pending: files" in martlet.log("wait"))
    Path("slow").unlink()
    assert result_of(martlet, "wait")[0] == 0 and Path("loaded").read_text() == "V=2\n"

    kvctl(martlet, f"rollout start /shop/v 3 --to 100% {WAIT}")
    kvctl(martlet, f"rollout abort /shop/v {WAIT}")
    assert Path("loaded").read_text() == "V=2\n"


def drains(martlet: Martlet) -> None:
    def status() -> str:
        return json.loads(kvctl(martlet, "service show web -w json"))["instances"][0]["status"]

    def drain() -> str:
        return martlet.kvctl("get", "--prefix", DRAIN, "--print-value-only").stdout.strip()

    def run() -> None:
        background(martlet, "web", "run /shop/ --app web --as web --min-uptime 0 --drain 0 --ttl 5s --service web/node "
                                   "--ready-command 'test ! -e $V.slow' -- sleep 1200")
        assert wait_for(lambda: states(martlet, "web") == {"web": "ready"})

    kvctl(martlet, "put /shop/v 1")
    check = {"script": f"test ! -e {Path('down').resolve()} || exit 2", "interval": "1s"}
    define(martlet, "node/services/web.json", {"service": {"name": "web", "port": 1, "check": check}})
    martlet.start_agent("node")
    assert wait_for(lambda: "passing" in martlet.kvctl("service", "show", "web", check=False).stdout)
    run()

    # The turn lasts until the agent's own check passes.
    Path("2.slow").touch()
    background(martlet, "wait", f"put /shop/v 2 {WAIT}")
    assert wait_for(lambda: status() == "maintenance")
    Path("down").touch()
    assert wait_for(lambda: "(critical)" in kvctl(martlet, "service show web"))
    Path("2.slow").unlink()
    assert wait_for(lambda: status() == "critical")
    kvctl(martlet, "rollout status --app web --wait --timeout 1s", 4)
    Path("down").unlink()
    assert result_of(martlet, "wait")[0] == 0 and status() == "passing"

    # An operator's drain outlasts a turn, whether it was written before or during it.
    kvctl(martlet, "service drain web node -m before")
    kvctl(martlet, f"put /shop/v 3 {WAIT}")
    assert drain() == "before"
    kvctl(martlet, "service resume web node")
    Path("4.slow").touch()
    background(martlet, "wait", f"put /shop/v 4 {WAIT}")
    assert wait_for(drain)
    kvctl(martlet, "service drain web node -m during")
    Path("4.slow").unlink()
    assert result_of(martlet, "wait")[0] == 0 and drain() == "during"
    kvctl(martlet, "service resume web node")

    # The last instance that an operator has left in service keeps serving.
    start(martlet, "other", app="web")
    kvctl(martlet, "put /services/web/other 127.0.0.1:2")
    kvctl(martlet, "service drain web other")
    background(martlet, "wait", f"put /shop/v 6 {WAIT}")
    assert wait_for(lambda: "STALLED: an operator has taken" in kvctl(martlet, "rollout status --app web"))
    kvctl(martlet, "rollout status --app web --wait --timeout 1s", 4)
    assert status() == "passing"
    kvctl(martlet, "service resume web other")
    assert result_of(martlet, "wait")[0] == 0
    kvctl(martlet, "del /services/web/other")
    define(martlet, "node/services/other.json",
           {"service": {"name": "web", "id": "other", "port": 2, "maintenance": True}})
    assert wait_for(lambda: "maintenance" in kvctl(martlet, "service show web"))
    background(martlet, "wait", f"put /shop/v 7 {WAIT}")
    assert wait_for(lambda: "STALLED: an operator has taken" in kvctl(martlet, "rollout status --app web"))
    kvctl(martlet, "rollout retry --app web --skip-unready")
    assert result_of(martlet, "wait")[0] == 0
    Path("node/services/other.json").unlink()
    assert wait_for(lambda: "other" not in kvctl(martlet, "service show web"))

    Path("5.slow").touch()
    kvctl(martlet, "put /shop/v 5")
    assert wait_for(drain)
    martlet.kill("web")
    assert wait_for(lambda: status() == "passing")
    assert wait_for(lambda: not martlet.kvctl("get", "--prefix", "/services/.owner:").stdout)


if __name__ == "__main__":
    run_scenario(rejections, jobs, many_revisions, commands, shared_names, lost_instances, lost_readers, values,
                 reasons, retries, drains)
