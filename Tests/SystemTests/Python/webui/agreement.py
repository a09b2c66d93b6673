"""kvctl and the web UI's modules read the same keys, and must both give the results of shared_cases.py.

Usage: agreement.py PORT [BEHAVIOUR...], with the path of kvctl in KVCTL.
"""

import base64
import json
import os
import re
import subprocess

import shared_cases as cases
from browser import Page
from harness.martlet import KVCTL_TIMEOUTS, authority
from page_harness import b64, call, get, port, put, run, writes

RECORD = "martlet/rollouts/to/key"


def kvctl(*arguments: str) -> subprocess.CompletedProcess:
    command = [os.environ["KVCTL"], f"--endpoints=127.0.0.1:{port}", *KVCTL_TIMEOUTS, *arguments]
    return subprocess.run(command, capture_output=True, text=True)


def kvctl_json(*arguments: str) -> dict:
    return json.loads(kvctl(*arguments, "-w", "json").stdout or "{}")


def evaluate(page: Page, function: str, *arguments: object) -> object:
    """`ui` has the exports of the modules under test."""
    if not page.is_loaded:
        page.load("#/rules")
    return page.evaluate(f"""async (...values) => {{
        const names = ['applications', 'bytes', 'canaries', 'instances', 'listing', 'prefixdiff', 'readers',
            'rollouts', 'subscribers', 'targets', 'undo'];
        const ui = Object.assign({{}}, ...await Promise.all(names.map((name) => import(`./${{name}}.js`))));
        return ({function})(...values);
    }}""", *arguments)


def replace(prefix: str, values: dict[str, str]) -> int:
    call("kv/deleterange", {"key": b64(prefix), "range_end": b64(prefix[:-1] + "0")})
    return int(call("kv/txn", writes(**{prefix + key: value for key, value in values.items()}))["header"]["revision"])


def stage(record: str) -> int:
    return replace("martlet/rollouts/", {"to/key": record, "values/key": "staged"})


def targets(page: Page) -> None:
    for text, expected in cases.TARGETS:
        replace("martlet/rollouts/", {})
        kvctl("rollout", "start", "key", "staged", f"--to={text}")
        swift = json.loads(get(RECORD) or "{}").get("to")
        script = evaluate(page, "(text) => ui.parseTarget(text)?.text", text)
        assert swift == script == expected, (text, swift, script)


def widenings(page: Page) -> None:
    for former, target, expected in cases.WIDENINGS:
        stage(json.dumps({"to": former}))
        swift = kvctl("rollout", "widen", "key", "--to", target).returncode == 0
        script = evaluate(page, "(...texts) => ui.covers(...texts.map(ui.parseTarget))", target, former)
        assert swift == script == expected, (former, target, swift, script)


def verdicts(page: Page) -> None:
    lease = call("lease/grant", {"TTL": 3600})["ID"]

    def report(statuses: dict, revision: int) -> None:
        for place, status in statuses.items():
            key = f"martlet/instances/{place}"
            if status is None:
                call("kv/txn", writes(**{key: None}))
            else:
                stored = re.sub(r"\b0\b", str(revision), json.dumps(status))
                put(key, stored, lease=lease if isinstance(status, list) else "0")

    def arrange(before: dict, after: dict, has_failed: bool) -> None:
        report(before, replace("martlet/instances/", {"other/elsewhere": '{"revision":1}'}))
        revision = stage(json.dumps({"to": "role=canary"}))
        report(after, revision)
        if has_failed:
            put("martlet/rollouts/refusals/key/web", json.dumps({"rollout": revision, "reason": "crash"}))

    # The verdicts with which each command succeeds.
    always = "proven", "untested", "pending", "failed"
    commands = {
        "status key --wait --timeout 0s": ["proven"], "promote key --dry-run": ["proven"],
        "widen key --to 100%": ["proven", "untested"], "widen key --to 100% --no-require-applied": always,
        "widen key --to role=canary": always,
    }
    for *case, expected in cases.VERDICTS:
        for command, passing in commands.items():
            arrange(*case)
            result = kvctl("rollout", *command.split())
            assert (result.returncode == 0) == (expected in passing), (case, result)
        arrange(*case)
        script = evaluate(page, """async () => {
            const rollout = await ui.withAllValues((await ui.readRollouts())[0]);
            const { verdict } = await ui.readProgress(rollout);
            return [verdict, ui.allowsWidening(verdict)];
        }""")
        assert script == [expected, expected in commands["widen key --to 100%"]], (case, script)
    replace("martlet/", {})


def selections(page: Page) -> None:
    def is_selected(name: str) -> bool:
        identity = ",".join([name, *map("=".join, cases.SUBSCRIBERS[name].items())])
        return kvctl("get", "key", "--raw", "--as", identity).stdout == "staged"

    for target, salt, expected in cases.SELECTIONS:
        stage(json.dumps({"to": target, "salt": salt}))
        swift = list(filter(is_selected, cases.SUBSCRIBERS))
        script = evaluate(page, """(to, salt, labels) => Object.keys(labels).filter((name) =>
            ui.selects(ui.parseTarget(to), { name, labels: labels[name] }, salt))""", target, salt, cases.SUBSCRIBERS)
        assert swift == script == expected, (target, salt, swift, script)


def rollouts(page: Page) -> None:
    for record, age, state in cases.ROLLOUTS:
        put("martlet/rollouts/refusals/key/web", json.dumps({"rollout": stage(record) - age, "reason": "crash"}))
        swift = [[each["draft"], each["stopped"]] for each in kvctl_json("rollout", "status")["rollouts"]]
        script = evaluate(page, """async () =>
            (await ui.readRollouts()).map(({ record, isStopped }) => [Boolean(record.isDraft), isStopped])""")
        assert swift == script == [[state == "draft", state == "stopped"]], (record, swift, script)


