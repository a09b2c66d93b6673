"""Where a secret value may appear, and where it must not.

Usage: secret_values.py SCENARIO PROGRAMS
"""

import base64
import contextlib
import json
import os
import re
import shlex
import stat
import urllib.request
from pathlib import Path

from harness import HANG_SECONDS
from harness.gateway import Gateway
from harness.martlet import Martlet, run_scenario
from harness.processes import wait_for
from harness.terminal import Terminal

ROOT = "--user=root:r"
# A number, because validation rules quote those. Its length is a multiple of three, as Base64 needs.
PLANTED = "918273645546"
FORMS = PLANTED, base64.b64encode(PLANTED.encode()).decode(), "".join(f"\\x{ord(digit):x}" for digit in PLANTED)
HIDDEN = "the secret value has changed"


def kvctl(martlet, line, code=0):
    result = martlet.kvctl(*shlex.split(line), check=False)
    assert code is None or result.returncode == code, result
    return result.stdout + result.stderr


def reveals(text):
    return any(form in text for form in FORMS)


def enable_authentication(martlet, **grants):
    """Each user has the password "p", and reads and writes the given prefixes."""
    kvctl(martlet, "user add root:r")
    for name, prefixes in grants.items():
        for line in f"user add {name}:p", f"role add {name}", f"user grant-role {name} {name}":
            kvctl(martlet, line)
        for prefix in prefixes:
            kvctl(martlet, f"role grant-permission {name} readwrite {prefix} --prefix")
    kvctl(martlet, "auth enable")


def metrics(martlet):
    with urllib.request.urlopen(f"{martlet.members['store'].url}/metrics") as response:
        return response.read().decode()


def files_with(text, *directories):
    found = []
    for path in (path for directory in directories for path in Path(directory).iterdir()):
        with contextlib.suppress(FileNotFoundError):
            found += [path] if text.encode() in path.read_bytes() else []
    return found


def planted_value(martlet):
    martlet.start_store()
    kvctl(martlet, f"put /shop/db/pin {PLANTED}")
    kvctl(martlet, f"put /shop/db/app.yaml 'pin: *{PLANTED}'")
    kvctl(martlet, "put /shop/port 80")
    kvctl(martlet, "rules set /shop/db/ --dir secret")
    kvctl(martlet, "snapshot save backup.snap")
    enable_authentication(martlet, alice=["/shop/", "martlet/rollouts/"])
    martlet.start("reader", [martlet.programs / "kvctl", "--endpoints", martlet.endpoint, ROOT, "watch", "/shop/",
                             "--prefix", "--expand", "--json", "out.json", "--as", "reader"])
    Path("config/db").mkdir(parents=True)
    Path("config/db/pin").write_text(PLANTED)
    kvctl(martlet, f"{ROOT} put /shop/db/pin 5")
    assert wait_for(lambda: martlet.processes["reader"].poll() is not None or "app.yaml" in martlet.log("reader"))

    diffs = ["history /shop/db/pin", "history /shop --prefix", "diff /shop --from 3", "undo /shop --dry-run --diff",
             "rollback /shop --to 4 --dry-run --diff", "import config --prefix /shop/ --dry-run --diff",
             "import --from-backup backup.snap --prefix /shop/ --dry-run --diff"]
    seen = {}
    for line in diffs:
        for options in "", "-w json", "-w table", "--hex":
            seen[f"{line} {options}"] = kvctl(martlet, f"--user=alice:p {line} {options}")
        assert HIDDEN in seen[f"{line} "] and '"secret":true' in seen[f"{line} -w json"], line
        assert reveals(kvctl(martlet, f"--user=alice:p {line} --show-values")), line
    assert "+ 80" in seen["history /shop --prefix "]

    for line in [f"rollout start /shop/db/pin {PLANTED} --to 100%", "history martlet/rollouts/ --prefix",
                 "rollout status /shop/", "rollout list", "rollout promote /shop/db/pin --no-require-applied",
                 "rules set /shop/db/pin --exact integer 1..9", "rules set /shop/db/app.yaml --exact yaml",
                 "rules test /shop/", "rules list", "tree", "ls /shop/db", "blame /shop", "put /shop/db/pin 6",
                 "confirm", "space", "locks", "lease list", "run /shop/ --explain", "snapshot status backup.snap"]:
        seen[line] = kvctl(martlet, f"{ROOT} {line}", code=None)
        assert "Usage" not in seen[line] and "unknown command" not in seen[line], seen[line]
    seen["doctor"] = kvctl(martlet, f"{ROOT} doctor", code=None)
    for user in ROOT, "--user=alice:p":
        for line in f"put /shop/db/pin {PLANTED}", "import config --prefix /shop/", "undo /shop --yes":
            seen[f"{user} {line}"] = kvctl(martlet, f"{user} {line}", code=1)
            assert "the secret value is invalid" in seen[f"{user} {line}"], seen[f"{user} {line}"]
    assert reveals(kvctl(martlet, f"{ROOT} rules test /shop/db/pin {PLANTED} --show-values", code=1))
    assert reveals(kvctl(martlet, "--user=alice:p get /shop/db/app.yaml"))

    kvctl(martlet, f"{ROOT} del /shop/db/app.yaml")
    seen["purge"] = kvctl(martlet, f"{ROOT} history purge /shop/db/pin /shop/db/app.yaml")
    seen |= {"metrics": metrics(martlet), "member": martlet.log("store"), "reader": martlet.log("reader")}
    assert not {name: text for name, text in seen.items() if reveals(text)}
    assert not files_with(PLANTED, "store")


