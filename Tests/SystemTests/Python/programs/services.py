"""Which instance `kvctl run --service` drains, and for how long.

Usage: services.py SCENARIO PROGRAMS
"""

import json
import signal
from pathlib import Path

from agent.starts import define
from harness.martlet import Martlet, run_scenario
from harness.processes import wait_for
from programs.write_waits import WAIT, background, kvctl, result_of, scale_to_zero, states

EXITED = "kvctl run: the program has exited"
RUN = "run /shop/ --app web --min-uptime 0 --drain 0 --ready-command 'test ! -e $V.slow'"


def statuses(martlet: Martlet) -> dict[str, str]:
    text = martlet.kvctl("service", "show", "web", "-w", "json", check=False).stdout
    return {each["id"]: each["status"] for each in json.loads(text or "{}").get("instances", [])}


def drains(martlet: Martlet) -> list[str]:
    return martlet.kvctl("get", "--prefix", "/services/.override:web:drain:", "--print-value-only").stdout.splitlines()


def start_agent(martlet: Martlet, node: str) -> None:
    """Its check passes unless the file `down` exists, whatever the program does."""
    check = {"script": f"test ! -e {Path('down').resolve()} || exit 2", "interval": "1s"}
    define(martlet, f"{node}/services/web.json", {"service": {"name": "web", "id": "main", "port": 1, "check": check}})
    count = len(statuses(martlet))
    martlet.start_agent(node)
    assert wait_for(lambda: list(statuses(martlet).values()) == ["passing"] * (count + 1))


def run(martlet: Martlet, name: str, flags: str = "--service web --node a") -> None:
    background(martlet, name, f"{RUN} --as {name} {flags} -- sh -c 'echo $$ >{name}.pid; exec sleep 1200'")
    assert wait_for(lambda: states(martlet, "web").get(name) == "ready")


def targets(martlet: Martlet) -> None:
    kvctl(martlet, "put /shop/v 1")
    start_agent(martlet, "a")
    start_agent(martlet, "b")
    assert "matches 2 instances" in kvctl(martlet, f"{RUN} --service web/main -- touch ran", 1)
    assert not Path("ran").exists()

    # The turn drains this node's instance, although another node has the plain ID.
    run(martlet, "web", "--service web/main --node b")
    Path("2.slow").touch()
    background(martlet, "wait", f"put /shop/v 2 {WAIT}")
    assert wait_for(lambda: statuses(martlet) == {"main": "passing", "main@b": "maintenance"})
    Path("2.slow").unlink()
    assert result_of(martlet, "wait")[0] == 0
    scale_to_zero(martlet, "web")
    kvctl(martlet, "service resume web main@b")

    # An instance that is not registered starts, but takes its turn only once it can be drained.
    run(martlet, "early", "--service web --node c")
    assert "matches no instance on the node c" in martlet.log("early")
    pid = Path("early.pid").read_text()
    background(martlet, "wait", f"put /shop/v 3 {WAIT}")
    assert wait_for(lambda: "STALLED: --service web matches no" in kvctl(martlet, "rollout status --app web"))
    assert Path("early.pid").read_text() == pid
    martlet.start_agent("c")
    define(martlet, "c/services/web.json", {"service": {"name": "web", "port": 1}})
    assert result_of(martlet, "wait")[0] == 0


def exits(martlet: Martlet) -> None:
    def expect(status: str, *reasons: str) -> None:
        assert wait_for(lambda: (statuses(martlet), drains(martlet)) == ({"main": status}, list(reasons)))

    kvctl(martlet, "put /shop/v 1")
    start_agent(martlet, "a")

    # After a shutdown or a crash, the instance stays out until its successor is ready.
    run(martlet, "first")
    scale_to_zero(martlet, "first")
    assert (statuses(martlet), drains(martlet)) == ({"main": "maintenance"}, [EXITED])
    run(martlet, "second")
    assert (statuses(martlet), drains(martlet)) == ({"main": "passing"}, [])
    martlet.processes["second"].send_signal(signal.SIGUSR1)
    result_of(martlet, "second")
    assert drains(martlet) == [EXITED]

    # The failed check takes over, so that any program can bring the instance back.
    Path("down").touch()
    expect("critical")
    Path("down").unlink()
    expect("passing")

    # The successor may be ready first.
    run(martlet, "old")
    run(martlet, "new")
    scale_to_zero(martlet, "old")
    expect("passing")

    # An operator's drain outlasts the exit, the failed check and the successor.
    kvctl(martlet, "service drain web main -m repair")
    scale_to_zero(martlet, "new")
    Path("down").touch()
    assert wait_for(lambda: "(critical)" in kvctl(martlet, "service show web"))
    Path("down").unlink()
    run(martlet, "last")
    assert drains(martlet) == ["repair"]


if __name__ == "__main__":
    run_scenario(targets, exits)
