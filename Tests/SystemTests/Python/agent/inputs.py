"""The agent uses no half-written file, keeps an operator's edit, and leaves background programs alone.

Usage: inputs.py SCENARIO PROGRAMS
"""

import contextlib
import signal
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path

from agent.starts import define, stored, template
from harness import HANG_SECONDS
from harness.martlet import Martlet, run_scenario
from harness.processes import wait_for


def states(martlet: Martlet) -> list[str]:
    return [each["state"] for each in martlet.api("a").get("/status").json["templates"]]


@contextlib.contextmanager
def being_written(*paths: Path) -> Iterator[None]:
    """Truncates the files again and again, so that they do not settle however long the block takes."""
    def truncate() -> None:
        for path in paths:
            path.write_text("")

    def repeat() -> None:
        while not done.wait(0.05):
            truncate()

    done: threading.Event = threading.Event()
    writer: threading.Thread = threading.Thread(target=repeat)
    truncate()
    writer.start()
    try:
        yield
    finally:
        done.set()
        writer.join()


def half_written(martlet: Martlet) -> None:
    """Neither a change in the store, SIGHUP nor a restart uses a file that is being written."""
    home: Path = martlet.directory
    source, included, service = home / "source", home / "included", home / "a/services/web.yaml"
    texts: dict[Path, str] = {
        source: f'old {{{{file "{included}"}}}} {{{{key "v"}}}}', included: "old", service: "name: web\nport: 80"}
    service.parent.mkdir(parents=True)
    for path, text in texts.items():
        path.write_text(text)
    define(martlet, "a/templates/out.json", {"template": {
        "source": str(source), "destination": f"{home}/out", "command": f"cd {home}; echo $(cat out) >>loads"}})
    martlet.kvctl("put", "v", "1")
    api = martlet.start_agent("a", "--ttl", "1h")
    assert wait_for(lambda: states(martlet) == ["up to date"])
    registration: list[dict] = wait_for(lambda: stored(martlet, "/services/web/"))
    with being_written(*texts):
        assert wait_for(lambda: "stop changing" in states(martlet)[0])
        martlet.processes["a"].send_signal(signal.SIGHUP)
        martlet.kvctl("put", "v", "2")
        assert wait_for(lambda: (home / "loads").read_text().endswith("2\n") and "stop changing" in states(martlet)[0])
        assert wait_for(lambda: b"keeps changing" in api.get("/status").body)
        martlet.stop("a")
        martlet.start_agent("a", "--ttl", "1h")
        assert wait_for(lambda: b"keeps changing" in api.get("/status").body)
    for path, text in texts.items():
        path.write_text(text.replace("old", "new"))
    assert wait_for(lambda: states(martlet) == ["up to date"] and b"keeps changing" not in api.get("/status").body)
    assert (home / "loads").read_text().splitlines() == ["old old 1", "old old 2", "new new 2"]
    assert stored(martlet, "/services/web/")[0]["create_revision"] == registration[0]["create_revision"]


def deployed_together(martlet: Martlet) -> None:
    """A template is not loaded with the definition that it replaces."""
    home: Path = martlet.directory

    def deploy(left: str, right: str) -> None:
        define(martlet, "a/templates/out.json", {"template": {
            "source": f"{home}/source", "destination": f"{home}/out", "left_delimiter": left, "right_delimiter": right,
            "command": f"cd {home}; cat out >>loads"}})

    (home / "source").write_text('old [[key "v"]]\n')
    deploy("[[", "]]")
    martlet.kvctl("put", "v", "1")
    martlet.start_agent("a")
    assert wait_for(lambda: states(martlet) == ["up to date"])
    martlet.processes["a"].send_signal(signal.SIGSTOP)
    # An empty file makes the definitions settle after the template.
    (home / "a/templates/empty.yaml").touch()
    (home / "source").write_text('new <<key "v">>\n')
    deploy("<<", ">>")
    martlet.processes["a"].send_signal(signal.SIGCONT)
    assert wait_for(lambda: "new 1" in (home / "loads").read_text())
    assert (home / "loads").read_text().splitlines() == ["old 1", "new 1"]


