"""How a bad value is kept from an application's instances.

Usage: proven.py SCENARIO PROGRAMS
"""

import base64
import json
import re
import shlex
import shutil
import urllib.request
from pathlib import Path

from harness import HANG_SECONDS
from harness.martlet import KVCTL_TIMEOUTS, Martlet, run_scenario
from harness.processes import wait_for

SERVER = """
    echo $V$W >>$0.starts
    case $V in crash | $(cat $0.refuses 2>/dev/null)) exit 3 ;; hang) ;; *) echo $$ >$0.pid ;; esac
    exec sleep 1200"""
WAIT = f"rollout status --app shop --wait --timeout {HANG_SECONDS}s".split()


def background(martlet: Martlet, name: str, *arguments: str) -> None:
    martlet.start(name, [martlet.programs / "kvctl", "--endpoints", martlet.endpoint, *KVCTL_TIMEOUTS, *arguments])


def start(martlet: Martlet, name: str, starts: str, *flags: str, script: str = SERVER) -> None:
    Path(f"{name}.starts").write_text("")
    Path(f"{name}.pid").unlink(missing_ok=True)
    background(martlet, name, "run", "app/", *flags, *"--app shop --min-uptime 0 --ttl 1h".split(),
               "--as", name, "--ready-command", f"kill -0 $(cat {name}.pid)", "--", "sh", "-c", script, name)
    expect(martlet, name, starts)
    assert wait_for(lambda: name in [each["name"] for each in status(martlet).get("instances", [])])


def stop(martlet: Martlet, name: str) -> None:
    martlet.processes[name].terminate()
    assert martlet.processes[name].wait(HANG_SECONDS) == 143


def expect(martlet: Martlet, name: str, starts: str) -> None:
    file = Path(f"{name}.starts")
    assert wait_for(lambda: file.read_text().split() == starts.split()), (file.read_text(), martlet.log(name))


def status(martlet: Martlet) -> dict:
    return json.loads(martlet.kvctl(*"rollout status --app shop -w json".split(), check=False).stdout or "{}")


def settle(martlet: Martlet) -> None:
    """Also waits until the proven version has followed."""
    def records(kind: str) -> list[dict]:
        text = martlet.kvctl("get", "--prefix", f"martlet/apps/shop/{kind}/", "--print-value-only").stdout
        return [json.loads(line) for line in text.splitlines()]

    martlet.kvctl(*WAIT)
    seen = min(each["seen"] for each in records("instances"))
    assert wait_for(lambda: any(not each["isOpen"] and each["revision"] >= seen for each in records("proven")))


def stopped(martlet: Martlet) -> str:
    result = martlet.kvctl(*WAIT, check=False)
    assert result.returncode == 1, result
    return result.stdout


def revision(martlet: Martlet) -> int:
    return json.loads(martlet.kvctl("put", "other", "1", "-w", "json").stdout)["header"]["revision"]


def as_application(martlet: Martlet, method: str, **fields: str) -> None:
    body = json.dumps({name: base64.b64encode(text.encode()).decode() for name, text in fields.items()})
    address = martlet.endpoint.removeprefix("http://")
    urllib.request.urlopen(f"http://{address}/v3/kv/{method}", body.encode(), HANG_SECONDS).close()


