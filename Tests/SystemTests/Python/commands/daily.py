"""Imports, undos and messages in a team's ordinary week. Arguments: SCENARIO PROGRAMS."""

import json
import os
import shlex
import subprocess
from pathlib import Path

from harness.gateway import Gateway
from harness.martlet import KVCTL_TIMEOUTS, Martlet, run_scenario


class Session(Martlet):
    def run(self, line: str, code: int = 0) -> str:
        result = self.kvctl(*shlex.split(line), check=False)
        assert result.returncode == code, result
        return result.stdout + result.stderr

    def json(self, line: str) -> dict:
        return json.loads(self.kvctl(*shlex.split(line), "-w", "json").stdout)

    def write(self, line: str) -> int:
        result = self.json(line)
        return result.get("header", result)["revision"]

    def read(self, prefix: str) -> dict[str, str]:
        return Gateway(self.members["store"]).read(prefix)

    def add_user(self, name: str, *permissions: str) -> None:
        for line in f"user add {name}:x", f"role add {name}", f"user grant-role {name} {name}":
            self.run(line)
        for permission in permissions:
            self.run(f"role grant-permission {name} {permission} --prefix")


def files(contents: dict[str, str]) -> None:
    for name, text in contents.items():
        Path("git", name).parent.mkdir(parents=True, exist_ok=True)
        Path("git", name).write_text(text)


def imports(session: Session) -> None:
    for key in "a", "gone", "old.md", "docs/kept":
        session.run(f"put c/{key} hidden")
    files({"a": "true\r\n", "sub/README.md": "text"})
    Path("git/docs").symlink_to("missing")
    excluded = "--exclude '*.md' --exclude docs"
    line = f"import git --prefix c/ --prune {excluded}"
    listed = session.run(f"{line} --dry-run --exit-code", 5)
    assert listed.startswith("~ c/a\n- c/gone\nkvctl") and "hidden" not in listed, listed
    assert session.run(f"{line} --dry-run --diff").startswith("~ c/a\n    - hidden\n    + true\\r\n- c/gone\n")
    assert len(session.json(f"{line} --dry-run --diff")["changes"]) == 2
    session.run(f"{line} --exit-code", 2)
    revision = session.write(line)
    assert session.read("c/") == {"a": "true\r\n", "old.md": "hidden", "docs/kept": "hidden"}
    session.run("""run c/ --once -- sh -c '[ "$A" = true ]'""")
    session.run(f"{line} --dry-run --exit-code")
    assert "revision" not in session.json(line)
    assert "partial" not in session.run(f"undo --revision {revision} c/")
    assert "already reverted" in session.run(f"undo --revision {revision} c/")
    assert "staged 1 value" in session.run(f"rollout start c/ --from git --to 1% {excluded}")


def permissions(session: Session) -> None:
    Gateway(session.members["store"]).write("c/", {"foreign": "0"})
    session.add_user("root")
    session.add_user("ci", "readwrite c/", "readwrite martlet/rules/c/", "write martlet/rules/d/")
    session.add_user("reader", "read c/")
    session.add_user("checker", "read c/", "read martlet/rules/c/")
    session.run("auth enable")
    assert "1 existing key" in session.run("--user ci:x rules set c/ integer 1..9")
    assert "the rule is set" in session.run("--user ci:x rules set d/ integer")
    assert session.json("--user ci:x rules set d/ integer")["rule"] == "integer"
    session.run("--user ci:x rules set e/ integer", 1)

    line, names = "import git --prefix c/", ["own", "fixed", "removed", "foreign"]
    files(dict.fromkeys(names, "1"))
    session.run("--user root:x rules set c/ integer 0..9")
    assert "c/foreign was last changed by another client" in session.run(f"--user ci:x {line}")
    session.run("--user ci:x undo c/")
    assert "c/foreign was last changed by another client" in session.run(f"--user ci:x {line}")
    session.run("--user root:x put c/fixed 5")
    session.run("--user root:x del c/removed")
    files(dict.fromkeys(names, "2"))
    for flag in "--dry-run", "":
        output = session.run(f"--user ci:x {line} {flag}")
        assert [name for name in names if f"c/{name} was last" in output] == ["fixed", "removed"], output
        assert "could not check" not in output
    # A job's own undo restores the fixes, whereas another user's undo is a fix itself.
    for user, noted in ("ci", ["fixed", "removed"]), ("ci", ["fixed", "removed"]), ("root", names):
        session.run(f"--user {user}:x undo c/")
        output = session.run(f"--user ci:x {line}")
        assert [name for name in names if f"c/{name} was last" in output] == noted, output

    assert "may be partial" in session.run("--user reader:x undo c/ --dry-run")
    files({"own": "10"})
    assert session.run(f"--user reader:x {line} --dry-run").count("could not check") == 2
    assert "failed validation" in session.run(f"--user checker:x {line} --dry-run", 1)
    session.run(f"--user reader:x {line}", 1)
    files({f"k{number}": "1" for number in range(130)})
    assert session.run(f"--user reader:x {line} --dry-run --no-atomic").count("could not check") == 2