def once(martlet: Martlet, flag: str = "--once") -> str:
    command: list[str] = martlet.agent_command("a", flag)
    return subprocess.run(command, capture_output=True, text=True, check=True, timeout=HANG_SECONDS).stdout


def chained_once(martlet: Martlet) -> None:
    first: Path = template(martlet, "first")
    second: Path = martlet.directory / "second"
    define(martlet, "a/templates/second.json",
           {"template": {"contents": f'{{{{file "{first}"}}}}', "destination": str(second)}})
    for value in "1", "2", "3":
        martlet.kvctl("put", "app/first", value)
        once(martlet)
        assert second.read_text() == value


def guarded_once(martlet: Martlet) -> None:
    out: Path = martlet.directory / "out"
    define(martlet, "a/templates/out.json", {"template": {
        "contents": '{{key "v"}}{{range service "web"}} {{.Port}}{{end}}', "destination": str(out),
        "allow_empty": False}})
    martlet.kvctl("put", "v", "1")
    martlet.kvctl("put", "/services/web/1", '{"Addr": "127.0.0.1:80"}')
    once(martlet)
    martlet.kvctl("del", "/services/web/1")
    assert str(out) not in once(martlet, "--dry-run")
    martlet.kvctl("put", "v", "2")
    once(martlet)
    assert out.read_text() == "2 80"


def emergency_edit(martlet: Martlet) -> None:
    home: Path = martlet.directory
    martlet.kvctl("put", "app/site", "first")
    site: Path = template(martlet, "site", command=f"cd {home}; ! grep -q bad site && cat site >>loads")
    martlet.start_agent("a")
    assert wait_for(lambda: states(martlet) == ["up to date"])
    site.write_text(" edit")
    martlet.kvctl("put", "app/site", "bad")
    assert wait_for(lambda: (home / "loads").read_text().startswith("first edit"))


def background_program(martlet: Martlet) -> None:
    """It can write after its command has ended, and after the agent has."""
    home: Path = martlet.directory
    martlet.kvctl("put", "app/site", "1")
    waiting: str = f"until [ -e go ] || [ ! -e {home}/site ]; do sleep 0.05; done"
    template(martlet, "site", command=f"cd {home}; ({waiting}; head -c 999999 /dev/zero && touch alive) &")
    subprocess.run(martlet.agent_command("a", "--once"), capture_output=True, check=True, timeout=HANG_SECONDS)
    (home / "go").touch()
    assert wait_for((home / "alive").exists)


def one_spelling(martlet: Martlet) -> None:
    """The denial of `shop/` is an error only while a template may need it."""
    def root(words: str) -> None:
        martlet.kvctl("--user", "root:secret", *words.split())

    for words in ("put /shop/port 80", "put shop/port 81", "user add root:secret", "user grant-role root root",
                  "user add agent:secret", "role add agent", "user grant-role agent agent",
                  "role grant-permission agent read /shop/ --prefix", "auth enable"):
        martlet.kvctl(*words.split())
    out: Path = martlet.directory / "out"
    define(martlet, "a/templates/out.json", {"template": {"contents": '{{key "/shop/port"}}', "destination": str(out)}})
    martlet.start_agent("a", "--user", "agent:secret", healthy=False)
    assert wait_for(lambda: "rendered without shop/" in martlet.log("a") and out.read_text() == "80")
    assert "cannot watch shop/" not in martlet.log("a")
    root("del /shop/port")
    assert wait_for(lambda: "cannot watch shop/" in martlet.log("a"))
    root("role grant-permission agent read shop/ --prefix")
    assert wait_for(lambda: out.read_text() == "81")


run_scenario(half_written, deployed_together, chained_once, guarded_once, emergency_edit,
             background_program, one_spelling)