def sources(martlet: Martlet) -> None:
    def compact() -> None:
        martlet.kvctl("compaction", str(revision(martlet)))

    def newcomer(starts: str, *flags: str) -> str:
        start(martlet, "new", starts, *flags)
        stop(martlet, "new")
        return martlet.log("new")

    martlet.kvctl("put", "app/v", "1")
    start(martlet, "old", "1", "--cache=cache")
    settle(martlet)
    martlet.kvctl("put", "app/v", "crash")
    text = stopped(martlet)
    assert re.search(r"changed: app/v, by \S+@\S+ \(unverified\)", text), text
    assert "STOPPED by old" in martlet.kvctl("rollout", "status", "app").stdout
    [listed] = json.loads(martlet.kvctl("rollout", "list", "-w", "json").stdout)
    assert (listed["app"], listed["state"]) == ("shop", "stopped")
    assert wait_for(lambda: " held " in martlet.kvctl("rollout", "status", "--app", "shop").stdout)
    assert " rejected " in martlet.kvctl("rollout", "status").stdout
    newcomer("1")
    compact()
    newcomer("1")
    martlet.kvctl(*shlex.split(status(martlet)["changes"][0]["undo"])[1:])
    settle(martlet)
    assert martlet.kvctl("rollout", "list").stdout == ""

    # An application's write is not in the change history.
    compact()
    Path("old.refuses").write_text("2")
    as_application(martlet, "put", key="app/v", value="2")
    stopped(martlet)
    newcomer("1")
    Path("new.refuses").write_text("1")
    newcomer("1 2")
    Path("new.refuses").unlink()
    martlet.kvctl("history", "purge", "app/v", "--no-compact")
    compact()
    assert "no longer has the proven values" in newcomer("2")
    assert wait_for(Path("cache").exists)
    newcomer("1", "--cache=cache")

    martlet.kvctl("put", "app/w", "kept")
    martlet.kvctl("put", "app/v", "3")
    settle(martlet)
    Path("old.refuses").write_text("")
    as_application(martlet, "deleterange", key="app/v")
    stopped(martlet)
    compact()
    assert wait_for(lambda: "kept" in Path("cache").read_text())
    newcomer("3kept", "--cache=cache")


def supervisors(martlet: Martlet) -> None:
    martlet.kvctl("put", "app/a.yml", "v: 1")
    start(martlet, "web", "1", "--expand")
    settle(martlet)
    stop(martlet, "web")
    martlet.kvctl("put", "app/a.yml", "v: 2")
    start(martlet, "web", "2", "--expand")
    settle(martlet)

    martlet.kvctl("put", "app/a.yml", "v: hang")
    expect(martlet, "web", "2 hang")
    # The only instance returns to the values of its lost turn at once. The second loss stops them.
    for starts in "hang", "2":
        stop(martlet, "web")
        start(martlet, "web", starts, "--expand")
    assert "lost during their turns" in stopped(martlet)

    martlet.kvctl("put", "app/a.yml", "v: [")
    stopped(martlet)
    stop(martlet, "web")
    start(martlet, "web", "2", "--expand")
    martlet.kvctl("put", "app/a.yml", "v: 2")
    settle(martlet)

    change = json.loads(martlet.kvctl("put", "app/a.yml", "v: hang", "--confirm-within=1h", "-w", "json").stdout)
    background(martlet, "wait", *WAIT)
    assert wait_for(lambda: "up to date" in martlet.log("wait"))
    martlet.kvctl("lease", "revoke", change["confirmation_id"])
    assert martlet.processes["wait"].wait(HANG_SECONDS) == 1 and "reverted" in martlet.log("wait")
    settle(martlet)

    # A revert does not fail the wait for a later change.
    for later in ("put", "app/b", "1"), ("del", "app/b"):
        change = json.loads(martlet.kvctl("put", "app/a.yml", "v: 3", "--confirm-within=1h", "-w", "json").stdout)
        martlet.kvctl(*later)
        martlet.kvctl("lease", "revoke", change["confirmation_id"])
        settle(martlet)

    # Instances of 0.5.0 finish one change and stop another, and leave the proven version behind.
    stop(martlet, "web")
    martlet.kvctl("put", "app/a.yml", "v: 4")
    failure = {"instance": "old", "reason": "crash", "goodRevision": revision(martlet)}
    martlet.kvctl("put", "app/a.yml", "v: crash")
    martlet.kvctl("put", "martlet/apps/shop/failure", json.dumps({**failure, "revision": revision(martlet)}))
    start(martlet, "web", "4", "--expand")
    assert f"undo --revision {failure['goodRevision'] + 1} app/" in stopped(martlet)


