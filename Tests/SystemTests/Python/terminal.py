"""kvctl at a terminal: a pseudo-terminal is its standard input and output, as for a person.

Usage: terminal.py KVCTL ENDPOINT. What is typed goes through the terminal's line discipline, so that
Ctrl-C reaches every process in the foreground, as it does when a person presses it.
"""

import functools
import os
import re
import signal
import subprocess
import sys
import tempfile

import harness.terminal

KVCTL, ENDPOINT = sys.argv[1:]


def kvctl(*arguments):
    return subprocess.run(
        [KVCTL, "--endpoints", ENDPOINT, *arguments], capture_output=True, text=True, check=True
    ).stdout


Terminal = functools.partial(harness.terminal.Terminal, KVCTL, "--endpoints", ENDPOINT)
INTERRUPTED = 128 + signal.SIGINT
# Counts how often it is interrupted; ends half a second after the first time.
COUNTING = """
n=0
trap 'n=$((n+1))' INT
trap 'echo forwarded' USR1
echo ready
while [ $n = 0 ]; do sleep 0.05; done
for i in 1 2 3 4 5 6 7 8 9 10; do sleep 0.05; done
echo interrupted $n
exit 5
"""


def await_start(terminal):
    """Until kvctl knows that its command has started, it forwards a Ctrl-C too, so that none is lost."""
    terminal.wait_for("ready")
    os.kill(terminal.pid, signal.SIGUSR1)
    terminal.wait_for("forwarded")


# A watch that only shows.
terminal = Terminal("watch", "app/", "--prefix")
while "PUT" not in terminal.seen:  # Nothing else shows that the watch stands.
    kvctl("put", "app/a", "1")
    terminal.read(0.1)
terminal.type("\x03")
assert terminal.end() == INTERRUPTED, terminal.seen

# A watch with a command: the terminal interrupts the command once, and kvctl ends behind it.
terminal = Terminal("watch", "app/", "--prefix", "--", "sh", "-c", COUNTING)
await_start(terminal)
terminal.type("\x03")
assert terminal.end() == INTERRUPTED, terminal.seen
assert "interrupted 1" in terminal.seen, terminal.seen
assert terminal.seen.count("ready") == 1, terminal.seen

# A watch whose command isn't running at the moment.
terminal = Terminal("watch", "app/", "--prefix", "--", "echo", "done")
terminal.wait_for("done")
terminal.type("\x03")
assert terminal.end() == INTERRUPTED, terminal.seen

# A snapshot: what it waits for is shown, and taken away again.
with tempfile.TemporaryDirectory() as folder:
    terminal = Terminal("snapshot", "save", folder + "/state")
    terminal.wait_for("waiting for %s" % ENDPOINT.split("//")[-1])
    assert terminal.end() == 0, terminal.seen
    assert terminal.seen.endswith("\r\x1b[KSnapshot saved at %s/state\r\n" % folder), terminal.seen

# The load is redrawn on the alternate screen, which is left at the end.
terminal = Terminal("top", "--interval", "100ms", TERM="xterm")
terminal.wait_for("REQ/S")
terminal.type("\x03")
assert terminal.end() == INTERRUPTED, terminal.seen
assert terminal.seen.startswith("\x1b[?1049h"), terminal.seen
assert terminal.seen.endswith("\x1b[?7h\x1b[?25h\x1b[?1049l"), terminal.seen
terminal = Terminal("top", TERM="xterm")
terminal.wait_for("Press q")
terminal.type("xq")
assert terminal.end() == 0 and terminal.seen.endswith("\x1b[?1049l"), terminal.seen

# A lease that is renewed.
lease = kvctl("lease", "grant", "600").split()[1]
terminal = Terminal("lease", "keep-alive", lease)
terminal.wait_for("keepalived with TTL(600)")
terminal.type("\x03")
assert terminal.end() == INTERRUPTED, terminal.seen
assert lease in kvctl("lease", "list")
kvctl("lease", "revoke", lease)

