"""Templates outlast a typo and an empty store, and their cost follows their work.

Usage: templates.py SCENARIO PROGRAMS
"""

import json
import shutil
import subprocess
from pathlib import Path

from agent.starts import define
from harness import HANG_SECONDS
from harness.api import Api
from harness.gateway import Gateway
from harness.martlet import Martlet, run_scenario
from harness.ports import HOST
from harness.processes import wait_for

OUT = Path("out.yaml")


def template(martlet: Martlet, **settings: str) -> None:
    define(martlet, "a/templates/out.json", {"template": {"destination": str(OUT.resolve()), **settings}})


def states(martlet: Martlet) -> list[str]:
    return [each["state"] for each in martlet.api("a").get("/status").json["templates"]]


def replace(path: str, text: str) -> None:
    Path("next").write_text(text)
    Path("next").rename(path)


def await_output(text: str) -> None:
    assert wait_for(lambda: OUT.exists() and OUT.read_text() == text), text


def status_code(martlet: Martlet) -> int:
    command = [martlet.programs / "kvagent", "status", "--http", f"{HOST}:{martlet.api('a').port}"]
    return subprocess.run(command, capture_output=True, timeout=HANG_SECONDS, check=False).returncode


def typos(martlet: Martlet) -> None:
    replace("source", 'old {{key "v"}}')
    template(martlet, source=str(Path("source").resolve()),
             check='case "{{.src}}" in *.yaml) ! grep -q rejected {{.src}} ;; *) false; esac')
    martlet.kvctl("put", "v", "start")
    martlet.start_agent("a")
    await_output("old start")
    assert wait_for(lambda: status_code(martlet) == 0)
    # A text that renders, but fails its check, does not become the last valid one.
    replace("source", "rejected")
    assert wait_for(lambda: "check" in states(martlet)[0])
    for value, typo in {"syntax": "{{key", "field": '{{(key "v").Adress}}', "key": '{{key "typo"}}'}.items():
        earlier = states(martlet)
        replace("source", typo)
        assert wait_for(lambda before=earlier: states(martlet) != before and "last valid" in states(martlet)[0])
        martlet.kvctl("put", "v", value)
        await_output(f"old {value}")
        assert status_code(martlet) == 1
    martlet.stop("a")
    martlet.kvctl("put", "v", "restart")
    martlet.start_agent("a")
    await_output("old restart")
    replace("source", 'new {{key "v"}}')
    await_output("new restart")
    assert wait_for(lambda: status_code(martlet) == 0)
    template(martlet, contents="{{key")
    assert wait_for(lambda: "last valid" in states(martlet)[0])
    martlet.kvctl("put", "v", "inline")
    await_output("new inline")


def busy_input(martlet: Martlet) -> None:
    """The input never rests, so only the evidence of the rename lets the file advance."""
    def advance() -> bool:
        nonlocal count
        replace("input", str(count := count + 1))
        return OUT.exists() and int(OUT.read_text()) > first

    count = first = 0
    replace("input", "0")
    template(martlet, contents=f'{{{{file "{Path("input").resolve()}"}}}}')
    martlet.start_agent("a")
    await_output("0")
    for _ in range(2):
        assert wait_for(advance)
        first = count


def empty_store(martlet: Martlet) -> None:
    def start_empty() -> None:
        martlet.stop("store")
        shutil.rmtree("store")
        martlet.start_store()

    def is_kept() -> bool:
        assert OUT.read_text() == "ab"
        return "the store was rebuilt" in "".join(states(martlet))

    martlet.kvctl("snapshot", "save", "without-keys")
    # A watch recognizes a new store by its lower revision, which the agent's own first writes must not reach.
    Gateway(martlet.members["store"]).write("/other/", dict.fromkeys(map(str, range(15)), ""), at_once=1)
    Gateway(martlet.members["store"]).write("/deny/", {"1": "a", "2": "b"})
    template(martlet, contents='{{range ls "/deny"}}{{.Value}}{{end}}')
    martlet.start_agent("a")
    await_output("ab")
    start_empty()
    assert wait_for(is_kept)
    martlet.stop("a")
    # The new store's revision passes that of the old one.
    Gateway(martlet.members["store"]).write("/other/", dict.fromkeys(map(str, range(30)), ""), at_once=1)
    martlet.start_agent("a")
    assert wait_for(is_kept)
    martlet.kvctl("put", "/deny/3", "c")
    await_output("c")

    # A deletion takes effect, also while the agent is down, and so does a restore.
    martlet.stop("a")
    martlet.kvctl("del", "/deny/3")
    martlet.start_agent("a")
    await_output("")
    Gateway(martlet.members["store"]).write("/deny/", {"1": "a", "2": "b"})
    await_output("ab")
    start_empty()
    assert wait_for(is_kept)
    martlet.stop("store")
    martlet.restore("without-keys")
    martlet.start_store()
    await_output("")


def many_directories(martlet: Martlet) -> None:
    def read(names: list[int]) -> None:
        template(martlet, contents="".join(f'{{{{key "service/s{name}/weight"}}}}' for name in names))
        assert wait_for(lambda: set(reports()) == {f"service/s{name}/ (templates)" for name in names}), reports()
        assert wait_for(lambda: len(store.read("martlet/instances/a/")) == 2 * len(names))

    def reports() -> dict[str, dict]:
        return {name: json.loads(text) for name, text in store.read("martlet/instances/a/").items()
                if not name.endswith("#trace)")}

    def watch_count() -> int:
        lines = Api(martlet.members["store"].port).get("/metrics").body.decode().splitlines()
        return next(int(line.split()[1]) for line in lines if line.startswith("etcd_debugging_mvcc_watcher_total"))

    store = Gateway(martlet.members["store"])
    store.write("service/", {f"s{name}/weight": "1" for name in range(20)})
    martlet.start_agent("a")
    read([0])
    leases = len(store.call("lease/leases")["leases"])
    read(list(range(20)))
    assert len(store.call("lease/leases")["leases"]) == leases and watch_count() <= 20 + 10

    # One rollout reaches two of the directories, and a status that is deleted returns.
    for name in 3, 4:
        Path(f"staged/s{name}").mkdir(parents=True)
        Path(f"staged/s{name}/weight").write_text("2")
    martlet.kvctl("rollout", "start", "service/", "--from", "staged", "--to", "100%")
    await_output("11122" + "1" * 15)
    martlet.kvctl("rollout", "promote", "service/", "--wait", "--timeout", f"{HANG_SECONDS}s")
    martlet.kvctl("del", "martlet/instances/a/service/s7/ (templates)")
    assert wait_for(lambda: len(reports()) == 20)
    read([3, 5])
    await_output("21")


if __name__ == "__main__":
    run_scenario(typos, busy_input, empty_store, many_directories)