def advice(session: Session) -> None:
    def stop_since(good: int) -> list[str]:
        """Leaves the records of an application with two prefixes, and returns the advice."""
        for prefix in "c/shop/", "c/shared/":
            session.kvctl("put", f"martlet/apps/shop/proven/{prefix}", json.dumps({"revision": good, "isOpen": True}))
        failure = {"instance": "web", "reason": "crash", "goodRevision": good, "revision": session.write("put x 1")}
        session.kvctl("put", "martlet/apps/shop/failure", json.dumps(failure))
        changes = session.json("rollout status --app shop")["changes"]
        return [change["undo"].removeprefix("kvctl ").split(" --endpoints")[0] for change in changes]

    names = ["shop/a", "shared/a", "billing/a"]
    files(dict.fromkeys(names, "good"))
    good = session.write("import git --prefix c/")
    files(dict.fromkeys(names, "bad"))
    bad = session.write("import git --prefix c/")
    rotation, attempt = session.write("put c/shared/password new"), session.write("put c/shop/a worse")
    commands = stop_since(good)
    assert commands == [f"undo --revision {each}" for each in (
        f"{attempt} c/shop/", f"{bad} c/", f"{rotation} c/shared/")], commands
    assert "outside this application: c/billing/a\n" in session.run("rollout status --app shop")
    session.run("put c/billing/a theirs")
    assert "c/billing/a blocks it" in session.run("rollout status --app shop")
    session.run("undo c/billing/")
    assert "is partial" in session.run(f"undo --revision {bad} c/shared/ --dry-run")

    session.add_user("root")
    session.add_user("operator", *(f"readwrite c/{name[:-1]}" for name in names))
    session.run("auth enable")
    for command in commands[:2]:
        session.run(f"--user operator:x {command}")
    session.run("--user root:x auth disable")
    assert session.read("c/") == dict.fromkeys(names, "good") | {"shared/password": "new"}

    # An override has expired, whether or not it had worked and was extended.
    for values, has_worked in (["bad"], False), (["fix", "fix"], True), (["good"], True):
        leases = [session.run("lease grant 1h --print-id-only").strip() for _ in values]
        puts = [session.write(f"put c/shop/a {values[0]} --lease {lease}") for lease in leases]
        for lease in leases:
            Gateway(session.members["store"]).call("lease/revoke", ID=str(int(lease, 16)))
        commands = stop_since(puts[-1] if has_worked else puts[0] - 1)
        assert commands == [f"undo --revision {puts[0]} c/shop/"], commands
        session.run(commands[0])
        assert session.read("c/shop/") == {"a": "good"}
    session.run("del c/shop/a")
    session.run(commands[0])
    assert session.read("c/shop/") == {}


def overrides(session: Session) -> None:
    lease = session.run("lease grant 1h --print-id-only").strip()
    session.run(f"put c/a fix --lease {lease}")
    for flag in "--ttl 1h", "--ignore-lease", "":
        session.run(f"undo --revision {session.write(f'put c/a typo {flag}')} c/")
        assert session.read("c/") == {"a": "fix"} and "c/a" in session.run(f"lease timetolive {lease} --keys")
    revision = session.write("put c/a typo --ttl 1h")
    session.run(f"lease revoke {lease}")
    assert "1 key deleted" in session.run(f"undo --revision {revision} c/")
    assert f"already reverted revision {revision}: nothing was changed" in session.run(f"undo --revision {revision} c/")
    session.run("put c/a temporary --ttl 1h")
    session.run("del c/a")
    assert "attached to a lease" in session.run("undo c/", 1)

    session.run("put e/a permanent")
    lease = session.run("lease grant 1h --print-id-only").strip()
    session.run(f"put e/a fix --lease {lease}")
    session.run(f"lease revoke {lease}")
    assert "although its lease has ended\n" in session.run("undo e/") and session.read("e/") == {"a": "permanent"}

    session.run("put c/b permanent")
    lease = session.run("lease grant 1h --print-id-only").strip()
    revision = session.write(f"put c/b fix --lease {lease}")
    session.run("del c/b")
    session.run(f"lease revoke {lease}")
    assert "has changed since" in session.run(f"undo --revision {revision} c/", 1)

    files({"busy": "1", "quiet": "1"})
    undo = f"undo --revision {session.write('import git --prefix d/')} --dry-run"
    assert "partial" not in session.run(undo)
    for number in range(50):
        session.run(f"put d/busy {number}")
    assert "reach back to that change for d/busy" in session.run(undo)