def marks(martlet):
    """A user learns the marks of the keys that it may read, and nothing else."""
    martlet.start_store()
    for mark in "/ --dir --all", "/shop/db/ --dir", "/shop/key --exact", "/shopping", "/other/ --dir":
        kvctl(martlet, f"rules set {mark} secret")
    kvctl(martlet, "rules set /shop/db/ --dir json")
    assert re.findall(r"^/shop/db/ +(.*)", kvctl(martlet, "rules list"), re.MULTILINE) == ["json", "secret"]
    assert "would reveal" in kvctl(martlet, "rules set /shopping --exact secret", code=1)
    kvctl(martlet, "rules del /shop/db/")
    assert "add --secret" in kvctl(martlet, "rules del /shop/db/", code=1)
    enable_authentication(martlet, alice=["/shop/"], nobody=[])

    listing = "get martlet/secrets/ --prefix --keys-only"
    expected = [f"martlet/secrets/{prefix}" for prefix in ("/", "/shop/db/", "/shop/key")]
    assert kvctl(martlet, f"--user=alice:p {listing}").split() == expected
    assert kvctl(martlet, f"--user=nobody:p {listing}").split() == []
    assert "not found" in kvctl(martlet, "--user=alice:p get martlet/secrets//other/", code=1)
    for line in "get martlet/s --prefix", "get martlet/secrets/ --from-key", "rules del / --secret":
        assert "permission denied" in kvctl(martlet, f"--user=alice:p {line}", code=1), line
    martlet.start("watch", [martlet.programs / "kvctl", "--endpoints", martlet.endpoint, "--user=alice:p", "watch",
                            "martlet/secrets/", "--prefix", "--rev", "1"])
    kvctl(martlet, f"{ROOT} rules del / --secret")
    assert wait_for(lambda: "DELETE" in martlet.log("watch"))
    assert "/shop/db/" in martlet.log("watch") and "/other/" not in martlet.log("watch")

    for key, is_secret in ("key", True), ("key2", False), ("db/a/b", True):
        kvctl(martlet, f"--user=alice:p put /shop/{key} {PLANTED}")
        assert reveals(kvctl(martlet, f"--user=alice:p history /shop/{key}")) != is_secret, key


