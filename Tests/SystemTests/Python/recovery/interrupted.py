"""Kills each kvctl command that changes something after each of its requests, and runs it again.

The second run must reach the intended state, or name a command that leads there. Commands that run until they are
stopped (`run`, `lock`, `watch`) hold only leased keys, and have their own tests.
"""

import dataclasses
import itertools
import json
import os
import re
import sys
from pathlib import Path

from harness.gateway import Gateway, encoded, span
from harness.interruption import InterruptingRelay
from harness.martlet import Martlet
from harness.ports import HOST, free_ports
from harness.processes import wait_for

# Each is too large for one transaction.
OLD, NEW = {f"k{n}": "old" for n in range(66)}, {f"k{n}": "new" for n in range(5, 71)}


@dataclasses.dataclass
class Row:
    """In the commands, {p} is a new prefix that has the keys OLD at {revision}, and {id} the newest pending change."""

    command: str
    # The keys under the prefix, or a function of the prefix.
    intended: object
    setup: tuple = ()
    # A pattern for the advice of the second run, which the test follows.
    advice: str = ""
    cleanup: tuple = ()


def kvctl(line, check=True):
    return martlet.kvctl(*line.split(), check=check)


def pending():
    return [f"{int(will['lease']):x}" for will in store.call("memory/wills").get("pending", [])]


def follow(pattern, output):
    advice = re.findall(f"kvctl ({pattern})", output) if pattern else []
    for line in dict.fromkeys(advice):
        kvctl(line)
    return advice


def log_position():
    """None while authentication is enabled."""
    response = store.api.call("POST", "/v3/maintenance/status", {})
    return response.json["raftIndex"] if response.status == 200 else None


def check(row):
    count = 0
    while True:
        prefix = f"p{next(numbers)}/"
        words = {"p": prefix, "name": prefix[:-1], "revision": store.write(prefix, OLD)}
        words["next"] = int(words["revision"]) + 1
        for line in row.setup:
            kvctl(line.format(**words))
        line = row.command.format(**words, id=pending()[0] if "{id}" in row.command else "")
        # While a run has written nothing, the next interrupted one serves as its second run.
        start = log_position()
        while was_interrupted := relay.run_until(count := count + 1, line):
            if start is None or log_position() != start:
                break
        if was_interrupted:
            again = kvctl(line, check=False)
            if follow(row.advice, again.stderr) and again.returncode:
                again = kvctl(line)
                follow(row.advice, again.stderr)
        else:
            follow(row.advice, again := Path("kvctl.log").read_text())
        is_intended = row.intended(prefix) if callable(row.intended) else store.read(prefix) == row.intended
        assert is_intended, (line, count, again)
        for other in row.cleanup:
            kvctl(other.format(**words))
        assert not pending() and not store.read("martlet/rollouts/"), (line, count, again)
        if not was_interrupted:
            assert count > 1, f"{line} was never interrupted"
            return


def targets(share, count):
    def holds(prefix):
        staged = [value for value in store.read("martlet/rollouts/").values() if value == "new"]
        is_published = kvctl(f"rollout widen {prefix}{'k1' * (count == 1)} --to {share}", check=False).returncode == 0
        return is_published and len(staged) == count
    return holds


def prints(line, text):
    return lambda prefix: text in kvctl(line.format(p=prefix, name=prefix[:-1])).stdout


