"""Which instance `kvctl run --service` drains, and for how long.

Usage: services.py SCENARIO PROGRAMS
"""

import json
import re
import signal
from pathlib import Path

from agent.starts import define
from harness.api import Api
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


def start_agent(martlet: Martlet, node: str) -> Api:
    """Its check has a new result only when the test reports one."""
    check = {"id": "web", "ttl": "1h", "status": "passing"}
    define(martlet, f"{node}/services/web.json", {"service": {"name": "web", "id": "main", "port": 1, "check": check}})
    count = len(statuses(martlet))
    api = martlet.start_agent(node, "--consul-api")
    assert wait_for(lambda: list(statuses(martlet).values()) == ["passing"] * (count + 1))
    return api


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

    # An instance that is not registered starts, but takes its turn only once it can be drained. The others go on.
    run(martlet, "early", "--service web --node c")
    assert "matches no instance on the node c" in martlet.log("early")
    pid = Path("early.pid").read_text()
    run(martlet, "other")
    for value in 3, 4:
        revision = json.loads(kvctl(martlet, f"put /shop/v {value} -w json"))["header"]["revision"]
        assert wait_for(lambda r=revision: re.search(rf"other +{r} +ready", kvctl(martlet, "rollout status --app web")))
        assert wait_for(lambda: "STALLED: --service web matches no" in kvctl(martlet, "rollout status --app web"))
    assert Path("early.pid").read_text() == pid
    start_agent(martlet, "c")
    kvctl(martlet, f"rollout status --app web {WAIT}")


def exits(martlet: Martlet) -> None:
    def expect(status: str, *reasons: str) -> None:
        assert wait_for(lambda: (statuses(martlet), drains(martlet)) == ({"main": status}, list(reasons)))

    def report(result: str) -> None:
        agent.put(f"/v1/agent/check/{result}/web")

    kvctl(martlet, "put /shop/v 1")
    agent = start_agent(martlet, "a")

    # After a shutdown or a crash, the instance stays out until its successor is ready.
    run(martlet, "first")
    scale_to_zero(martlet, "first")
    assert (statuses(martlet), drains(martlet)) == ({"main": "maintenance"}, [EXITED])
    run(martlet, "second")
    assert (statuses(martlet), drains(martlet)) == ({"main": "passing"}, [])
    martlet.processes["second"].send_signal(signal.SIGUSR1)
    result_of(martlet, "second")
    assert drains(martlet) == [EXITED]

    # The check's next verdict takes over, so that any program can bring the instance back.
    report("fail")
    expect("critical")
    report("pass")
    run(martlet, "third")
    scale_to_zero(martlet, "third")
    assert drains(martlet) == [EXITED]
    # The agent counts only the results that follow its sight of the drain.
    assert wait_for(lambda: report("pass") or not drains(martlet))
    expect("passing")

    # The successor may be ready first.
    run(martlet, "old")
    run(martlet, "new")
    scale_to_zero(martlet, "old")
    expect("passing")

    # An operator's drain outlasts the exit, the check and the successor, whether it is written before or after.
    kvctl(martlet, "service drain web main -m repair")
    scale_to_zero(martlet, "new")
    assert drains(martlet) == ["repair"]
    kvctl(martlet, "service resume web main")
    run(martlet, "fourth")
    scale_to_zero(martlet, "fourth")
    kvctl(martlet, "service drain --node a -m reboot")
    report("fail")
    assert wait_for(lambda: "(critical)" in kvctl(martlet, "service show web"))
    report("pass")
    run(martlet, "last")
    assert drains(martlet) == ["reboot"]

    # Nothing could end the drain in an outage, so an agent ignores it then, also after its own restart.
    def offers(count: int) -> bool:
        reply = agent.get("/v1/health/service/web?passing")
        return reply.status == 200 and len(reply.json) == count

    kvctl(martlet, "service resume --node a")
    scale_to_zero(martlet, "last")
    assert wait_for(lambda: offers(0))
    martlet.stop("store")
    assert wait_for(lambda: offers(1))
    martlet.start_store()
    assert wait_for(lambda: offers(0))
    martlet.stop("a")
    martlet.stop("store")
    agent = martlet.start_agent("a", "--consul-api", healthy=False)
    assert wait_for(lambda: offers(1))


if __name__ == "__main__":
    run_scenario(targets, exits)
