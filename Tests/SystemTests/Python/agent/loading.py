"""The real agent executes what FilePlanningTests checks in a model, and drains follow a node.

Usage: loading.py SCENARIO PROGRAMS
"""

import pathlib
import subprocess

from agent.starts import define, stored, template
from harness import HANG_SECONDS
from harness.martlet import Martlet, run_scenario
from harness.processes import wait_for


def states(martlet: Martlet) -> list[str]:
    return [each["state"] for each in martlet.api("a").get("/status").json["templates"]]


def replace(path: pathlib.Path, text: str) -> None:
    """Writes atomically, so that the agent sees one change."""
    staged = path.with_suffix(".new")
    staged.write_text(text)
    staged.rename(path)


def one_command(martlet: Martlet) -> None:
    """The files come from different watches, from writeToFile, and after a wait."""
    home = martlet.directory
    define(martlet, "a/templates/all.json", {"templates": [
        {"contents": f'{{{{key "a/v"}}}}{{{{key "b/v" | writeToFile "{home}/b" "" "" "0600"}}}}',
         "destination": f"{home}/main", "command": f"cd {home}; echo $(cat main b c d) >>loaded"},
        {"contents": '{{key "c/v"}}', "destination": f"{home}/c"},
        {"contents": '{{key "d/v"}}', "destination": f"{home}/d", "wait": "300ms"}]})

    def put(value: str, names: str = "abcd") -> None:
        puts = "".join(f"put {name}/v {value}\n" for name in names)
        subprocess.run([martlet.programs / "kvctl", "--endpoints", martlet.endpoint, "txn"], input=f"\n{puts}\n\n",
                       text=True, capture_output=True, check=True, timeout=HANG_SECONDS)

    def await_load(text: str) -> None:
        assert wait_for(lambda: (home / "loaded").read_text().endswith(text + "\n")), (home / "loaded").read_text()
        assert wait_for(lambda: states(martlet) == ["up to date"] * 3)

    put("1")
    martlet.start_agent("a")
    await_load("1111")
    put("2")
    await_load("2222")
    put("3", "b")
    await_load("2322")
    before = (home / "loaded").read_text()
    martlet.kill("a")
    martlet.start_agent("a")
    await_load("2322")
    assert (home / "loaded").read_text() == before
    (home / "b").unlink()
    assert "SIGHUP" in states(martlet)[-1]


def hand_edit(martlet: Martlet) -> None:
    """The first read of the services or of another template's prefix is no change of the edited file's data."""
    def add(name: str, contents: str) -> None:
        definition = {"contents": contents, "destination": f"{home}/{name}"}
        define(martlet, f"a/templates/{name}.json", {"template": definition})

    def root(*words: str) -> None:
        martlet.kvctl("--user", "root:secret", *words)

    def assert_edit_stays(others: int) -> None:
        assert wait_for(lambda: states(martlet)[2:] == ["up to date"] * others)
        assert all("SIGHUP" in state for state in states(martlet)[:2])
        assert edited.read_text() == timed.read_text() == "by hand"

    home = martlet.directory
    edited, timed = home / "edited", home / "edited-time"
    for words in ("put app/db/host db1", "user add root:secret", "user grant-role root root", "user add agent:secret",
                  "role add agent", "user grant-role agent agent", "role grant-permission agent read app --prefix",
                  "auth enable"):
        martlet.kvctl(*words.split())
    add("edited", '{{key "app/db/host" | toLower}}')
    add("edited-time", '{{key "app/db/host"}} {{timestamp "15:04:05.000000000"}}')
    martlet.start_agent("a", "--user", "agent:secret", healthy=False)
    assert wait_for(lambda: states(martlet) == ["up to date"] * 2)
    edited.write_text("by hand")
    timed.write_text("by hand")
    root("role", "grant-permission", "agent", "read", "/services/", "--prefix")
    add("services", "{{len services}}")
    assert_edit_stays(others=1)
    root("put", "app/db/host", "db1")
    add("tree", '{{len (tree "app")}}')
    assert_edit_stays(others=2)
    root("put", "app/db/host", "DB1")
    assert wait_for(lambda: states(martlet) == ["up to date"] * 4) and edited.read_text() == "db1"
    assert timed.read_text().startswith("DB1 ")


def replaced_edit(martlet: Martlet) -> None:
    """A change of any input replaces an edit, although the contents stay the same."""
    home = martlet.directory
    output, source, included = home / "output", home / "source", home / "included"
    reads = ['tree "app"', 'service "web"', f'file "{included}"']
    text = "".join(f"{{{{$_ := {read}}}}}" for read in reads) + "rendered"
    source.write_text(text)
    included.write_text("old")
    define(martlet, "a/templates/output.json", {"template": {"source": str(source), "destination": str(output)}})
    martlet.start_agent("a")
    assert wait_for(lambda: states(martlet) == ["up to date"])
    for change in (
        lambda: martlet.kvctl("put", "app/v", "1"),
        lambda: martlet.kvctl("del", "app/v"),
        lambda: define(martlet, "a/services/web.json", {"service": {"name": "web", "port": 80}}),
        lambda: define(martlet, "a/services/web.json", {"service": {"name": "web", "port": 81}}),
        lambda: replace(included, "new"),
        lambda: replace(source, text + "{{/* a comment */}}"),
    ):
        output.write_text("by hand")
        change()
        assert wait_for(lambda: states(martlet) == ["up to date"] and output.read_text() == "rendered")


