"""Tab completion in real shells. Arguments: SCENARIO PROGRAMS."""

import os
import signal
from pathlib import Path

from harness.martlet import Martlet, run_scenario
from harness.processes import wait_for
from harness.terminal import Terminal

ODD_NAMES = ["a $(touch ran)", "b`touch ran`;x", "c'\"\\!*x", "d:e=f@g", "eü{1,2}~#"]


def check(martlet: Martlet, shell: list[str], setup: str) -> None:
    for key in ["/shop/db/host", "/x/a b", "/x/a$c", "/bad/\x1b[2J\nb", "martlet/apps/shop/probe"]:
        martlet.kvctl("put", key, "1")
    for name in ODD_NAMES:
        martlet.kvctl("put", f"/odd/{name}", "1")
    for line in ("put /services/web/1 a:1", "put /services/.critical/db/1 a:1", "put /other/mail/1 a:1",
                 "put /services/wrong 1", "user add alice --no-password", "role add reader"):
        martlet.kvctl(*line.split())
    Path("my bin").symlink_to(martlet.programs)
    lease = martlet.kvctl("lease", "grant", "1h", "--print-id-only").stdout.strip()
    Path("folder").mkdir()
    terminal = Terminal(*shell, PATH=f"{martlet.programs}:{os.environ['PATH']}", HOME=os.getcwd(), TERM="xterm",
                        MARTLET_ENDPOINTS=martlet.endpoint, LC_ALL="C.UTF-8")
    terminal.type(f'{setup}; eval "$(kvctl --generate-completion-script {shell[0]})"; '
                  'last() { printf %s "${@: -1}" >word; echo DONE$((1 + 1)); }; PS1=READY$((1 + 1))\n')
    terminal.wait_for("READY2")

    def last_word(line: str, ending: str) -> str:
        terminal.seen = ""
        terminal.type(f"{line}{ending}\x01last \n")
        terminal.wait_for("DONE2")
        terminal.seen = terminal.seen.split("DONE2")[1]
        terminal.wait_for("READY2")
        return Path("word").read_text()

    def expect(line: str, word: str, ending: str = "", program: str = "kvctl") -> None:
        line = f"{program} {line}"
        # On a slow machine, completion may give up.
        assert wait_for(lambda: last_word(line, ending) == word), (line, Path("word").read_text())

    for line, word in {
        "get /sh\t\t\t": "/shop/db/host", "history /sh\t": "/shop/", "put -m 'a b' /sh\t": "/shop/",
        f"--endpoints {martlet.endpoint} del --prefix /sh\t": "/shop/", "import . --prefix=/sh\t": "--prefix=/shop/",
        "lease revoke \t": lease, "rollout status --app \t": "shop", "member remove \t": "store",
        "get /odd/d:e=\t": "/odd/d:e=f@g", "get /x/a\\ \t": "/x/a b", "get /bad/\t": "/bad/",
        "rollb\t": "rollback", "top --on\t": "--once", "import fol\tx": "folder/x",
        "get /a --pref\t": "--prefix", "put /a --tt\t": "--ttl", "history /a --pref\t": "--prefix",
        f"--endpoints {martlet.endpoint} get /a --pref\t": "--prefix",
        "service show w\t": "web", "service drain d\t": "db", "service show --instances /other \t": "mail",
        "user get \t": "alice", "user grant-role alice \t": "reader", "role delete \t": "reader",
        "role grant-permission reader read /sh\t": "/shop/",
    }.items():
        expect(line, word)
    for program in r"~/my\ bin/kvctl", '"$HOME/my bin"/kvctl', f"{martlet.programs}/kvctl":
        expect("get /sh\t", "/shop/", program=program)
    for name in ODD_NAMES:
        expect(f"get /odd/{name[0]}\t", f"/odd/{name}")
        for quote in "'\"":
            # The ending closes the quote if completion has not, and is otherwise a comment.
            expect(f"get {quote}/odd/{name[0]}\t", f"/odd/{name}", f" #{quote}")
    assert not Path("ran").exists()
    terminal.type("exit\n")
    terminal.end()


def bash(martlet: Martlet) -> None:
    check(martlet, ["bash", "--norc"], "set -o emacs")


def zsh(martlet: Martlet) -> None:
    check(martlet, ["zsh", "-f"], "bindkey -e; setopt interactivecomments; autoload compinit; compinit -u -D")


def silence(martlet: Martlet) -> None:
    def names(line: str) -> str:
        flags = f" --endpoints {martlet.endpoint} --dial-timeout 1h --command-timeout 1h"
        terminal = Terminal(str(martlet.programs / "kvctl"), "---names", f"kvctl {line}", flags)
        assert terminal.end() == 0, terminal.seen
        return terminal.seen.strip()

    for line in ("user add root:secret", "user add ci:secret", "role add ci", "user grant-role ci ci", "put /secret 1",
                 "role grant-permission ci read /shop/ --prefix", "auth enable"):
        martlet.kvctl(*line.split())
    assert wait_for(lambda: names("--user ci:secret get /s")) == "/shop/"
    assert names("--user ci get /s") == names("get /s") == ""
    martlet.processes["store"].send_signal(signal.SIGSTOP)
    assert names("--user ci:secret get /s") == ""


if __name__ == "__main__":
    run_scenario(bash, zsh, silence)
