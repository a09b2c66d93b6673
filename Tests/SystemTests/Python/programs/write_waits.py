"""What the exit code of `put --wait` and `import --wait` says about the instances.

Usage: write_waits.py SCENARIO PROGRAMS
"""

import base64
import json
import shlex
import signal
from pathlib import Path

from harness import HANG_SECONDS
from harness.martlet import KVCTL_TIMEOUTS, Martlet, run_scenario
from harness.ports import HOST, free_ports
from harness.processes import wait_for

WAIT = f"--wait --timeout={HANG_SECONDS}s"
DEPLOY = f"import config --prefix /shop/ --prune --exclude secrets/ {WAIT}"
ROOT = "--user=root:r"
# It crashes with the value "NAME-crash", and is unready while the file NAME.sick exists.
SERVER = '[ "$V" != "$0-crash" ] || exit 3; echo "$V" >$0.value; echo $$ >$0.pid; exec sleep 1200'


def kvctl(martlet: Martlet, line: str, code: int = 0) -> str:
    result = martlet.kvctl(*shlex.split(line), check=False)
    assert result.returncode == code, result
    return result.stdout + result.stderr


def background(martlet: Martlet, name: str, line: str) -> None:
    command = [martlet.programs / "kvctl", "--endpoints", martlet.endpoint, *KVCTL_TIMEOUTS, *shlex.split(line)]
    martlet.start(name, command)


def start(martlet: Martlet, name: str, prefix: str = "/shop/", app: str = "") -> None:
    ready = f"kill -0 $(cat {name}.pid) && test ! -e {name}.sick"
    background(martlet, name, f"{ROOT} run {prefix} --app {app or name} --as {name} --min-uptime 0 --ttl 1h "
                              f"--ready-command '{ready}' -- sh -c {shlex.quote(SERVER)} {name}")
    state = "starting" if Path(f"{name}.sick").exists() else "ready"
    assert wait_for(lambda: states(martlet, app or name).get(name) == state)


def states(martlet: Martlet, app: str) -> dict[str, str]:
    text = martlet.kvctl(ROOT, "rollout", "status", "--app", app, "-w", "json", check=False).stdout
    return {each["name"]: each["state"] for each in json.loads(text or "{}").get("instances", [])}


def scale_to_zero(martlet: Martlet, name: str) -> None:
    martlet.processes[name].terminate()
    martlet.processes[name].wait()


def runs(name: str) -> str:
    return Path(f"{name}.value").read_text().strip()


def write(value: str) -> None:
    Path("config").mkdir(exist_ok=True)
    Path("config/v").write_text(value)


def result_of(martlet: Martlet, name: str) -> tuple[int, str]:
    return martlet.processes[name].wait(HANG_SECONDS), martlet.log(name)


def single_turns(martlet: Martlet) -> None:
    """By default, even eight instances go one at a time. Each start with the new value waits for its own file."""
    def updating() -> list[str]:
        return [name for name, state in states(martlet, "shop").items() if state == "updating"]

    kvctl(martlet, "put /shop/v 1")
    for name in "abcdefgh":
        background(martlet, name, f"run /shop/ --app shop --as {name} --min-uptime 0 --ttl 1h "
                                  f"--ready-command 'test $V = 1 -o -e {name}.go' -- sleep 1200")
    assert wait_for(lambda: list(states(martlet, "shop").values()) == ["ready"] * 8)
    background(martlet, "wait", f"put /shop/v 2 {WAIT}")
    for _ in range(8):
        turns = wait_for(lambda: (names := updating()) and any(not Path(f"{n}.go").exists() for n in names) and names)
        assert len(turns) == 1, turns
        Path(f"{turns[0]}.go").touch()
    assert result_of(martlet, "wait")[0] == 0


