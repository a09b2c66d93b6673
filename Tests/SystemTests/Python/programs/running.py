"""What an operator does to clients that are never restarted.

Usage: running.py SCENARIO PROGRAMS
"""

import json
import os
import shutil
from pathlib import Path

from harness import pki
from harness.martlet import KVCTL_TIMEOUTS, Martlet, run_scenario
from harness.processes import wait_for


def root(martlet: Martlet, *commands: str) -> str:
    return "".join(martlet.kvctl("--user", "root:r", *command.split()).stdout for command in commands)


def pairs(martlet: Martlet, prefix: str) -> list[dict]:
    return json.loads(root(martlet, f"get --prefix {prefix} -w json")).get("kvs", [])


def add_users(martlet: Martlet, *names: str, access: str = "readwrite") -> None:
    root(martlet, "user add root:r", "role add app", f"role grant-permission app {access} /app/ --prefix")
    for name in names:
        root(martlet, f"user add {name}:first", f"user grant-role {name} app")


def start(martlet: Martlet, name: str, arguments: str) -> None:
    martlet.start(name, [martlet.programs / "kvctl", "--profile", "./profile", *KVCTL_TIMEOUTS, *arguments.split()])


def write_profile(**settings: str) -> None:
    pki.install("profile", "".join(f"{name}: {value}\n" for name, value in settings.items()).encode())


def rotation(martlet: Martlet) -> None:
    """No way of changing credentials costs a lock, a place in its queue, a registration or a watch."""
    ca = pki.ca()
    member, machine, one, two = (pki.leaf(ca, name=name) for name in ("member", "machine", "one", "two"))
    martlet.start_store("--cert-file", member.path, "--key-file", member.key, "--trusted-ca-file", ca.path,
                        "--client-cert-auth")
    add_users(martlet, "a", "b", "one", "two")

    def use(certificate: pki.Certificate, **login: str) -> None:
        write_profile(endpoints=martlet.endpoint.removeprefix("http://"), cacert=ca.path, cert=certificate.path,
                      key=certificate.key, **login)

    use(machine, user="a", password="first")
    start(martlet, "holder", "lock /app/held/lock --ttl 30")
    assert wait_for(lambda: pairs(martlet, "/app/held/"))
    start(martlet, "waiter", "lock /app/held/lock --ttl 30")
    start(martlet, "service", "lease run --ttl 30 --put /app/service=1 -- sleep 600")
    start(martlet, "viewer", "watch /app/value --rev 1")
    assert wait_for(lambda: len(pairs(martlet, "/app/")) == 3)
    lease = pairs(martlet, "/app/service")[0]["lease"]
    queue = [pair["create_revision"] for pair in pairs(martlet, "/app/held/")]

    def check(command: str) -> None:
        mark = command.replace(" ", "-")
        root(martlet, command, f"put /app/value {mark}", "del /app/service")
        assert wait_for(lambda: mark in martlet.log("viewer")), command
        assert wait_for(lambda: pairs(martlet, "/app/service"))[0]["lease"] == lease, command
        assert [pair["create_revision"] for pair in pairs(martlet, "/app/held/")] == queue, command

    check("auth status")
    check("auth enable")
    use(machine, user="b", password="first")
    check("user delete a")
    # Every token ends, while the profile is unusable, and then while its password is not valid yet.
    for number, change in enumerate([write_profile, lambda: use(machine, user="b", password="second")]):
        change()
        root(martlet, "auth disable", "auth enable")
        check(f"put round {number}")
    use(one)
    check("user revoke-role b app")
    use(two)
    check("user delete one")
    martlet.stop("holder")
    assert wait_for(lambda: "/app/held/lock/" in martlet.log("waiter") or martlet.processes["waiter"].poll())
    assert [pair["create_revision"] for pair in pairs(martlet, "/app/held/")] == [max(queue)]
    martlet.stop("waiter")


def refusals(martlet: Martlet) -> None:
    """Credentials that would reach the wrong party are ignored, with a message that does not quote them."""
    martlet.start_store()
    add_users(martlet, "a")
    root(martlet, "role grant-permission app readwrite martlet/ --prefix", "role grant-permission app readwrite secret")
    write_profile(endpoints=martlet.endpoint)
    api = martlet.start_agent("a", "--consul-api", "--profile", "./profile")
    start(martlet, "service", "lease run --ttl 5 --put /app/service=1 -- sleep 600")
    assert wait_for(lambda: pairs(martlet, "/app/"))
    write_profile(endpoints="127.0.0.1:1", user="a", password="first")
    root(martlet, "put secret 1", "auth enable")
    assert wait_for(lambda: "other endpoints" in martlet.log("service") and not pairs(martlet, "/app/"))
    assert api.get("kv/secret").status != 200
    Path("profile").chmod(0o644)
    assert wait_for(lambda: "chmod 600" in martlet.log("service"))
    pki.install("profile", b"password sesame")
    assert wait_for(lambda: "profile is invalid" in martlet.log("service")) and "sesame" not in martlet.log("service")
    write_profile(endpoints=martlet.endpoint, user="a", password="first")
    assert wait_for(lambda: pairs(martlet, "/app/"))
    assert wait_for(lambda: api.get("kv/secret").status != 200 and "--consul-token-file" in martlet.log("a"))
    assert api.get("kv/secret").status != 200


