"""Takes an agent's state directory from a release to this checkout, back, and up again.

    agent_upgrade.py RELEASED_KVAGENT PROGRAMS ENDPOINTS

Scripts/upgrade-test.sh sets no PYTHONPATH, so this file is beside the harness.
"""

import contextlib
import json
import os
import subprocess
import sys
from pathlib import Path

from harness.martlet import Martlet
from harness.ports import HOST, free_ports
from harness.processes import wait_for

NODE = "upgraded"
released, current = os.path.abspath(sys.argv[1]), "kvagent"
has_consul_api = "--consul-api" in subprocess.check_output([released, "run", "--help"], text=True)
[closed_port] = free_ports(1)


def kvctl(*arguments):
    return martlet.kvctl(*arguments).stdout


def call(path, body=None):
    response = martlet.api(NODE).call("GET" if body is None else "PUT", path, body)
    if response.status != 200:
        raise OSError(f"{path}: {response}")
    return response.body.decode()


def expect(condition, what):
    assert wait_for(condition), f"{what}\n{kvctl('get', '--prefix', '/services/')}"


@contextlib.contextmanager
def agent(program, store=None):
    flags = ["--ttl", "60s"] + ["--consul-api"] * has_consul_api
    martlet.start_agent(NODE, *flags, healthy=False, program=program, endpoint=store)
    expect(lambda: call("/status"), f"{program} does not start")
    yield
    martlet.stop(NODE)


def register(name):
    call("/v1/agent/service/register", {"ID": name, "Name": "shop", "Port": 80, "Check": {"TTL": "1h"}})
    call(f"/v1/agent/check/pass/service:{name}", {})


def web_registration():
    """Changes if the instance is ever missing from the store, or gets another lease."""
    pairs = json.loads(kvctl("get", "--prefix", "/services/web/", "-w", "json")).get("kvs", [])
    return [(pair["key"], pair["create_revision"], pair["lease"]) for pair in pairs]


def expect_rendering(colour):
    kvctl("put", "agent-upgrade/colour", colour)
    expect(lambda: Path("out").read_text() == f"{colour} 8080", "the template is not rendered")


def expect_shop():
    def served():
        entries = json.loads(call("/v1/health/service/shop"))
        drained = [
            entry["Service"]["ID"] for entry in entries
            if any("maintenance" in check["CheckID"] for check in entry["Checks"])
        ]
        return len(entries) == 2 and drained == ["shop-2"]

    if has_consul_api:
        expect(lambda: set(json.loads(call("/v1/agent/services"))) >= {"shop-1", "shop-2"}, "a registration is lost")
        for name in "shop-1", "shop-2":
            call(f"/v1/agent/check/pass/service:{name}", {})
        expect(served, "an instance or the drain is lost")


def exercise():
    files = {
        "services/web.yaml": "service: {name: web, port: 8080}",
        "templates/web.ctmpl": '{{key "agent-upgrade/colour"}}{{range service "web"}} {{.Port}}{{end}}',
        "templates/web.yaml": json.dumps({"template": {"source": "web.ctmpl", "destination": os.path.abspath("out")}}),
    }
    for name, text in files.items():
        Path(NODE, name).parent.mkdir(parents=True, exist_ok=True)
        Path(NODE, name).write_text(text)

    with agent(released):
        expect_rendering("first")
        registration = web_registration()
        assert len(registration) == 1
        if has_consul_api:
            register("shop-1")
    with agent(current):
        expect_rendering("upgraded")
        if has_consul_api:
            register("shop-2")
            expect(lambda: "shop-2" in kvctl("service", "show", "shop"), "shop-2 is not registered")
            kvctl("service", "drain", "shop", "shop-2")
        expect_shop()
    for stage, program in ("rolled-back", released), ("upgraded-again", current):
        with agent(program, store=f"{HOST}:{closed_port}"):
            expect(lambda: "8080" in call("/services/web"), f"{stage}: the cached instances are lost")
        with agent(program):
            expect_rendering(stage)
            expect_shop()
    assert web_registration() == registration, "the instance was interrupted"


with Martlet(sys.argv[2], members=()) as martlet:
    martlet.endpoint = sys.argv[3]
    exercise()
print("the agent kept its lease and cached instances" + ", registrations and drain" * has_consul_api)