def lasting_marks(martlet):
    """Neither a rollback nor the loss of the store reveals a value."""
    martlet.start_store()
    kvctl(martlet, "put /shop/pin 1")
    kvctl(martlet, "snapshot save early.snap")
    kvctl(martlet, "rules set /shop/ --dir secret")
    kvctl(martlet, f"put /shop/pin {PLANTED}")
    kvctl(martlet, "snapshot save backup.snap")
    kvctl(martlet, "rollback --all --to 2")
    assert not reveals(kvctl(martlet, "history /shop/pin"))

    kvctl(martlet, "rules del /shop/ --secret")
    for source in "--prefix /shop/", "--all":
        line = f"import --from-backup backup.snap {source} --dry-run --diff"
        assert not reveals(kvctl(martlet, line)) and reveals(kvctl(martlet, f"{line} --show-values")), line
        assert ("no mark covers" in kvctl(martlet, line)) == (source != "--all"), line
    kvctl(martlet, "import --from-backup backup.snap --all")
    assert not reveals(kvctl(martlet, "history /shop/pin"))

    # Nor does a copy from a backup, whichever of the two has the mark.
    for backup in "early.snap", "backup.snap":
        refusal = kvctl(martlet, f"import --from-backup {backup} --from-prefix /shop/ --prefix /copy/", code=1)
        assert "skipped 1 secret key" in refusal and not reveals(refusal) and not kvctl(martlet, "get /copy/ --prefix")
        kvctl(martlet, "rules del /shop/ --secret", code=None)

    # The parser finds -h in this password.
    assert "write -- before it" in kvctl(martlet, "put /shop/pin -Xk3h9_q", code=2)


def previews(martlet):
    """Without any mark, a job's log gets only keys."""
    martlet.start_store()
    kvctl(martlet, f"put /shop/password {PLANTED}")
    kvctl(martlet, "put /shop/password new")
    for line in "undo /shop --dry-run", "rollback /shop --to 2 --dry-run":
        assert "~ /shop/password" in kvctl(martlet, line)
        for options in "", "-w json":
            assert not reveals(kvctl(martlet, f"{line} {options}"))
            assert reveals(kvctl(martlet, f"{line} {options} --diff"))
        terminal = Terminal(str(martlet.programs / "kvctl"), "--endpoints", martlet.endpoint, *line.split())
        assert terminal.end() == 0 and reveals(terminal.seen)


def modes(martlet):
    def mode(path):
        return stat.S_IMODE(os.stat(path).st_mode)

    def put(key, value):
        kvctl(martlet, f"put /shop/{key} {value}")
        assert wait_for(lambda: json.loads(Path("j").read_text()).get(key) == value)
        assert wait_for(lambda: Path(f"new/live/{key}").read_text() == value)

    martlet.start_store()
    os.umask(0o022)
    kvctl(martlet, "put /shop/db/password first")
    martlet.start("watch", [martlet.programs / "kvctl", "--endpoints", martlet.endpoint, "watch", "/shop/", "--prefix",
                            "--env", "e", "--json", "j", "--dir", "new/live"])
    put("db/password", "second")
    kvctl(martlet, "export /shop/ out")
    assert {mode(path) for path in ("e", "j", "out/db/password")} == {0o640}
    assert mode("new/live/db/password") == 0o440
    directories = "new", "new/live", "new/live/db", "new/live/..data", "new/live/..data/db", "out", "out/db"
    assert {mode(path) for path in directories} == {0o750}

    # As 0.10.0 has left them.
    kept = dict.fromkeys(directories, 0o755) | {"j": 0o644, "out/db/password": 0o644, "new/live/db/password": 0o444}
    for path, old in kept.items():
        os.chmod(path, old)
    put("db/password", "third")
    put("db/user", "shop")
    kvctl(martlet, "export /shop/ out")
    assert {path: mode(path) for path in kept} == kept
    assert (mode("new/live/db/user"), mode("out/db/user")) == (0o440, 0o640)