def exclusions_of_a_copy(session: Session) -> None:
    for key in "/staging/db/host", "/staging/limit", "/prod/local/a", "/prod/prod/secret":
        session.run(f"put {key} 1")
    before = session.read("/prod/")
    copy = "import --from-prefix /staging/ --prefix /prod/ --prune --force --exclude"
    full_keys = "/staging/db/", "staging/db/", "'**/staging/db/'", "/prod/db/host", "prod/local"
    for pattern in *full_keys, "'/staging/*'", "'**/staging/**'", "'staging*'":
        assert "directory, so nothing was written" in session.run(f"{copy} {pattern}", 1), pattern
    assert session.read("/prod/") == before
    for pattern in "'*.md'", "/staging/typo":
        assert "matches no key" in session.run(f"{copy} {pattern} --dry-run"), pattern
    assert "matches no key" not in session.run(f"{copy} /local/ --exclude /prod/secret")
    assert session.read("/prod/").keys() == {"db/host", "limit", "local/a", "prod/secret"}

    session.run("put /eu/shop/staging/db/host 1")
    nested = "import --from-prefix /eu/shop/staging/ --prefix /eu/shop/prod/ --exclude"
    for pattern in "staging/db/", "shop/staging/db/", "prod/db/":
        assert "only with their prefix" in session.run(f"{nested} {pattern}", 1), pattern
    assert not session.read("/eu/shop/prod/")


def exclusions_of_a_directory(session: Session) -> None:
    for key in "/live/a", "/live/db/host", "/live/db/port", "/live/old":
        session.run(f"put {key} 1")
    Path("live/db").mkdir(parents=True)
    for name in "a", "db/port":
        Path("live", name).write_text("2")
    prune = "import live --prefix /live/ --prune --exclude"
    assert "warning" not in session.run(f"{prune} db/ --exclude typo --dry-run")
    for flags in "--dry-run", "":
        assert "nothing was written" in session.run(f"{prune} /live/db/ {flags}", 1)
    assert len(session.read("/live/")) == 4
    session.run(f"{prune} typo")
    assert session.read("/live/").keys() == {"a", "db/port"}

    session.run("put /next/a 3")
    assert "1 key that /next/ lacks: /live/db/port" in session.run("rollout start /live/ --from-prefix /next/ --to 1%")


def messages(session: Session) -> None:
    exclusions_of_a_copy(session)
    exclusions_of_a_directory(session)
    files({"a": "1"})
    for line, code, text in [
        ("put c/a @git/a", 0, "--file git/a"), ("get c/*", 1, "no wildcard"), ("undo 12", 1, "--revision 12"),
        ("put k -f a", 2, "--file"), ("get -recurse c/", 2, "--prefix"), ("put k v EX 30", 2, "--ttl"),
        ("mv a b", 2, ">FILE && kvctl put"),
        ("lease grant --ttl 30", 2, "grant 30s"), ("member remove nobody", 2, "the members are store"),
        (f"member update store --peer-urls {session.members['store'].peer_url}", 0, "updated"),
    ]:
        assert text in session.run(line, code), line
    os.environ["VISUAL"] = "echo 'a: [' >"
    assert "malformed YAML" in session.run("edit c/a.yml")
    with open("/dev/full", "w") as full:
        command = [session.programs / "kvctl", "--endpoints", session.endpoint, *KVCTL_TIMEOUTS, "put", "a", "1"]
        assert b"stays in effect" in subprocess.run(command, stdout=full, stderr=subprocess.PIPE).stderr


if __name__ == "__main__":
    # Without a terminal, no command asks.
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    run_scenario(imports, permissions, advice, overrides, messages, kind=Session)
