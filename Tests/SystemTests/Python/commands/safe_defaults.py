"""Slips that must write nothing, each beside the command for someone who meant it. Arguments: SCENARIO PROGRAMS."""

import os
import re
import subprocess
from pathlib import Path

from harness import HANG_SECONDS
from harness.gateway import Gateway
from harness.martlet import KVCTL_TIMEOUTS, Martlet, run_scenario
from harness.processes import wait_for


class Shell(Martlet):
    def run(self, line, code=0):
        kvctl = f'kvctl() {{ {self.programs}/kvctl --endpoints {self.endpoint} {" ".join(KVCTL_TIMEOUTS)} "$@"; }}'
        result = subprocess.run(["bash", "-c", f"{kvctl}\n{line}"], capture_output=True, text=True,
                                stdin=subprocess.DEVNULL, timeout=HANG_SECONDS)
        assert result.returncode == code, (line, result)
        return result.stdout + result.stderr

    def refuses(self, line, code, advice):
        before = self.state()
        output = self.run(line, code)
        assert advice in output and self.state() == before, (line, output)
        return output

    def state(self):
        return self.run("kvctl get --prefix -w fields; kvctl lease list; kvctl user list; kvctl role get team || true")

    def read(self, prefix):
        return Gateway(self.members["store"]).read(prefix)


def files(directory, contents):
    for name, text in contents.items():
        Path(directory, name).parent.mkdir(parents=True, exist_ok=True)
        Path(directory, name).write_text(text)


def empty_variables(shell):
    """WriteRuleTests has the commands that write keys."""
    shell.run("kvctl role add team")
    for line, everything in [
        ("role grant-permission team read $UNSET --prefix", "role grant-permission team read --all"),
        ("role revoke-permission team '' --from-key", "role revoke-permission team --all"),
        ("role grant-permission team read /$UNSET --prefix", "role grant-permission team read / --prefix --all"),
    ]:
        shell.refuses(f"kvctl {line}", 2, " --all")
        before = shell.state()
        shell.run(f"kvctl {everything}")
        assert shell.state() != before, everything
    for line, advice in [
        ("lock '' -- true", "name is empty"), ("user add deploy:$UNSET", "--no-password"),
        ("user add deploy --new-user-password ''", "--no-password"), ("put k --file <(false)", '""'),
    ]:
        shell.refuses(f"kvctl {line}", 2, advice)


def permanent_keys(shell):
    shell.run("kvctl put app/workers 4; kvctl put static address")
    shell.refuses("kvctl put static other --ttl 1h", 1, "--confirm-within")

    # A registration starts, and leaves the key alone until that is deleted.
    for name, line in ("lease", "lease run"), ("run", "run app/"), ("instance", "run app/ --app app"):
        shell.run("kvctl put static address")
        shell.start(name, [shell.programs / "kvctl", "--endpoints", shell.endpoint, *line.split(), "--put=static=other",
                           f"--put={name}=up", "--", "sh", "-c", f"touch {name}.ran; exec sleep 1200"])
        assert wait_for(lambda n=name: Path(f"{n}.ran").exists() and shell.read(n) == {"": "up"})
        assert wait_for(lambda n=name: "when that value is deleted" in shell.log(n))
        assert shell.read("static") == {"": "address"}
        shell.run("kvctl del static")
        assert wait_for(lambda: shell.read("static") == {"": "other"})
        shell.kill(name)

    shell.run("kvctl put app/flag on --ttl 1h && kvctl put app/flag on --ttl 2h")
    assert "attached to a lease: app/flag" in shell.run("kvctl export app/ copy") and os.listdir("copy") == ["workers"]
    shell.run("kvctl put app/workers --ignore-value --ttl 1h")


def exclusions(shell):
    files("repo/config", {"workers": "8"})
    shell.run("kvctl put /shop/prod/workers 4; kvctl put /shop/prod/db/password precious")
    for directory, pattern in [
        ("repo/config", "/shop/prod/db/"), ("repo/config", "prod/db"), ("repo/config/", "config/db/"),
        ("./repo/config", "./repo/config/db/*"), ("repo/config", "$PWD/repo/config/db"),
        ("repo/config", "config/workers"), ("repo/config", "**/config/db/"),
    ]:
        shell.refuses(f'kvctl import {directory} --prefix /shop/prod/ --prune --exclude "{pattern}"', 1, "relative")
    shell.refuses("cd repo/config && kvctl import . --prefix /shop/prod --prune --exclude config/db/", 1, "relative")
    # These name no key, although directories above the source or the prefix have such names.
    harmless = "--exclude '*.md' --exclude 'repo/*' --exclude prod/ --exclude '**/config/**'"
    output = shell.run(f"kvctl import repo/config --prefix /shop/prod/ --prune --exclude db/ {harmless}")
    assert output.count("matches no file") == 4, output
    assert shell.read("/shop/prod/") == {"workers": "8", "db/password": "precious"}


def unconfirmed(shell):
    def confirmation(line):
        return re.search(r"kvctl confirm \w+", shell.run(f"kvctl {line} --confirm-within 1h"))[0]

    shell.run("kvctl put c/k00 old")
    # A user who may read only a part of the pending change sees that part, and no other key.
    files("both", {"c/k00": "7", "other/secret": "7"})
    files("own", {"k00": "7"})
    trial = confirmation("import both --all")
    shell.run("kvctl user add root:x; kvctl user add team:x; kvctl role add team; kvctl user grant-role team team")
    shell.run("kvctl role grant-permission team readwrite c/ --prefix && kvctl auth enable")
    listed = shell.run("kvctl --user team:x confirm")
    assert "c/k00" in listed and "secret" not in listed, listed
    assert "1 changed" in shell.run("kvctl --user team:x import own --prefix c/")
    shell.run(f"{trial} --revert --user root:x && kvctl auth disable --user root:x")
    assert shell.read("c/")["k00"] == "7" and not shell.read("other/")


def piped_text(shell):
    shell.run(r"printf '\xef\xbb\xbf\r\nput ä 💡\r\n\r\n' | kvctl txn")
    assert shell.run("kvctl get ä --print-value-only") == "💡\n"
    shell.refuses(r"printf '\rput a b\r\r' | kvctl txn", 2, "LF or CRLF")
    for command in "txn", "user add ann":
        shell.refuses(f"echo secret | iconv -t UTF-16 | kvctl {command}", 2, "UTF-16")


def etcdctl_flags(shell):
    shell.run("kvctl put a 1; kvctl put b 1; kvctl put c 1; kvctl put a 2")
    for flags, keys in [
        ("--min-mod-rev 4", "a c"), ("--max-mod-rev 4", "b c"), ("--min-create-rev 3", "b c"),
        ("--max-create-rev=3", "a b"),
    ]:
        assert shell.run(f"kvctl get --prefix --keys-only {flags}").split() == keys.split(), flags
    shell.run("kvctl get b --raw --min-mod-rev 4", 1)
    assert shell.run("kvctl member list --consistency s") == shell.run("kvctl member --hex list --consistency=l")
    assert shell.run("kvctl endpoint --cluster hashkv").endswith(", 5\n")
    shell.run("kvctl member add n2 --learner=true --peer-urls http://127.0.0.1:1")
    assert "true" in shell.run("kvctl member list")


if __name__ == "__main__":
    run_scenario(empty_variables, permanent_keys, exclusions, unconfirmed, piped_text, etcdctl_flags, kind=Shell)