# A lease held for a command: the command decides how it ends, then the lease is revoked.
terminal = Terminal("lease", "run", "--ttl", "600", "--put", "svc/a=1", "--", "sh", "-c", COUNTING)
await_start(terminal)
assert kvctl("get", "svc/a") == "svc/a\n1\n"
terminal.type("\x03")
assert terminal.end() == 5, terminal.seen
assert "interrupted 1" in terminal.seen, terminal.seen
assert kvctl("get", "svc/", "--prefix") == ""
assert kvctl("lease", "list") == "found 0 leases\n"

# A transaction, asked for part by part.
terminal = Terminal("txn", "-i")
terminal.wait_for("compares:")
terminal.type('mod("txn/a") = "0"\n\n')
terminal.wait_for("success requests (get, put, del):")
terminal.type("put txn/a first\nget txn/a\n\n")
terminal.wait_for("failure requests (get, put, del):")
terminal.type("get txn/a\n\n")
assert terminal.end() == 0, terminal.seen
assert re.search(r"SUCCESS\s+OK\s+txn/a\s+first\s*$", terminal.seen), terminal.seen
terminal = Terminal("txn", "-i")
terminal.wait_for("compares:")
terminal.type("\x03")
assert terminal.end() == INTERRUPTED, terminal.seen

# The editor is a person's, at the same terminal.
with tempfile.TemporaryDirectory() as folder:

    def edit(script):
        editor = os.path.join(folder, "editor")
        with open(editor, "w") as file:
            file.write("#!/bin/sh\n" + script)
        os.chmod(editor, 0o700)
        terminal = Terminal("edit", "edit/a", EDITOR=editor, VISUAL="", TMPDIR=folder)
        code = terminal.end()
        drafts = [name for name in os.listdir(folder) if name != "editor"]
        return code, terminal.seen, drafts

    assert edit('test -t 1 && echo new > "$1"\n')[::2] == (0, [])
    assert kvctl("get", "edit/a", "--print-value-only") == "new\n"
    code, text, drafts = edit("exit 3\n")
    assert code == 1 and "nothing was saved" in text and drafts == [], (text, drafts)
    code, text, drafts = edit('echo half > "$1"\nexit 3\n')
    assert code == 1 and "nothing was saved" in text, text
    kept = re.search(r"your text is in (\S+)", text).group(1)
    assert open(kept).read() == "half\n" and len(drafts) == 1
    assert kvctl("get", "edit/a", "--print-value-only") == "new\n"

    # A malformed or rejected text returns to the editor. This one asks for the text.
    kvctl("rules", "set", "edit/port", "integer")
    again, anyway = "Edit again? [Y/n]", "Save it anyway? [y/N]"
    for key, dialogue, code, value in [
        ("port", [("was ()", "x"), (again, ""), ("was (x)", "1")], 0, "1"),
        ("port", [("was (1)", "x"), (again, "n")], 1, "1"),
        ("a.json", [("was ()", "{"), (again, ""), ("was ({)", "{}")], 0, "{}"),
        ("a.json", [("was ({})", "{"), (again, "n"), (anyway, "")], 1, "{}"),
        ("a.toml", [("was ()", "a ="), (again, "n"), (anyway, "y")], 0, "a ="),
    ]:
        editor = 'echo "was ($(cat "$1"))"; head -n 1 >'
        terminal = Terminal("edit", "edit/" + key, VISUAL=editor, TMPDIR=folder)
        for question, answer in dialogue:
            terminal.wait_for(question)
            terminal.type(answer + "\n")
        assert terminal.end() == code and ("your text is in" in terminal.seen) == bool(code), terminal.seen
        assert kvctl("get", "edit/" + key, "--raw") == value

# An undo shows the diff and asks.
kvctl("put", "undo/a", "good")
kvctl("put", "undo/a", "bad")
for answer, code, value in [("\n", 1, "bad\n"), ("y\n", 0, "good\n")]:
    terminal = Terminal("undo", "undo", NO_COLOR="1")
    terminal.wait_for("(1 key changed)? [y/N]")
    assert "- bad" in terminal.seen and "+ good" in terminal.seen, terminal.seen
    terminal.type(answer)
    assert terminal.end() == code, terminal.seen
    assert kvctl("get", "undo/a", "--print-value-only") == value

print("ok")
