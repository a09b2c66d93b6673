"""Runs each command that kvctl prints and that writes keys or leases, after a bystander has written beside it.

Arguments: GROUP PROGRAMS. The advice about members, users and alarms is in the tests of `doctor`.
"""

import dataclasses
import json
import os
import re
import shlex
import sys
from pathlib import Path

from harness import HANG_SECONDS
from harness.gateway import Gateway
from harness.interruption import InterruptingRelay
from harness.martlet import KVCTL_TIMEOUTS, Martlet
from harness.processes import wait_for

SOURCES = [Path(__file__).resolve().parents[4] / "Sources" / name for name in ("kvctl", "Client/Changes")]
# A writing command with an argument that the program fills in.
ADVICE = re.compile(r'\.command\(\s*revision|suggestion\("resume"|kvctl (undo|rollback|put|del|confirm|compaction'
                    r'|lease revoke|rollout (abort|promote|widen|retry)) (--\w+ )?\\\(')
# Each is too large for one transaction.
OLD, NEW = ({f"k{number}": value for number in range(66)} for value in ("old", "new"))
PROFILES = {"application.yml": "v: base", "application-test.yml": "v: good", "application-prod.yml": "v: old"}


@dataclasses.dataclass
class Row:
    """{p} is a new prefix with the keys OLD. The last step prints the advice."""

    source: str
    # kvctl's arguments, or functions of the prefix.
    steps: list
    advice: str
    # The keys under the prefix afterwards, apart from the bystander's.
    intended: dict
    # The rollouts and unconfirmed changes that remain.
    remaining: int = 0
    # The text before the advice, if the message has a choice of commands.
    lead: str = ""


def kvctl(line, check=False):
    result = martlet.kvctl(*shlex.split(line), check=check)
    return result.stdout + result.stderr


def interrupted(line):
    def step(prefix):
        before = store.read(prefix)
        relay.interrupt(line.format(p=prefix), lambda: store.read(prefix) != before)
    return step


def draft(prefix):
    relay.interrupt(START.format(p=prefix), lambda: store.read("martlet/rollouts/"))


def background(prefix, *arguments):
    program = ["--", "sh", "-c", "case $V$K1 in *crash* | *new) exit 3; esac; touch $0.up; exec sleep 1200",
               prefix[:-1]]
    martlet.start(prefix[:-1], [martlet.programs / "kvctl", "--endpoints", martlet.endpoint, *KVCTL_TIMEOUTS,
                                "run", prefix, "--min-uptime=1h", *arguments, *program])
    assert wait_for(Path(f"{prefix[:-1]}.up").exists)


def instance(prefix):
    store.write(prefix, PROFILES)
    background(prefix, "--app", prefix[:-1], "--ttl=1h", "--expand", "--config-profile=test")
    assert wait_for(lambda: store.read(f"martlet/apps/{prefix}instances/"))


def lost_instance(prefix):
    instance(prefix)
    martlet.kill(prefix[:-1])
    kvctl(f"del --prefix martlet/apps/{prefix}instances/", check=True)


def leased_crash(prefix):
    lease = kvctl("lease grant 1h --print-id-only").strip()
    kvctl(f"{CRASH.format(p=prefix)} --lease {lease}", check=True)


def canary(prefix):
    background(prefix, "--as", prefix[:-1])


def as_application(name, value):
    return lambda prefix: store.write(prefix, {name: value})


def registration(prefix):
    store.write(f"/services/{prefix}", {"one": "127.0.0.1:1"})


def check(row, prefix):
    store.write(prefix, OLD)
    for step in row.steps:
        output = step(prefix) if callable(step) else kvctl(step.format(p=prefix, name=prefix[:-1]))
    commands = list(dict.fromkeys(re.findall(f"{row.lead}kvctl ({row.advice})", output)))
    assert commands, (row, output)
    kvctl(f"put {prefix}colleague kept", check=True)
    store.write("", {f"{prefix}program": "kept", f"elsewhere/{prefix}key": "kept"})
    for command in commands:
        kvctl(command, check=True)
    assert store.read(prefix) == row.intended | {"colleague": "kept", "program": "kept"}, (row.steps, output)
    assert store.read(f"elsewhere/{prefix}") == {"key": "kept"}, (row.steps, output)
    if prefix[:-1] in martlet.processes:
        martlet.kill(prefix[:-1])
    rollouts = [each for each in json.loads(kvctl("rollout list -w json")) if "app" not in each]
    pending = store.call("memory/wills").get("pending", [])
    assert len(rollouts + pending) == row.remaining, (row.steps, rollouts, pending)
    kvctl(f"rollout abort {prefix}")