def canaries(martlet: Martlet) -> None:
    martlet.kvctl("put", "app/v", "1")
    start(martlet, "web", "1")
    martlet.kvctl(*"rollout start app/v 2 --to 100%".split())
    settle(martlet)
    start(martlet, "during", "2")
    martlet.kvctl(*"rollout promote app/v --no-require-applied".split())
    settle(martlet)
    start(martlet, "after", "2")
    martlet.kvctl(*"rollout start app/v crash --to 100%".split())
    text = martlet.kvctl(*"rollout status app/v --wait".split(), check=False).stdout
    assert re.search(r"changed: app/v, by \S+@\S+ \(unverified\)", text) and "rollout abort app/v" in text, text
    result = martlet.kvctl(*WAIT, check=False)
    assert result.returncode == 1 and "a canary rollout has stopped: " in result.stderr, result
    martlet.kvctl(*"rollout abort app/v".split())

    # A canary of another program that reads the same key is not this application's concern.
    background(martlet, "other", *"watch app/v --as other -- sh -c".split(), "! grep crash")
    assert martlet.kvctl(*"rollout start app/v crash --to name=other --wait".split(), check=False).returncode == 1
    martlet.kvctl(*WAIT)


def reloads(martlet: Martlet) -> None:
    script = """
        [ -z "$V" ] || exit 2; V=$(cat $0.live/v)
        echo $V >>$0.starts; [ $V != typo ] || exit 1
        trap 'echo HUP >>$0.starts' HUP; echo $$ >$0.pid
        while :; do sleep 0.1; done"""
    flags = "--dir=web.live", "--signal=HUP", "--cache=cache"
    martlet.kvctl("put", "app/v", "1")
    start(martlet, "web", "1", *flags, script=script)
    settle(martlet)
    martlet.kvctl("put", "app/v", "typo")
    settle(martlet)
    stop(martlet, "web")
    start(martlet, "web", "typo 1 HUP", *flags, script=script)
    settle(martlet)
    # That another instance has reloaded these values does not show that a program can start with them.
    shutil.copy("cache", "copy")
    start(martlet, "next", "typo 1 HUP", "--dir=next.live", "--signal=HUP", "--cache=copy", script=script)


def markers(martlet: Martlet, kind: str) -> list[str]:
    return martlet.kvctl("get", "--prefix", f"martlet/apps/shop/{kind}/", "--print-value-only").stdout.splitlines()


def stalls(martlet: Martlet) -> None:
    martlet.kvctl("put", "app/v", "1")
    start(martlet, "web", "1", "--cache=cache")
    settle(martlet)
    assert wait_for(Path("cache").exists)
    shutil.copy("cache", "old")
    start(martlet, "slow", "1", script="echo $V >>$0.starts; exec sleep 1200")
    for value, before in ("2", "1"), ("3", "1 2"):
        martlet.kvctl("put", "app/v", value)
        assert wait_for(lambda: markers(martlet, "stalled") == ["waiting for unready instances"])
        assert "--skip-unready" in martlet.kvctl(*"rollout retry --app shop".split()).stderr
        for name in "web", "slow":
            expect(martlet, name, before)
        martlet.kvctl(*shlex.split(status(martlet)["retry"])[1:])
        for name in "web", "slow":
            expect(martlet, name, f"{before} {value}")
        assert wait_for(lambda: not markers(martlet, "stalled"))
    stop(martlet, "slow")

    result = martlet.kvctl(*"run app/ --app shop --min-uptime 1h --cache old -- sh -c".split(), "echo $V; exit 7",
                           check=False)
    assert (result.returncode, result.stdout) == (7, "3\n"), result

    martlet.kvctl("put", "app/v", "crash")
    stopped(martlet)
    [marker] = markers(martlet, "stopped")
    assert marker.startswith("web: sh failed with exit code 3; see the log of process")
    assert status(martlet)["instances"][0]["last_failure"].endswith("exit code 3")
    martlet.kvctl("put", "app/v", "4")
    settle(martlet)
    assert not markers(martlet, "stopped") and "last_failure" not in status(martlet)["instances"][0]