def first_starts(martlet: Martlet) -> None:
    """Only a service falls back to its cache file. Any other program may be a job."""
    job = "--check 'test $V != rejected' -- sh -c 'echo ran with $V; test $V = old'"
    jobs = ["", "--once", "--app shop --once", "--min-uptime 0"]
    services = ["--min-uptime 1h", "--as web", "--app shop"]
    for number, flags in enumerate(jobs + services):
        for change in "put /{}/v fails", "put /{}/v rejected", "del /{}/v":
            prefix = f"{number}-{change.split()[-1][-2:].strip('/')}"
            run = f"run /{prefix}/ --cache {prefix}.cache"
            kvctl(martlet, f"put /{prefix}/v old")
            kvctl(martlet, f"{run} --once {job}")
            kvctl(martlet, change.format(prefix))
            result = martlet.kvctl(*shlex.split(f"{run} {flags.replace('shop', prefix)} {job}"), check=False)
            is_service = flags in services
            assert (result.returncode == 0, "ran with old" in result.stdout) == (is_service, is_service), result


def applications(martlet: Martlet) -> None:
    assert "no running reader reads /shop/v" in kvctl(martlet, f"put /shop/v 1 {WAIT}", 1)
    for key in "/shop/secrets/v", "/other/v", "/shop/mail/v":
        kvctl(martlet, f"put {key} 1")
    for name, prefix in ("web", "/shop/"), ("worker", "/shop/"), ("vault", "/shop/secrets/"), ("other", "/other/"):
        start(martlet, name, prefix)
    # Neither of these stopped applications reads a key of the import.
    for name, key in ("vault", "/shop/secrets/v"), ("other", "/other/v"):
        assert f"{name}: the change has stopped" in kvctl(martlet, f"put {key} {name}-crash {WAIT}", 1)

    # Only the deletion concerns this one, and the repeated import no longer sees that key.
    start(martlet, "mail", "/shop/mail/")
    write("2")
    for _ in range(2):
        assert "mail: the change has stopped" in kvctl(martlet, DEPLOY + " --force", 1)
    scale_to_zero(martlet, "mail")
    result = martlet.kvctl(*shlex.split(DEPLOY), "-w", "json")
    assert runs("web") == runs("worker") == "2" and "no instance is running: mail" in result.stderr
    assert "web: 1 of 1 instance up to date; worker: 1 of 1" in result.stderr
    verdict = json.loads(result.stdout)
    assert verdict["outcome"] == "applied" and [each["app"] for each in verdict["apps"]] == ["web", "worker"]

    write("worker-crash")
    for _ in range(2):
        assert "worker: the change has stopped" in kvctl(martlet, DEPLOY, 1)
    scale_to_zero(martlet, "worker")
    assert "worker: the change has stopped" in kvctl(martlet, DEPLOY, 1)
    kvctl(martlet, DEPLOY + " --app web")
    assert "no running instance of other reads" in kvctl(martlet, DEPLOY + " --app web --app other", 1)
    verdict = json.loads(martlet.kvctl(*shlex.split(f"put /shop/v 3 {WAIT} -w json")).stdout)
    assert verdict["outcome"] == "applied" and verdict["header"]["revision"] and runs("web") == "3"
    # The worker's failure was about other values.
    assert verdict["unchecked"] == ["worker"]

    for line in "put k v --app web", "put k --ignore-value --wait", DEPLOY + " --dry-run":
        kvctl(martlet, line, 2)


def hidden_values(martlet: Martlet) -> None:
    kvctl(martlet, "put /shop/v 1")
    start(martlet, "web")
    kvctl(martlet, "rollout start /shop/v 5000 --to 100%")
    write("2")
    for _ in range(2):
        assert "a canary rollout hides /shop/v" in kvctl(martlet, DEPLOY, 1)
    kvctl(martlet, f"put /shop/w 1 {WAIT}")
    kvctl(martlet, f"put /shop/v 5000 {WAIT}")
    kvctl(martlet, "rollout abort /shop/v")

    # The instance ends up to date, but with what a colleague has written meanwhile.
    for line, action, cause in (
            (f"put /shop/v 3 {WAIT}", "put /shop/v 4", "no longer has what was written to /shop/v"),
            (DEPLOY, "put /shop/added 1", "no longer has what was written to /shop/added"),
            (f"put /shop/v 5 {WAIT}", "rollout start /shop/v 6 --to 100%", "hides /shop/v")):
        martlet.processes["web"].send_signal(signal.SIGSTOP)
        background(martlet, "wait", line)
        assert wait_for(lambda: "0 of 1" in martlet.log("wait"))
        kvctl(martlet, action)
        martlet.processes["web"].send_signal(signal.SIGCONT)
        code, log = result_of(martlet, "wait")
        assert code == 1 and cause in log, log