def purge(single):
    """One member is down during the purge, and kvctl has the address of only one."""
    with Martlet(single.programs, members=("a", "b", "c")) as martlet:
        martlet.start_store()
        martlet.endpoint = martlet.members["a"].url
        for key in "password", "deleted", "later":
            for value in PLANTED, "new":
                kvctl(martlet, f"put /shop/{key} {value}")
        kvctl(martlet, "del /shop/deleted")
        assert wait_for(lambda: all(files_with(PLANTED, name) for name in "abc"))
        for mistake, code in ("shop/ --prefix", 1), ("/shop/password /shop", 1), ("'' --prefix", 2):
            kvctl(martlet, f"history purge {mistake}", code=code)
        assert "kvctl compaction" in kvctl(martlet, "history purge /shop/later --no-compact")
        assert reveals(kvctl(martlet, "get /shop/password --rev 2"))

        martlet.stop("c")
        assert re.search(r"- c: it", kvctl(martlet, "history purge /shop/ --prefix --timeout 1s", code=4))
        assert wait_for(lambda: not files_with(PLANTED, "a", "b"))
        Path("c/yielded-1").mkdir()
        martlet.start_member("c")
        again = "history purge /shop/password --timeout 1s"
        assert wait_for(lambda: "c: a restore has left" in kvctl(martlet, again, code=4))
        Path("c/yielded-1").rmdir()
        kvctl(martlet, f"history purge /shop/password --timeout {HANG_SECONDS}s")
        assert not files_with(PLANTED, *"abc")
        descriptors = Path(f"/proc/{martlet.processes['a'].pid}/fd")
        assert wait_for(lambda: not [path for path in descriptors.iterdir() if "/log-" in os.readlink(path)
                                     and os.readlink(path).endswith("(deleted)")])
        for name in "abc":
            martlet.stop(name)
        martlet.start_store()
        assert kvctl(martlet, "get /shop/password --raw") == "new"


def logins(martlet):
    def accesses():
        lines = map(json.loads, Path("store/audit.jsonl").read_text().splitlines())
        return sorted((line["change"], line["user"], line.get("count", 1)) for line in lines if "revision" not in line)

    martlet.start_store()
    enable_authentication(martlet, web=[])
    gateway = Gateway(martlet.members["store"])
    for name in ["web"] * 30 + [PLANTED] * 6:
        assert gateway.api.call("POST", "/v3/auth/authenticate", {"name": name, "password": "old"}).status == 400
    kvctl(martlet, f"{ROOT} snapshot save backup.snap")
    assert 'martlet_failing_logins{user="web"} 30' in metrics(martlet) and not reveals(metrics(martlet))
    assert "an unknown user, web keep failing" in kvctl(martlet, f"{ROOT} doctor", code=None).replace(" and", ",")
    assert "failing" not in kvctl(martlet, "--user=web:p doctor", code=None)
    martlet.stop("store")
    failures = [("failed login", *rest) for rest in (("", 1), ("", 5), ("web", 1), ("web", 29))]
    assert accesses()[:4] == failures and {("login", "web", 1), ("snapshot save", "root", 1)} <= set(accesses())

    # The last line is a login's, and the restart repeats no change.
    martlet.start_store()
    kvctl(martlet, f"{ROOT} put k v")
    martlet.stop("store")
    assert Path("store/audit.jsonl").read_text().count('"auth enable"') == 1


def check_reports(martlet):
    martlet.start_store()
    Path("node/services").mkdir(parents=True)
    Path("node/services/api.yaml").write_text("service: {name: api, port: 81, check: {ttl: 10m, status: passing}}")
    Path("token").write_text("made-up-token")
    os.chmod("token", 0o600)
    martlet.start("node", martlet.agent_command("node", "--consul-api", "--consul-token-file", "token"))
    api = martlet.api("node")
    assert wait_for(lambda: api.get("/services/api").status == 200)
    for action in "pass", "warn", "fail", "update":
        assert api.call("PUT", f"/v1/agent/check/{action}/service:api", {"Status": "critical"}).status == 403
    api.put("/v1/agent/check/fail/service:api?token=made-up-token")


run_scenario(planted_value, marks, lasting_marks, previews, modes, purge, logins, check_reports, starts_store=False)
