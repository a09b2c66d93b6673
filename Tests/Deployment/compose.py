"""Runs the image's default command, and the services of compose.yaml as `docker-compose config` reads them.

    compose.py IMAGE
"""

import json
import sys
from pathlib import Path

from containers import REPOSITORY, Container, Image, Network, run
from harness.processes import scratch_directory, wait_for


def new_volume(name: str, target: str) -> dict[str, tuple[Path, bool]]:
    """As in Docker, a new volume is a copy of the image's directory, with its owner and mode."""
    run("cp", "-a", image.root / target[1:], name)
    return {target: (Path(name).resolve(), False)}


def single_member() -> None:
    address = network.add_host()
    container = Container(image, "single", address, {}, new_volume("single", "/var/lib/martlet"))
    container.start(image.command)
    assert wait_for(lambda: container.execute("kvctl", "--endpoints", address, "put", "k", "v").returncode == 0)
    assert run(*container.sandbox, "id", "-u") == "10001\n"
    assert "Read-only file system" in container.execute("touch", "/tmp/file").stderr
    assert "kvagent version" in run(*container.sandbox, "kvagent", "--version")
    assert container.stop(10) == 0


def three_members() -> None:
    services = json.loads(run("docker-compose", "-f", REPOSITORY / "compose.yaml", "config", "--format", "json"))
    addresses = {name: [network.add_host()] for name in services["services"]}
    network.resolve = lambda name: addresses.get(name, [])
    checks: dict[Container, list[str]] = {}
    for name, service in services["services"].items():
        [volume], variables = service["volumes"], service["environment"]
        assert service["read_only"] and service["healthcheck"]["test"][0] == "CMD"
        assert int(service["mem_limit"]) >= image.required_memory(variables)
        mounts = new_volume(volume["source"], volume["target"])
        container = Container(image, name, addresses[name][0], variables, mounts)
        container.start(image.command)
        checks[container] = service["healthcheck"]["test"][1:]

    def healthy() -> bool:
        return all(container.execute(*check).returncode == 0 for container, check in checks.items())

    assert len(checks) == 3 and wait_for(healthy)
    for container in checks:
        run(*container.sandbox, "kvctl", "put", container.name, "before")
        assert container.stop(20) == 0
        assert container.execute(*checks[container], "--command-timeout=200ms").returncode != 0
        container.start(image.command)
        assert wait_for(healthy)
    for container in checks:
        assert run(*container.sandbox, "kvctl", "get", "--prefix", "n", "--keys-only").split() == list(addresses)


image, network = Image(sys.argv[1]), Network()
with scratch_directory():
    single_member()
    three_members()
print("compose: the default command, three members and a rolling restart passed")