def checks(martlet: Martlet) -> None:
    for flag, command, file in (
        ("--dir=my files", "! grep bad {{.src}}/v", "my files/v"), ("--dir=live", "! grep bad live/v", "live/v"),
        ("--env=env", "cd /; ! grep bad {{.src}}", "env"), ("--json=json", "[ $V != bad ]", "json"),
        ("--json=a b.json", 'ls "$(dirname "{{.src}}")"/*.json && grep -v bad "{{.src}}" | grep v', "a b.json"),
    ):
        flags = flag, "--put=svc/web=1", "--drain=0", "--check", f"cat '{file}' >>published; {command}"
        Path("published").write_text("")
        martlet.kvctl("put", "app/v", "1")
        start(martlet, "web", "1", *flags)
        settle(martlet)
        registration = json.loads(martlet.kvctl("get", "svc/web", "-w", "json").stdout)["kvs"]
        martlet.kvctl("put", "app/v", "bad")
        assert "--check exits with 1" in stopped(martlet) and "bad" not in Path(file).read_text()
        assert ("bad" in Path("published").read_text()) == ("{{.src}}" not in command)
        assert json.loads(martlet.kvctl("get", "svc/web", "-w", "json").stdout)["kvs"] == registration
        martlet.kvctl("put", "app/v", "2")
        settle(martlet)
        expect(martlet, "web", "1 2")
        stop(martlet, "web")
        martlet.kvctl("put", "app/v", "bad")
        assert martlet.kvctl("run", "app/", flag, "--check", command, "--", "true", check=False).returncode == 1
        assert "2" in Path(file).read_text()
    result = martlet.kvctl(*"run app/ --dir live --once --check".split(), "echo {{.src}}", "--", "true")
    copy = Path(result.stderr.strip())
    assert copy.name == "live" and not copy.is_relative_to(Path("live").resolve()) and not copy.parent.exists()
    result = martlet.kvctl("run", "app/", "--check", "echo why; false", "--", "echo", "started", check=False)
    assert result.returncode == 1 and not result.stdout and "why" in result.stderr, result


def operators(martlet: Martlet) -> None:
    """With the guide's permissions."""
    martlet.kvctl("put", "app/v", "1")
    start(martlet, "web", "1")
    settle(martlet)
    assert "rollout status --app shop" in martlet.kvctl("rollout", "status", "shop").stderr
    Path("web.pid").unlink()
    assert wait_for(lambda: not status(martlet)["instances"][0]["healthy"])
    assert "--max-unavailable: web" in martlet.kvctl("rollout", "status", "--app", "shop").stdout
    martlet.kvctl("put", "app/v", "2")
    settle(martlet)
    martlet.kvctl("put", "app/v", "crash")
    stopped(martlet)
    for line in ("user add root:secret", "user add ci:secret", "role add ci", "user grant-role ci ci",
                 "role grant-permission ci readwrite martlet/apps/shop/ --prefix",
                 "role grant-permission ci read app/ --prefix", "auth enable"):
        martlet.kvctl(*line.split())
    assert "shop" in martlet.kvctl("rollout", "list", "--user=ci:secret").stdout
    assert "undo --revision" in martlet.kvctl("rollout", "status", "--user=ci:secret").stdout
    locks = martlet.kvctl("locks", "app", "-w", "json", "--user=ci:secret")
    assert locks.stdout == "[]\n" and "app/v is data" in locks.stderr and "permission" not in locks.stderr, locks