DELETE, IMPORT = "del --prefix {p}", "import new --prefix {p} --prune --no-atomic"
START, ABORT = "rollout start {p} --from new --to 10%", "rollout abort {p}"
LATER, CONFIRM = " --confirm-within 1h", "confirm [0-9a-f]{8,}"
UNDO = "undo {p} --revision {next} --no-atomic"
ROOT = " --user root:secret"
TABLE = {
    "history": [
        Row(UNDO, OLD, [DELETE]),
        Row(UNDO, OLD, [IMPORT]),
        Row("rollback {p} --to {revision} --no-atomic", OLD, [IMPORT]),
        Row("put {p}k1 --from-rev {revision}", OLD, ["del {p}k1"]),
        Row("history purge {p}k1 --allow-empty",
            lambda p: encoded("secret") not in str(store.call("memory/history", **span(p))),
            ["put {p}k1 secret", "del {p}k1"]),
        Row("history keep {p}", lambda p: store.read(f"martlet/history/{p}")),
    ],
    "confirmations": [
        Row(UNDO + LATER, OLD, [DELETE], CONFIRM),
        Row("rollback {p} --to {revision} --no-atomic" + LATER, OLD, [DELETE], CONFIRM),
        Row(IMPORT + LATER, NEW, advice=CONFIRM),
        Row(DELETE + LATER, {}, advice=CONFIRM),
        Row("put {p}k1 new" + LATER, OLD | {"k1": "new"}, advice=CONFIRM),
        Row("confirm {id}", {}, [DELETE + LATER]),
        Row("confirm {id} --revert", OLD, [DELETE + LATER]),
    ],
    "changes": [
        Row(IMPORT, NEW),
        Row(DELETE, {}),
        Row("edit {p}k1", OLD | {"k1": "new"}),
        Row("rules set {p} yaml", lambda p: store.read(f"martlet/rules/{p}")),
        Row(START, targets("10%", len(NEW)), advice=r"rollout abort p\S+", cleanup=[ABORT]),
        Row("rollout start {p}k1 new --to 10%", targets("10%", 1), advice=r"rollout abort p\S+",
            cleanup=[ABORT + "k1"]),
        Row("rollout widen {p} --to 50%", prints("rollout list", "50%"), [START], cleanup=[ABORT]),
        Row("rollout promote {p} --no-atomic --no-require-applied", OLD | NEW, [START]),
        Row(ABORT, OLD, [START]),
        Row("service drain {name} one --force", prints("service show {name}", "one")),
    ],
    "cluster": [
        Row("export {p} {name}", lambda p: {file.name: file.read_text() for file in Path(p).iterdir()} == OLD),
        Row("snapshot save {name}.snap", prints("snapshot status {name}.snap", "")),
        Row("auth enable" + ROOT, prints("auth status" + ROOT, "true"), ["user add root:secret"],
            cleanup=["auth disable" + ROOT, "user delete root", "role delete root"]),
        Row("auth disable" + ROOT, prints("auth status", "false"), ["user add root:secret", "auth enable"],
            cleanup=["user delete root"]),
    ],
}


def check_replacement():
    """This command ends only when the new member has started, so it has no row."""
    def others():
        return [member for member in json.loads(kvctl("member list -w json").stdout)["members"]
                if member.get("name") != "store"]

    client, peer = (f"http://{HOST}:{port}" for port in free_ports(2))
    kvctl(f"member add lost --learner --peer-urls {peer}")
    line, waiting = f"member replace lost --learner --peer-urls {peer}", "waiting for lost"
    for count in itertools.count(1):
        martlet.start("lost", [
            martlet.programs / "kvserver", "--name=lost", f"--data-dir=lost{count}", "--listen-client-urls", client,
            "--listen-peer-urls", peer, "--initial-cluster-state=existing",
            f"--initial-cluster=store={martlet.members['store'].peer_url},lost={peer}"])
        assert wait_for(lambda: others()[0].get("name"))
        martlet.kill("lost")
        [old] = others()
        if was_interrupted := relay.run_until(count, line, waiting):
            relay.run_until(sys.maxsize, line, waiting)
        [new] = others()
        assert new["ID"] != old["ID"] and new["isLearner"], (count, old, new)
        if not was_interrupted:
            return


def check_undo_without_revision():
    """It prints the command that finishes it before its first write, and a second run names that too."""
    prefix, pattern = f"p{next(numbers)}/", r"kvctl (undo --revision \d+ \S+ --no-atomic)"
    store.write(prefix, OLD)
    kvctl(f"del --prefix {prefix}")
    relay.interrupt(f"undo {prefix} --no-atomic", lambda: store.read(prefix))
    [finish] = re.findall(pattern, Path("kvctl.log").read_text())
    again = kvctl(f"undo {prefix} --no-atomic", check=False)
    assert again.returncode == 1 and f"To finish that undo: kvctl {finish}" in again.stderr, again
    assert "k9" not in store.read(prefix) and "k0" in store.read(prefix)
    kvctl(f"put {prefix}other 1")
    kvctl(finish)
    assert store.read(prefix) == OLD | {"other": "1"}


group, programs = sys.argv[1:]
numbers = itertools.count()
# Without a terminal, no command asks.
os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
os.environ["VISUAL"] = "sed -i s/old/new/"
with Martlet(programs) as martlet:
    martlet.start_store("--max-txn-ops=65")
    store = Gateway(martlet.members["store"])
    relay = InterruptingRelay(martlet.programs / "kvctl", martlet.members["store"])
    Path("new").mkdir()
    for name, value in NEW.items():
        Path("new", name).write_text(value)
    for row in TABLE[group]:
        check(row)
    if group == "history":
        check_undo_without_revision()
    if group == "cluster":
        check_replacement()