def undeliverable_values(martlet: Martlet) -> None:
    kvctl(martlet, "put /shop/db/host old")
    start(martlet, "web")
    first = Path("web.pid").read_text()
    Path("binary").write_bytes(b"\0")
    Path("list").write_text("1" * (128 << 10))
    for name, value in ("db_host", "new"), ("logo", "--file binary"), ("deny", "--file list"), ("path", "/api"):
        assert f"--exclude /{name}" in kvctl(martlet, f"put /shop/{name} {value} {WAIT}", 1)
        kvctl(martlet, f"del /shop/{name}")
    assert Path("web.pid").read_text() == first
    kvctl(martlet, f"put /shop/v 1 {WAIT}")


def broken_documents(martlet: Martlet) -> None:
    kvctl(martlet, "put /shop/app.yaml 'a: 1'")
    background(martlet, "web", "run /shop/ --app web --as web --min-uptime 0 --expand --dir live --signal none "
                               "-- sleep 1200")
    assert wait_for(lambda: states(martlet, "web") == {"web": "ready"})
    assert "the change has stopped" in kvctl(martlet, f"put /shop/app.yaml 'a: [1' {WAIT}", 1)
    assert Path("live/app.yaml").read_text() == "a: 1"


def failed_reloads(martlet: Martlet) -> None:
    """Error responses end a reload's time, however long --ready-timeout is."""
    [port] = free_ports(1)
    kvctl(martlet, "put /shop/health 1")
    kvctl(martlet, "put /shop/other 1")
    background(martlet, "web", "run /shop/ --app web --as web --min-uptime 0 --dir live --signal none "
                               f"--ready-timeout 1h --ready http://{HOST}:{port}/live/health "
                               f"-- python3 -m http.server -b {HOST} {port}")
    assert wait_for(lambda: states(martlet, "web") == {"web": "ready"})
    assert "the change has stopped" in kvctl(martlet, f"del /shop/health {WAIT}", 1)
    assert wait_for(Path("live/health").exists)


def excluded_values(martlet: Martlet) -> None:
    """A watch runs its command for every revision, so the count of its runs is exact."""
    kvctl(martlet, "put /shop/v 1")
    start(martlet, "web", "/shop/ --exclude tls/")
    background(martlet, "watch", "watch /shop/ --prefix --exclude tls/ --env env -- sh -c 'cat env >>runs'")
    assert wait_for(lambda: Path("runs").read_text() == "V=1\n")
    first = Path("web.pid").read_text()
    Path("binary").write_bytes(b"\0")
    kvctl(martlet, f"put /shop/tls/key --file binary {WAIT}")
    assert Path("web.pid").read_text() == first
    kvctl(martlet, f"put /shop/v 2 {WAIT}")
    assert runs("web") == "2" and wait_for(lambda: Path("runs").read_text() == "V=1\nV=2\n")