def profiles(martlet: Martlet) -> None:
    for name, value in ("", "default_schema: a"), ("-prod", "v: 1"), ("-dev", "v: 2"):
        martlet.kvctl("put", f"app/application{name}.yml", value)
    martlet.kvctl("put", "app/spring.profiles.active", "prod")
    Path("web.starts").write_text("")
    background(martlet, "web", *"watch app/ --prefix --expand --env web.env -- sh -c".split(),
               ". ./web.env; echo ${V-none} >>web.starts")
    expect(martlet, "web", "1")
    martlet.kvctl("put", "app/application-dev.yml", "v: 3")
    martlet.kvctl("del", "app/application-dev.yml")
    martlet.kvctl("put", "app/application-prod.yml", "v: 4")
    expect(martlet, "web", "1 4")
    assert martlet.log("web").count("with --dir") == 1


def jobs(martlet: Martlet) -> None:
    def run(flags: str) -> str:
        return martlet.kvctl(*f"run app/ {flags} -- printenv V".split()).stdout.strip()

    martlet.kvctl("put", "app/v", "\ufeff1\r\n")
    for key in "app/db/w", "team/web/x", "team/password":
        martlet.kvctl("put", key, "1")
    start(martlet, "web", "1", "team/web/")
    settle(martlet)
    martlet.kvctl("put", "team/password", "2")
    martlet.kvctl("put", "app/v", "crash")
    for key in "app/db/w", "team/web/x":
        martlet.kvctl("put", key, "2")
    stopped(martlet)
    # No instance reads the password, so the proven revision does not apply to it.
    for prefix, variable, value in ("app/db/", "W", "1"), ("team/", "WEB_X", "1"), ("team/", "PASSWORD", "2"):
        assert martlet.kvctl("run", prefix, "--once", "--app=shop", "--", "printenv", variable).stdout.strip() == value
    stop(martlet, "web")
    before = revision(martlet)
    assert (run("--once --app shop"), run("--once")) == ("1", "crash")
    assert revision(martlet) == before + 1
    assert "check the name" in martlet.kvctl(*"run app/ --once --app shpo -- true".split()).stderr

    # A short-lived sole instance would be gone before its turn.
    assert run("--app shop") == "1"
    martlet.kvctl(*"rollout retry --app shop".split())
    assert run("--app shop") == "crash"


def jobs_in_a_change(martlet: Martlet) -> None:
    """A job gets what a new instance would, also if it reads more or less than the instances."""
    def values() -> list[str]:
        jobs = ("app/", "DB_V"), ("app/db/", "V")
        return [martlet.kvctl("run", prefix, "--once", "--app=shop", "--", "printenv", name).stdout.strip()
                for prefix, name in jobs]

    def has_states(*states: str) -> bool:
        return sorted(each["state"] for each in status(martlet).get("instances", [])) == sorted(states)

    martlet.kvctl("put", "app/db/v", "old")
    Path("ready-old").touch()
    for name in "ab":
        background(martlet, name, *"run app/ --app shop --min-uptime 0 --ttl 1h --as".split(), name,
                   "--ready-command", f'test -e "ready-$DB_V" -o -e "{name}-$DB_V"', "--", "sleep", "1200")
    assert wait_for(lambda: has_states("ready", "ready"))
    settle(martlet)
    martlet.kvctl("put", "app/db/v", "new")
    assert wait_for(lambda: has_states("updating", "waiting"))
    assert values() == ["old", "old"]
    [first] = [each["name"] for each in status(martlet)["instances"] if each["state"] == "updating"]
    Path(f"{first}-new").touch()
    assert wait_for(lambda: has_states("ready", "updating"))
    assert values() == ["new", "new"]

    # The change stays open after a scale to zero.
    for name in "ab":
        martlet.kill(name)
    martlet.kvctl("del", "--prefix", "martlet/apps/shop/instances/")
    martlet.kvctl("put", "app/db/v", "later")
    assert values() == ["later", "later"]


if __name__ == "__main__":
    run_scenario(sources, supervisors, canaries, reloads, stalls, checks, operators, profiles, jobs, jobs_in_a_change)
