"""Runs the web UI's cases in Tests/kvctlTests/Writes/Cases, whose README explains their format.

Usage: write_rules.py PORT, with the path of kvctl in KVCTL. The member must have --max-txn-ops=64.
"""

import os
import re
import shlex
import subprocess
import tempfile
from pathlib import Path

from browser import Page
from harness.martlet import KVCTL_TIMEOUTS
from page_harness import b64, call, get, port, run

CASES = Path(__file__).parents[3] / "kvctlTests/Writes/Cases"
# What the page does for a command, after the user has agreed. Each takes the words that the pattern captures.
ACTIONS = {
    r"del (\S+) --prefix": "async (prefix) => ui.deletePrefix(ui.utf8(prefix), 2 ** 40)",
    r"rollback (\S+) --to (\d+)": "async (prefix, to) => commit((await ui.wayBack(ui.utf8(prefix), Number(to))).steps)",
    r"import --from-prefix (\S+) --prefix (\S+) --prune": """async (...prefixes) => {
        const { differences } = await ui.comparePrefixes(...prefixes.map(ui.utf8), signal);
        await commit(differences.filter(({ isAllowed }) => isAllowed));
    }""",
    r"undo --revision (\d+)": """async (revision) => {
        const { changes: [change] } = await ui.readChanges([], { revision }, { limit: 1 }, signal);
        const { steps, marks } = await ui.planUndo(change, { name: '', includes: () => true }, signal);
        // The dialog then has nothing to offer.
        if (steps.length === 0 && marks > 0) throw new Error('only marks are left');
        await commit(steps);
    }""",
}


def revision() -> int:
    return int(call("kv/txn", {})["header"]["revision"])


def expire() -> None:
    for lease in call("lease/leases", {}).get("leases", []):
        call("lease/revoke", lease)


def expanded(line: str, revisions: list[int]) -> str:
    return re.sub(r"@(\d)", lambda match: str(revisions[int(match[1]) - 1]), line)


def prepare(setup: list[str]) -> list[int]:
    """Returns the revision after each command."""
    expire()
    call("kv/deleterange", {"key": b64("\0"), "range_end": b64("\0")})
    revisions: list[int] = []
    with tempfile.TemporaryDirectory() as directory:
        for line in setup:
            command, _, text = expanded(line, revisions).partition(" <<< ")
            kind, *words = shlex.split(command)
            if kind == "files":
                for stem, count, content in (re.fullmatch(r"([^*=]+)\*?(\d*)=(.*)", w).groups() for w in words[1:]):
                    for name in [f"{stem}{number + 1}" for number in range(int(count))] if count else [stem]:
                        Path(directory, words[0], name).parent.mkdir(parents=True, exist_ok=True)
                        Path(directory, words[0], name).write_text(content)
                continue
            if words == ["expire"]:
                expire()
            else:
                subprocess.run([os.environ["KVCTL"], f"--endpoints=127.0.0.1:{port}", *KVCTL_TIMEOUTS, *words],
                               input=text.replace("\\n", "\n").encode(), cwd=directory, check=True, capture_output=True)
            revisions.append(revision())
    return revisions


def act(page: Page, command: str) -> str | None:
    """Returns the error, if there is one."""
    [(action, words)] = [(action, match.groups()) for pattern, action in ACTIONS.items()
                         if (match := re.fullmatch(pattern, command))]
    return page.evaluate(f"""async (...words) => {{
        const names = ['bytes', 'changelog', 'memory', 'prefixdiff', 'revert', 'secrets', 'transaction'];
        const ui = Object.assign({{}}, ...await Promise.all(names.map((name) => import(`./${{name}}.js`))));
        const {{ signal }} = new AbortController();
        const commit = (steps) => ui.commitSteps(steps, {{ reason: '', command: 'kvctl' }});
        await ui.followMarks();
        return ({action})(...words).then(() => null, (error) => String(error));
    }}""", *words)


def check(page: Page, setup: list[str], line: str) -> None:
    command, outcomes = expanded(line, prepare(setup)).split(" => ")
    before = revision()
    error = act(page, command)
    assert (error is not None) == outcomes.startswith("refused"), (line, error)
    assert error is None or (error.startswith("Error: ") and revision() == before), (line, error)
    for outcome in outcomes.split("; "):
        verb, _, text = outcome.partition(" ")
        if verb == "revisions":
            assert revision() - before == int(text), line
        elif verb == "no":
            assert get(text) is None, line
        elif verb != "refused":
            key, value = outcome.split("=")
            assert get(key) == value.encode(), (line, key)


def rules(page: Page) -> None:
    page.load("#/rules")
    count = 0
    for file in sorted(CASES.glob("*.txt")):
        setup: list[str] = []
        for line in file.read_text().splitlines():
            if line.startswith("== "):
                setup = []
            elif line.startswith(("given ", "files ")):
                setup.append(line)
            elif line.startswith("web "):
                check(page, setup, line.removeprefix("web "))
                count += 1
    assert count > 0, f"{CASES} has no cases"


run([rules], globals())