def instances(page: Page) -> None:
    for keys, expected in cases.INSTANCES:
        replace("/services/", keys)
        swift = [" ".join([authority(each["host"], each["port"]), each["status"], str(each["weight"]),
                           *map("=".join, each["meta"].items())])
                 for each in kvctl_json("service", "show", "web").get("instances", [])]
        script = evaluate(page, """(keys) => ui.groupServices(Object.entries(keys).map((pair) => ui.readEntry(...pair)))
            .flatMap(({ instances }) => instances).map(({ registered, status, override }) =>
                [registered.address, status, override.weight ?? registered.weight,
                    ...registered.metadata.map((pair) => pair.join('='))].join(' '))""", keys)
        assert swift == script == expected, (keys, swift, script)


def applications(page: Page) -> None:
    good = {key: "good" for change in cases.CHANGES for key in change}
    proven = int(call("kv/txn", writes(**good))["header"]["revision"])
    for change in cases.CHANGES:
        call("kv/txn", writes(**change), "a reason")

    def stored(record: dict, **defaults: object) -> str:
        record = {**defaults, **record}
        revisions = {name: proven + record[name] for name in record.keys() & {"revision", "goodRevision", "seen"}}
        keys = {name: list(map(b64, record[name])) for name in record.keys() & {"prefixes", "ignored"}}
        return json.dumps({**record, **revisions, **keys})

    for statuses, failure, *expected in cases.APPLICATIONS:
        keys = dict.fromkeys(["proven/a/", "proven/b/"], stored({"revision": 0, "isOpen": True}))
        for number, status in enumerate(statuses):
            keys[f"instances/{number}"] = stored(
                status, name="web", available=True, revision=0, probe=0, prefixes=["a/", "b/"])
        if failure:
            keys["failure"] = stored(failure, instance="web", reason="crash")
        replace("martlet/apps/shop/", keys)
        shown = kvctl_json("rollout", "status", "--app", "shop")
        undone = [int(re.search(r"--revision (\d+)", each["undo"])[1]) - proven for each in shown.get("changes", [])]
        swift = [shown.get("failure"), undone]
        script = evaluate(page, """async (proven) => {
            const [application] = await ui.readApplications(null);
            const suspects = await ui.readSuspects(ui.evidenceOf(application), '', new AbortController().signal);
            return [ui.stopCauseOf(application), suspects.map(([{ revision }]) => revision - proven)];
        }""", proven)
        assert script == expected, (statuses, failure, script)
        assert swift == expected, (statuses, failure, swift)


def readers(page: Page) -> None:
    revisions = [int((call("kv/put", {"key": b64("r/key"), "value": b64(value)}) if value else
                      call("kv/deleterange", {"key": b64("r/key")}))["header"]["revision"]) for value in cases.VERSIONS]

    def stored(record: dict) -> str:
        numbers = {name: revisions[record[name]] for name in record.keys() & {"revision", "seen"}}
        keys = {name: list(map(b64, record[name])) for name in record.keys() & {"prefixes"}}
        return json.dumps({**record, **numbers, **keys})

    for records, expected in cases.READERS:
        replace("martlet/", {key: stored(record) for key, record in records.items()})
        swift = {each["name"]: "lost" if each["state"] == "lost" else "other" if each["lacks"] else "current"
                 for each in kvctl_json("rollout", "status", "r/key")["readers"]}
        labels = evaluate(page, """async () => {
            const [key, { signal }] = [ui.utf8('r/key'), new AbortController()];
            const readers = ui.readersOf(key, await ui.followedStatuses(), await ui.readApplications(null), null);
            return new ui.ReaderList(key, await ui.readKey(key, '0', signal)).labelled(readers, signal);
        }""")
        kinds = {"This value": "current", "Lost, with an unknown version": "lost"}
        script = {each["name"]: kinds.get(each["label"], "other") for each in labels}
        assert swift == script == expected, (records, swift, labels)
    replace("martlet/", {})


def comparisons(page: Page) -> None:
    lease = call("lease/grant", {"TTL": 3600})["ID"]
    for source, destination, keys, expected in cases.COMPARISONS:
        call("kv/deleterange", {"key": b64("\0"), "range_end": b64("\0")})
        for key, value in keys.items():
            put(key, "".join(value), lease=lease if isinstance(value, list) else "0")
        script = evaluate(page, """(...texts) => ui.comparePrefixes(...texts.map(ui.utf8).map(ui.directoryPrefix), null)
            .then(({ differences }) => differences.filter(({ isAllowed }) => isAllowed).map(({ key, now, then }) =>
                (!now ? '+' : then ? '~' : '-') + ui.textOf(key)), () => null)""", source, destination)
        result = kvctl("import", "--from-prefix", source, "--prefix", destination, "--prune", "--force", "-w", "json")
        written = json.loads(result.stdout or "{}")
        signs = {"new": "+", "changed": "~", "deleted": "-"}
        lines = [signs[kind] + base64.b64decode(key).decode() for kind in signs for key in written.get(kind, [])]
        is_refused = result.returncode not in (0, 1)
        swift = None if is_refused else sorted(lines, key=lambda line: line[1:])
        assert swift == script == expected, (source, destination, keys, result, script)


run([targets, widenings, verdicts, selections, rollouts, instances, applications, readers, comparisons], globals())