def edited_command(martlet: Martlet) -> None:
    home = martlet.directory
    martlet.kvctl("put", "app/conf", "new")
    template(martlet, "conf", check="true", command="exit 7").write_text("old")
    martlet.start_agent("a")
    assert wait_for(lambda: "code 7" in "".join(states(martlet)))
    template(martlet, "conf", check="true", command=f"cp {home}/conf {home}/first")
    assert wait_for(lambda: states(martlet) == ["up to date"]) and (home / "first").read_text() == "new"
    martlet.stop("a")
    template(martlet, "conf", command=f"cp {home}/conf {home}/second")
    martlet.start_agent("a")
    assert wait_for(lambda: states(martlet) == ["up to date"]) and (home / "second").read_text() == "new"


def failed_restore(martlet: Martlet) -> None:
    """A rejected file that could not be taken back never counts as checked."""
    home = martlet.directory
    obstacle = home / ".kvagent.conf.part"
    martlet.kvctl("put", "app/conf", "bad")
    conf = template(martlet, "conf", check=f"mkdir {home}/once && mkdir {obstacle}; false", command=f"touch {home}/ran")
    conf.write_text("good")
    for _ in range(2):
        martlet.start_agent("a")
        assert wait_for(lambda: "was not restored" in "".join(states(martlet))) and conf.read_text() == "bad"
        martlet.kill("a")
    obstacle.rmdir()
    martlet.start_agent("a")
    assert wait_for(lambda: "rejected" in "".join(states(martlet)) and conf.read_text() == "good")
    assert not (home / "ran").exists()


def node_drains(martlet: Martlet) -> None:
    """Node a is drained just after its crash, and resumed while it is down."""
    def join(node: str, address: str) -> None:
        define(martlet, f"{node}/services/all.json", {"services": [
            {"name": "web", "id": "web", "port": 80}, {"name": "db", "id": "db-" + node, "port": 81},
            {"name": "log", "port": 82}]})
        api = martlet.start_agent(node, "--ttl", "1h", address=address)
        assert wait_for(lambda: [each["registered"] for each in api.get("/status").json["services"]] == [True] * 3)
        assert b'service_registered{service="web",id="web"} 1' in api.get("/metrics").body

    def service(*words: str) -> list[str]:
        result = martlet.kvctl("service", *words)
        assert "no agent owns" not in result.stderr
        return result.stdout.splitlines()

    join("a", "127.0.0.1")
    martlet.kill("a")
    service("drain", "log", "a", "-m", "full disk")
    assert service("drain", "--node", "a") == ["db/db-a drained", "log/a drained", "web/web drained"]
    assert "a: drained: full disk" in service("show", "log")
    martlet.kvctl("lease", "revoke", (martlet.directory / "a/state/lease").read_text().split()[0])
    join("b", "127.0.0.2")
    assert [row.split()[3] for row in service("show", "web") if row.startswith("web@b")] == ["passing"]
    assert service("resume", "web", "web@a") == ["web/web resumed"]
    assert service("resume", "--node", "a") == ["db/db-a resumed", "log/a resumed"]
    assert not stored(martlet, "/services/.o")
    for words in ["--node", "c"], ["--node", ""], ["--node", "b", "web"], ["--node", "b", "--force"], ["web"]:
        assert martlet.kvctl("service", "drain", *words, check=False).returncode != 0, words


def ordered_commands(martlet: Martlet) -> None:
    """The second command loads what the first has built, although its destination sorts first."""
    home = martlet.directory
    define(martlet, "a/templates/all.json", {"templates": [
        {"contents": '{{key "pem"}}', "destination": f"{home}/key",
         "command": f"cd {home}; touch joining; until [ -e go ]; do sleep 0.05; done; cat key cert >bundle"},
        {"contents": '{{key "pem"}}', "destination": f"{home}/cert", "command": f"cd {home}; cat bundle >>loaded"}]})
    martlet.kvctl("put", "pem", "1")
    martlet.start_agent("a")
    assert wait_for(lambda: (home / "joining").exists())
    assert states(martlet) == ["installed; waiting for the reload command"] * 2
    (home / "go").touch()
    assert wait_for(lambda: states(martlet) == ["up to date"] * 2)
    assert (home / "loaded").read_text() == "11"


def edited_definitions(martlet: Martlet) -> None:
    """An invalid definition shows in a metric, and a removed one leaves no record."""
    def has_errors(count: int) -> bool:
        return f"martlet_agent_definition_errors {count}\n".encode() in martlet.api("a").get("/metrics").body

    def has_record(name: str) -> bool:
        return f'/{name}"' in (home / "a/state/files").read_text()

    home = martlet.directory
    for name in "live", "offline", "kept":
        define(martlet, f"a/templates/{name}.json", {"template": {"contents": "x", "destination": f"{home}/{name}"}})
    martlet.start_agent("a")
    assert wait_for(lambda: states(martlet) == ["up to date"] * 3) and has_errors(0)
    (home / "a/templates/live.json").unlink()
    assert wait_for(lambda: not has_record("live")) and has_record("offline")
    martlet.stop("a")
    (home / "a/templates/offline.json").unlink()
    martlet.start_agent("a")
    assert wait_for(lambda: not has_record("offline")) and has_record("kept")
    define(martlet, "a/templates/typo.json", {"template": {"contents": "x", "destination": "x", "comand": "true"}})
    assert wait_for(lambda: has_errors(1))


run_scenario(
    one_command, hand_edit, replaced_edit, edited_command, failed_restore, node_drains, ordered_commands,
    edited_definitions)
