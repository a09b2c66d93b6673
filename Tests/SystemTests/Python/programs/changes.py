"""How kvctl explains and delivers values, and how instances take turns.

Usage: changes.py SCENARIO PROGRAMS
"""

import json
import signal
import subprocess
from pathlib import Path

from harness import HANG_SECONDS
from harness.martlet import KVCTL_TIMEOUTS, Martlet, run_scenario
from harness.processes import wait_for


def start(martlet: Martlet, name: str, *arguments: str) -> None:
    kvctl = [martlet.programs / "kvctl", "--endpoints", martlet.endpoint]
    martlet.start(name, ["env", f"TMPDIR={martlet.directory}/missing", *kvctl, *arguments])


def under(martlet: Martlet, wrapper: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    kvctl = [str(martlet.programs / "kvctl"), "--endpoints", martlet.endpoint, *KVCTL_TIMEOUTS]
    return subprocess.run([*wrapper.split(), *kvctl, *arguments], capture_output=True, text=True, timeout=HANG_SECONDS)


def explain(martlet: Martlet) -> None:
    files = {"a/application.yml": "x: 1", "b/application-prod.yml": "x: hidden", "b/application-dev.yml": "{"}
    for key, value in {**files, "b/sandbox.json": "{}"}.items():
        martlet.kvctl("put", key, value)
    run = "run a/ b/ --expand --config-profile prod --explain --dir live".split()
    result = martlet.kvctl(*run, "--", "touch", "started")
    assert "profile dev is not active" in result.stdout and "hidden" not in result.stdout
    assert result.stderr.count("b/sandbox.json applies to every profile") == 1
    assert not Path("started").exists() and not Path("live").exists()
    assert json.loads(martlet.kvctl(*run, "--show-values", "-w", "json").stdout)["variables"] == [
        {"variable": "SPRING_PROFILES_ACTIVE", "source": "the active profiles", "value": "prod"},
        {"variable": "X", "source": "b/application-prod.yml, line 1 (x)", "value": "hidden"}]
    for command in "run a/ --profile eu7 -- true", "watch a/ --prefix --env e --profile eu7":
        assert "--config-profile eu7" in martlet.kvctl(*command.split(), check=False).stderr

    for key, value in {"c/.env": "URL=${DB_HOST:-none}", "d/x.yml": "db: {host: d}", "e/db/x.yml": "host: e"}.items():
        martlet.kvctl("put", key, value)
    for prefixes, host in {"d/ c/": "d", "e/ c/": "e", "c/ d/ e/": "e", "e/ d/ c/": "d"}.items():
        seen = martlet.kvctl(*f"run {prefixes} --expand --once -- printenv DB_HOST URL".split()).stdout
        assert seen.split() == [host, host], (prefixes, seen)


def placeholders(martlet: Martlet) -> None:
    def run(keys: dict[str, str], variables: str = "", *flags: str) -> subprocess.CompletedProcess[str]:
        martlet.kvctl("del", "--prefix", "p/")
        for key, value in keys.items():
            martlet.kvctl("put", f"p/{key}", value)
        return under(martlet, f"env -i {variables}", *"run p/a/ p/b/ --optional p/a/ --expand --once".split(), *flags,
                     "--", "env")

    def expect(expected: str, keys: dict[str, str], variables: str = "", *flags: str) -> None:
        result = run(keys, variables, *flags)
        wanted = f"{expected} MARTLET_ENDPOINTS={martlet.endpoint}".split()
        assert result.returncode == 0 and sorted(result.stdout.split()) == sorted(wanted), (keys, result)

    base = "b/application.yml"
    for value, seen in {"${A_B:x:1}": "x:1", "${a.b:}": "", "${C:${A_B:1}}": "${C:1}", "x${A_B:${C}}": "x${C}",
                        "${C:1}": "${C:1}", "${A_B": "${A_B", r"\${A_B}": r"\${A_B}"}.items():
        expect(f"A_B={seen}", {base: f"a.b: {value}"})
    for text in "a.b: ${A_B:1}", "a.b: ${A_B}":
        expect("A_B=2", {base: text}, "A_B=2")
        for key, value in {"a/a/b": "3", "b/A_B": "3", "b/.env": "A_B=3", "b/z.env": "A_B=3"}.items():
            expect("A_B=3", {base: text, key: value}, "A_B=2")
    for key in "a/.env", "b/.env":
        expect("MAX_SIZE=3", {base: "maxSize: ${MAX_SIZE:1}", key: "MAX_SIZE=3"})
    result = run({base: "a.b: ${A_B}"})
    assert "A_B" not in result.stdout and "nothing sets A_B" in result.stderr, result

    def choosing(setting: str) -> dict[str, str]:
        profiles = {f"b/application-{name}.yml": f"db: {name}" for name in ("dev", "prod")}
        return {base: f"db: base\nspring.profiles.{setting}", **profiles}

    dev, prod = (f"DB={name} SPRING_PROFILES_ACTIVE={name}" for name in ("dev", "prod"))
    for value in "${P:prod}", "${P:${Q:prod}}", "${SPRING_PROFILES_ACTIVE:prod}":
        expect(prod, choosing(f"active: {value}"))
    expect(f"{dev} P=dev", choosing("active: ${P:prod}"), "P=dev")
    expect(f"{dev} P=dev", {**choosing("active: ${P:prod}"), "a/p": "dev"}, "P=prod")
    expect(f"{dev} A_P=dev", choosing("active: ${a.p}\na.p: ${A_P:dev}"))
    expect(dev, {**choosing("active: prod"), "b/spring/profiles/active": "${P:dev}"})
    expect("DB=prod SPRING_PROFILES_INCLUDE=dev,prod", choosing("include: ${P:dev,prod}"))
    expect(dev, choosing("active: ${P}"), "", "--config-profile", "dev")
    result = run(choosing("active: ${P}"))
    assert result.returncode == 1 and "cannot resolve the profile ${P}" in result.stderr, result


def scheduling(martlet: Martlet) -> None:
    """Only with root's privileges can a worker thread lower its nice value."""
    martlet.kvctl("put", "app/v", "1")
    Path("show").write_text("#!/bin/sh\nnice; ionice; chrt -p $$ | cut -d: -f2; exit 1\n")
    Path("show").chmod(0o755)
    for settings in "nice -n 15", "nice -n -3", "nice -n 5 chrt --batch 0 ionice -c 2 -n 6":
        expected = subprocess.run([*settings.split(), "./show"], capture_output=True, text=True).stdout
        commands = "run app/", "lock lock", "elect vote me", "lease run --put up=1", "watch app/v --on-error stop"
        for command in *(f"{each} -- ./show" for each in commands), "edit app/v":
            result = under(martlet, f"env VISUAL=./show EDITOR=./show {settings}", *command.split())
            assert expected and expected in result.stdout, (expected, result)


def retries(martlet: Martlet) -> None:
    """A watch retries without a further change, also while newer values are invalid."""
    def put(value: str) -> int:
        return json.loads(martlet.kvctl("put", "app/a.yml", f"v: {value}", "-w", "json").stdout)["header"]["revision"]

    def expect(*runs: str) -> None:
        assert wait_for(lambda: Path("runs").read_text().split() == list(runs)), Path("runs").read_text()

    def fail(value: str) -> None:
        Path("broken").touch()
        failure = f"exit code 1 at revision {put(value)}\n"
        assert wait_for(lambda: martlet.log("watch").count(failure) >= 2)

    Path("runs").touch()
    put("1")
    # Records the value and the number of events.
    script = ". ./values; [ ! -e broken ] && echo $V/$(wc -l) >>runs"
    start(martlet, "watch", *"watch app/ --prefix --expand --env values -- sh -c".split(), script)
    expect("1/1")
    fail("2")
    fail("3")
    Path("broken").unlink()
    expect("1/1", "3/2")
    fail("4")
    put("[")
    assert wait_for(lambda: "keeping the previous values" in martlet.log("watch"))
    Path("broken").unlink()
    expect("1/1", "3/2", "4/1")
    put("5")
    put("6")
    expect("1/1", "3/2", "4/1", "5/3", "6/1")
    fail("7")
    martlet.processes["watch"].terminate()
    assert martlet.processes["watch"].wait(HANG_SECONDS) == 143


def files(martlet: Martlet) -> None:
    for value in "12":
        martlet.kvctl("put", "app/v", value)
        martlet.kvctl(*"run app/ --once --dir live -- true".split())
    assert [path.read_text() for path in Path("live").glob("..martlet-*/*/v")] == ["2"]

    martlet.kvctl("del", "app/v")
    martlet.kvctl("put", "app/v", "3", "--ttl", "1h")
    Path("source").mkdir()
    Path("source/v").write_text("3")
    martlet.kvctl("import", "source", "--prefix", "app/")
    assert "lease" not in json.loads(martlet.kvctl("get", "app/v", "-w", "json").stdout)["kvs"][0]

    watch = "watch app/ --dir live".split()
    start(martlet, "watch", *watch, "--", "touch", "ran")
    assert wait_for(Path("ran").exists)
    martlet.kvctl("del", "app/v")
    assert wait_for(lambda: "--allow-empty" in martlet.log("watch"))
    martlet.kill("watch")
    assert "--allow-empty" in martlet.kvctl(*watch, "--on-error=stop", check=False).stderr
    assert Path("live/v").read_text() == "3"
    start(martlet, "watch", *watch, "--allow-empty")
    assert wait_for(lambda: not Path("live/v").exists())


def turns(martlet: Martlet) -> None:
    program = """
        echo $V >>starts
        [ $V != bad -o -e repaired ] || exit 3
        if [ $V = hang ]; then trap '' TERM; touch hung; else echo $$ >$MARTLET_INSTANCE.pid; fi
        exec sleep 1200"""

    def instance(name: str) -> None:
        start(martlet, name, *"run app/ --app shop --max-unavailable 2 --min-uptime 0 --drain 0 --grace 1h".split(),
              "--as", name, "--put", f"svc/{name}=1", "--ready-command", f"kill -0 $(cat {name}.pid)",
              "--", "sh", "-c", program)
        assert wait_for(lambda: name in martlet.kvctl("rollout", "status", "--app", "shop", check=False).stdout)

    def expect(code: int, starts: str, timeout: str = f"{HANG_SECONDS}s") -> dict:
        result = martlet.kvctl(*"rollout status --app shop --wait -w json --timeout".split(), timeout, check=False)
        assert result.returncode == code, result
        assert wait_for(lambda: Path("starts").read_text().split() == starts.split()), Path("starts").read_text()
        Path("starts").unlink()
        return json.loads(result.stdout)

    def registered() -> int:
        return int(martlet.kvctl("get", "--prefix", "svc/", "--count-only").stdout)

    martlet.kvctl("put", "app/v", "1")
    circular = "run app --app shop --max-unavailable 1 --put app/web1=1 -- true"
    assert "outside of the prefixes" in martlet.kvctl(*circular.split(), check=False).stderr
    instance("web1")
    instance("web2")
    expect(0, "1 1")
    recorded = martlet.kvctl("get", "--prefix", "martlet/apps/shop/options/", "--print-value-only").stdout
    expected = {"name": "web1", "prefixes": ["YXBwLw=="], "put": ["c3ZjL3dlYjE="]}
    assert any(expected.items() <= json.loads(line).items() for line in recorded.splitlines()), recorded
    martlet.kvctl("put", "app/v", "bad")
    assert "exit code 3" in expect(1, "bad 1")["failure"]
    instance("web3")
    expect(1, "1")
    Path("repaired").touch()
    martlet.kvctl("rollout", "retry", "--app", "shop")
    expect(0, "bad bad bad")
    # As an instance writes it that has not yet noticed a rebuilt cluster.
    stale = {"instance": "web0", "reason": "stale", "revision": 10**9, "goodRevision": 0}
    martlet.kvctl("put", "martlet/apps/shop/failure", json.dumps(stale))
    martlet.kvctl("put", "app/v", "hang")
    assert wait_for(Path("hung").exists) and registered() == 2
    instance("web4")
    assert expect(4, "hang bad", "0")["outcome"] == "timed_out"
    revision = json.loads(martlet.kvctl("put", "app/v", "2", "-w", "json").stdout)["header"]["revision"]
    assert [each["revision"] for each in expect(0, "2 2 2 2")["instances"]] == [revision] * 4 and registered() == 4
    for name in ("web1", "web2", "web3", "web4"):
        martlet.processes[name].terminate()
        assert martlet.processes[name].wait(HANG_SECONDS) == 143
    assert "no instance" in martlet.kvctl("rollout", "status", "--app", "shop", check=False).stderr


def stopping(martlet: Martlet) -> None:
    program = """
        for s in TERM QUIT; do trap "echo $s >>$0; exit 0" $s; done
        for s in HUP USR1; do trap "echo $s >>$0" $s; done
        [ -n "$V" ] || . ./file
        echo $V >>$0
        while :; do sleep 0.1; done"""

    def expect(name: str, events: str) -> None:
        assert wait_for(lambda: Path(name).read_text().split() == events.split()), Path(name).read_text()

    def is_registered(name: str) -> bool:
        return bool(martlet.kvctl("get", f"svc/{name}", check=False).stdout)

    martlet.kvctl("put", "app/v", "1")
    for name, flags in {"quits": "--drain 0 --stop-signal QUIT", "drains": "--drain 1h --env file --signal HUP",
                        "leaves": "--drain 0 --min-uptime 1h"}.items():
        start(martlet, name, *f"run app/ --app {name} --max-unavailable 1 --put svc/{name}=1 {flags}".split(),
              "--", "sh", "-c", program, name)
        expect(name, "1")
        assert wait_for(lambda name=name: is_registered(name))
    martlet.kvctl("put", "app/v", "2")

    expect("quits", "1 QUIT 2")
    martlet.stop("quits")
    expect("quits", "1 QUIT 2 QUIT")

    # A graceful stop within the minimum uptime is no failure of the change.
    expect("leaves", "1 TERM 2")
    martlet.processes["leaves"].send_signal(signal.SIGQUIT)
    assert martlet.processes["leaves"].wait(HANG_SECONDS) == 0

    expect("drains", "1 HUP")
    martlet.processes["drains"].terminate()
    assert wait_for(lambda: not is_registered("drains"))
    martlet.processes["drains"].send_signal(signal.SIGUSR1)
    expect("drains", "1 HUP USR1")
    martlet.stop("drains")
    expect("drains", "1 HUP USR1 TERM")


def permissions(martlet: Martlet) -> None:
    for command in ("put app/v 1", "user add root:secret", "role add root", "user grant-role root root",
                    "user add web:secret", "role add web", "user grant-role web web",
                    "role grant-permission web read app/ --prefix", "auth enable"):
        martlet.kvctl(*command.split())
    run = "run app/ --user web:secret --app shop --max-unavailable 1 --put svc/1=up -- echo started".split()
    for prefix in ("martlet/apps/shop/", "svc/"):
        result = martlet.kvctl(*run, check=False)
        assert result.returncode == 1 and "martlet/apps/shop/" in result.stderr and not result.stdout, result
        martlet.kvctl(*"--user root:secret role grant-permission web readwrite --prefix".split(), prefix)
    assert martlet.kvctl(*run).stdout == "started\n"


if __name__ == "__main__":
    run_scenario(explain, placeholders, scheduling, retries, files, turns, stopping, permissions)