def lapsed_instances(martlet: Martlet) -> None:
    kvctl(martlet, "put /shop/v 1")
    for name in "ab":
        start(martlet, name, app="web")
    martlet.processes["b"].send_signal(signal.SIGSTOP)
    background(martlet, "wait", f"put /shop/v 2 {WAIT} -w json")
    assert wait_for(lambda: "1 of 2" in martlet.log("wait"))
    statuses = json.loads(martlet.kvctl(*"get --prefix martlet/apps/web/instances/ -w json".split()).stdout)["kvs"]
    [lease] = [each["lease"] for each in statuses if json.loads(base64.b64decode(each["value"]))["name"] == "b"]
    kvctl(martlet, f"lease revoke {lease:x}")
    assert wait_for(lambda: "1 of 1 instance up to date; not checked, because gone: b" in martlet.log("wait"))
    martlet.processes["b"].send_signal(signal.SIGCONT)
    code, log = result_of(martlet, "wait")
    # On a slow machine, the instance can return too late.
    assert code == 0 and (runs("b") == "2" or '"unchecked":["b"]' in log), log


def permissions(martlet: Martlet) -> None:
    for line in "put /shop/v 1", "user add root:r", "user add d:d", "role add d", "user grant-role d d", "auth enable":
        kvctl(martlet, line)
    start(martlet, "web")
    start(martlet, "worker")
    put = f"--user=d:d put /shop/v 2 {WAIT}"
    kvctl(martlet, f"{ROOT} role grant-permission d write /shop/ --prefix")
    for flags, missing, grant in (
            (" --app web", 'read permission on prefix "martlet/apps/web/"', "read martlet/apps/web/ --prefix"),
            (" --app web", 'read permission on prefix "martlet/rollouts/"', "read martlet/rollouts/ --prefix"),
            (" --app web", 'read permission on key "/shop/v"', "read /shop/v"),
            ("", 'read permission on prefix "martlet/apps/"', "read martlet/apps/ --prefix"),
            ("", 'read permission on prefix "martlet/instances/"', "read martlet/instances/ --prefix")):
        assert missing in kvctl(martlet, put + flags, 1)
        assert martlet.kvctl(ROOT, "get", "/shop/v", "--raw").stdout == "1"
        kvctl(martlet, f"{ROOT} role grant-permission d {grant}")
    kvctl(martlet, put)
    assert runs("web") == runs("worker") == "2"


def pauses(martlet: Martlet) -> None:
    kvctl(martlet, "put /shop/v 1")
    start(martlet, "web")
    kvctl(martlet, "rollout start /shop/staged 1 --to 100%")
    waits = {"app": "rollout status --app web", "canary": "rollout status /shop/staged", "put": "put /shop/v 2"}
    martlet.stop("store")
    for name, line in waits.items():
        martlet.start(name, [martlet.programs / "kvctl", "--endpoints", martlet.endpoint, *f"{line} {WAIT}".split()])
    assert wait_for(lambda: all("retrying" in martlet.log(name) for name in waits))
    martlet.start_store()
    for name in waits:
        assert result_of(martlet, name)[0] == 0, martlet.log(name)


def unready_canaries(martlet: Martlet) -> None:
    kvctl(martlet, "put /shop/v 1")
    start(martlet, "good", app="web")
    Path("sick.sick").touch()
    start(martlet, "sick", app="web")
    kvctl(martlet, "rollout start /shop/v 2 --to name=good")
    promote = "rollout promote /shop/v --wait --timeout 1s"
    assert wait_for(lambda: "unready instances: sick" in kvctl(martlet, promote, 4))
    assert "kvctl rollout retry --app web --skip-unready" in kvctl(martlet, promote, 4)
    kvctl(martlet, "rollout abort /shop/v")

    # An instance that has never been ready has reported nothing so far.
    kvctl(martlet, "rollout start /shop/v 3 --to 100%")
    kvctl(martlet, "rollout retry --app web --skip-unready")
    assert wait_for(lambda: "1 of 2 selected subscribers applied the staged values; pending: sick (not ready)"
                    in kvctl(martlet, promote, 4))
    Path("sick.sick").unlink()
    kvctl(martlet, f"rollout promote /shop/v {WAIT}")


if __name__ == "__main__":
    run_scenario(single_turns, first_starts, applications, hidden_values, undeliverable_values, broken_documents,
                 failed_reloads, excluded_values, lapsed_instances, permissions, pauses, unready_canaries)