def node_record(martlet: Martlet) -> None:
    """A node's record that its agent cannot update does not hide the node's maintenance."""
    martlet.start_store()
    api = martlet.start_agent("a", "--consul-api")
    api.register(Name="web", Port=80)
    key = "/services/.node:a"
    value = wait_for(lambda: root(martlet, f"get --prefix {key} --print-value-only").strip())

    def check() -> None:
        for enable, count in ("false", 1), ("true", 0), ("false", 1):
            api.put(f"agent/maintenance?enable={enable}")
            assert wait_for(lambda n=count: len(api.get("health/service/web?passing").json) == n), enable

    martlet.kvctl("put", key, value, "--ttl", "1h")
    check()
    martlet.kvctl("put", key, value)
    assert wait_for(lambda: "lease" in pairs(martlet, key)[0])
    martlet.kvctl("rules", "set", key, "pattern", "^[^_]*$")
    check()


def denial(martlet: Martlet) -> None:
    """Clients admit a denial and register again after it, also with write permission only."""
    martlet.start_store()
    add_users(martlet, "a", access="write")
    root(martlet, "auth enable")
    write_profile(endpoints=martlet.endpoint, user="a", password="first")
    start(martlet, "service", "lease run --ttl 5 --put /app/service=1 -- sleep 600")
    root(martlet, "role grant-permission app readwrite /services/ --prefix")
    Path("a/services").mkdir(parents=True)
    Path("a/services/web.yaml").write_text("service: {name: web, port: 80}")
    api = martlet.start_agent("a", "--profile", "./profile", "--ttl", "1h")

    def says_registered() -> bool:
        return any(service["registered"] for service in api.get("/status").json["services"])

    assert wait_for(lambda: pairs(martlet, "/app/") and says_registered())
    root(martlet, "user revoke-role a app", "del --prefix /services/")
    assert wait_for(lambda: not says_registered())
    assert wait_for(lambda: not pairs(martlet, "/app/") and "not registered" in martlet.log("service"))
    root(martlet, "user grant-role a app")
    assert wait_for(lambda: pairs(martlet, "/app/") and pairs(martlet, "/services/") and says_registered())


def restore(martlet: Martlet) -> None:
    """The backup has the agent's lease, and instances that have changed since."""
    martlet.start_store()
    api = martlet.start_agent("a", "--consul-api", "--ttl", "1h")

    def has(*names: str) -> bool:
        stored = root(martlet, "get --prefix /services/ --keys-only").split()
        return stored == sorted(f"/services/{name}" for name in (".node:a", *names))

    for name in "gone", "failed":
        api.register(Name=name, Check={"TTL": "1h", "Status": "passing"})
    assert wait_for(lambda: has("gone/a", "failed/a"))
    martlet.kvctl("snapshot", "save", "backup")
    api.put("agent/service/deregister/gone")
    api.put("agent/check/fail/service:failed")
    api.register(Name="new")
    assert wait_for(lambda: has("new/a", ".critical/failed/a"))
    martlet.kill("store")
    martlet.restore("backup")
    martlet.start_store()
    assert wait_for(lambda: has("new/a", ".critical/failed/a"))


def clones(martlet: Martlet) -> None:
    """A copy of a state directory gets its own lease and instance, also with a lease file of 0.5.0 or the same name."""
    martlet.start_store()
    flags = "--consul-api", "--ttl", "1h"
    martlet.start_agent("a", *flags).register(Name="web", ID="shared", Port=80)
    before = wait_for(lambda: pairs(martlet, "/services/web/"))
    released = Path("a/state/lease").read_text().split()[0] + "\n"
    martlet.stop("a")
    for name in "bcd":
        shutil.copytree("a", name)
    for name in "ac":
        Path(f"{name}/state/lease").write_text(released)
    api = martlet.start_agent("a", *flags)
    assert wait_for(lambda: any(service["registered"] for service in api.get("/status").json["services"]))
    for count, (name, node) in enumerate(["bb", "cc", "da"], 2):
        assert before[0] in pairs(martlet, "/services/web/")
        martlet.start_agent(name, *flags, "--node", node, address=f"127.0.0.{count}")
        assert wait_for(lambda n=count: len({pair["lease"] for pair in pairs(martlet, "/services/web/")}) == n), name
    fields = "key", "value", "lease"
    assert wait_for(lambda: all(pairs(martlet, "/services/web/")[0][field] == before[0][field] for field in fields))


def no_route(martlet: Martlet) -> None:
    """An agent guesses no address for a cluster that it has no route to."""
    command = martlet.agent_command("a", endpoint="http://192.0.2.1:2379", address=None)
    martlet.start("a", ["unshare", "-rn", *command])
    assert wait_for(lambda: "waiting for an address" in martlet.log("a"))
    martlet.stop("a")
    assert "agent started" not in martlet.log("a")


if __name__ == "__main__":
    os.umask(0o077)
    run_scenario(rotation, refusals, denial, restore, node_record, clones, no_route, starts_store=False)