UNDO = r"undo --revision \d+ [\w./-]+(?: --no-atomic)?"
CONFIRM, ABORT = "confirm [0-9a-f]{8,}", r"rollout abort p\d+/"
START, LATER = "rollout start {p} --from new --to 100%", "put {p}k1 new --confirm-within 1h"
WAIT = f"rollout status --wait --timeout {HANG_SECONDS}s "
STOPPED, STATUS = WAIT + "--app {name}", "rollout status --app {name}"
CRASH, ROTATE = "put {p}application-test.yml 'v: crash'", "put {p}application-prod.yml 'v: rotated'"
ROTATED = OLD | PROFILES | {"application-prod.yml": "v: rotated"}
K1 = OLD | {"k1": "new"}
WITHOUT_K1 = {name: value for name, value in OLD.items() if name != "k1"}
IMPORT, PROMOTE = "import new --prefix {p} --no-atomic", "rollout promote {p} --no-atomic --no-require-applied"
HALF_UNDONE = [IMPORT, interrupted("undo {p} --no-atomic")]
TABLE = {
    "applications": [
        Row("FailedChange", [instance, ROTATE, CRASH, STOPPED], UNDO, ROTATED),
        Row("FailedChange", [instance, CRASH, STOPPED, ROTATE, STATUS], UNDO, ROTATED),
        Row("FailedChange", [instance, "import both --prefix {p}", STOPPED], UNDO, OLD | PROFILES),
        Row("FailedChange", [instance, leased_crash, STOPPED], UNDO, OLD | PROFILES),
        Row("FailedChange", [instance, "put {p}application-test.yml 'v: ['", ROTATE, STOPPED], UNDO, ROTATED),
        Row("FailedChange", [instance, as_application("k1", "crash"), STOPPED, ROTATE, "put {p}k1 crash2", "del {p}k2",
                             STOPPED], UNDO, ROTATED),
        Row("Reader", [lost_instance, STATUS], r"readers \S+ --app=\S+ --forget=\S+", OLD | PROFILES),
        Row("RollingChange", [instance, "put {p}k1 new", STOPPED], r"rollout retry --app \w+", K1 | PROFILES),
    ],
    "rollouts": [
        Row("FailedChange", [canary, START, WAIT + "{p}"], ABORT, OLD),
        Row("StoredRollout", [canary, START, WAIT + "{p}", "rollout promote {p}"],
            r"rollout widen \S+ --to \d+%", OLD, 1),
        Row("StoredRollout", [START, START], ABORT, OLD),
        Row("RolloutPromoteCommand", ["rollout start {p} --from one --to 100%", "rollout promote {p}"],
            r"rollout promote \S+ --no-require-applied", K1),
        Row("StoredRollout", [START, "rollout widen {p} --to 1%"], ABORT, OLD),
        Row("StoredRollout", [draft, "rollout promote {p}"], ABORT, OLD),
        Row("UndoChoice", ["put {p}k1 new", START, "undo {p}"], ABORT, K1),
        Row("UndoChoice", ["put {p}k1 new", START, "undo {p}"], UNDO, OLD, 1),
        Row("ValueWait", [START, "put {p}k2 other --wait"], ABORT, OLD | {"k2": "other"}),
        Row("ChangeSession+Effects", [START, "put {p}k1 new"], ABORT, K1),
        Row("Promotion", [START, "put {p}k1 other", "rollout promote {p}"], ABORT, OLD | {"k1": "other"}),
        Row("RolloutCommand", [START, interrupted(PROMOTE), "rollout abort {p}"], UNDO, OLD),
    ],
    "keys": [
        Row("WritingCommand", [LATER], CONFIRM, K1),
        Row("UnconfirmedChanges", ["del {p}k1 --confirm-within 1h", "del {p}k1"], CONFIRM + " --revert", OLD),
        Row("UnconfirmedChanges", [LATER, LATER], CONFIRM + " --revert", OLD),
        Row("ChangeSession+Selections", ["put {p}k1 new --ttl 1h"], r"del p\d+/k1", WITHOUT_K1),
        Row("UndoChoice", [*HALF_UNDONE, "undo {p}"], UNDO, OLD, lead="finish that undo: "),
        Row("UndoChoice", [*HALF_UNDONE, "undo {p}"], UNDO, NEW, lead="has reverted: "),
        Row("Undo", [IMPORT, "undo {p}k1"], UNDO, OLD),
        Row("Import", [IMPORT], UNDO, OLD),
        Row("PurgeCommand", ["put {p}k1 new", "history purge {p}k1 --no-compact"], r"compaction \d+", K1),
        Row("ServiceCommand", [registration, "service drain {name} one"], r"service resume \w+ one", OLD),
    ],
    "space": [
        Row("Printer+Space", ["put {p}large --file large", "space"], r"del p\d+/large", OLD),
        Row("Printer+Space", ["space"], r"compaction \d+", OLD),
    ],
}
FLAGS = {"space": ["--quota-backend-bytes=1000000", "--auto-compaction-retention=0"]}

printing = {file.stem for directory in SOURCES for file in directory.rglob("*.swift")
            if file.parent.name != "Doctor" and ADVICE.search(file.read_text())}
missing = printing - {row.source for rows in TABLE.values() for row in rows}
assert printing and not missing, f"add a row for the advice in {missing}"

group, programs = sys.argv[1:]
# Without a terminal, no command asks.
os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
with Martlet(programs) as martlet:
    martlet.start_store("--max-txn-ops=65", *FLAGS.get(group, []))
    store = Gateway(martlet.members["store"])
    relay = InterruptingRelay(martlet.programs / "kvctl", martlet.members["store"])
    files = {f"new/{name}": value for name, value in NEW.items()}
    files |= {"both/application-test.yml": "v: crash", "both/application-prod.yml": "v: rotated"}
    files["one/k1"] = "new"
    files["large"] = "x" * 900_000
    for name, value in files.items():
        Path(name).parent.mkdir(exist_ok=True)
        Path(name).write_text(value)
    for number, row in enumerate(TABLE[group]):
        check(row, f"p{number}/")
