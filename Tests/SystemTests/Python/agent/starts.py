"""The agent is right after any start.

Usage: starts.py SCENARIO PROGRAMS
"""

import json
import shutil
import signal
import socket
import subprocess
from pathlib import Path

from harness import HANG_SECONDS
from harness.martlet import Martlet, run_scenario
from harness.ports import HOST, free_ports
from harness.processes import wait_for


def define(martlet: Martlet, name: str, definition: dict) -> None:
    path = martlet.directory / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(definition))


def template(martlet: Martlet, name: str, **settings: str) -> Path:
    file = martlet.directory / name
    settings |= {"contents": f'{{{{key "app/{name}"}}}}', "destination": str(file)}
    define(martlet, f"a/templates/{name}.json", {"template": settings})
    return file


def stored(martlet: Martlet, prefix: str) -> list[dict]:
    return json.loads(martlet.kvctl("get", "--prefix", prefix, "-w", "json").stdout).get("kvs", [])


def second_agent(martlet: Martlet) -> None:
    martlet.kvctl("put", "app/out", "1")
    template(martlet, "out")
    api = martlet.start_agent("a")
    assert wait_for(lambda: any(each["inStep"] for each in api.get("/status").json["templates"]))
    for flag, code in ("--once", 0), ("--dry-run", 0), ("--leave", 1):
        result = subprocess.run(martlet.agent_command("a", flag), capture_output=True, text=True, timeout=HANG_SECONDS)
        assert result.returncode == code, result
    assert f"process {martlet.processes['a'].pid}" in result.stderr
    martlet.kill("a")
    martlet.start_agent("a")


def files(martlet: Martlet) -> None:
    home = martlet.directory
    command = f"cd {home}; test ! -e down && ! grep -q bad key && cp key running"
    cert, key = (template(martlet, name, check=f"cmp {home}/cert {home}/key", command=command)
                 for name in ("cert", "key"))
    api = martlet.start_agent("a")

    def states() -> list[str]:
        return [each["state"] for each in api.get("/status").json["templates"]]

    def renew(value: str) -> None:
        martlet.kvctl("put", "app/cert", value)
        assert wait_for(lambda: any("rejected" in state for state in states()))
        martlet.kvctl("put", "app/key", value)

    renew("good")
    assert wait_for(lambda: states() == ["up to date"] * 2)
    cert.write_text("a package's default")
    key.unlink()
    assert all("SIGHUP" in state for state in states())
    martlet.processes["a"].send_signal(signal.SIGHUP)
    assert wait_for(lambda: states() == ["up to date"] * 2) and cert.read_text() == key.read_text() == "good"

    # Both versions fail, so only the agent's state has the good one.
    (home / "down").touch()
    renew("bad")
    assert wait_for(lambda: martlet.log("a").count("reload command failed") >= 2 and key.read_text() == "bad")
    martlet.kill("a")
    for name in "down", "running":
        (home / name).unlink()
    martlet.start_agent("a")
    assert wait_for(lambda: (home / "running").read_text() == cert.read_text() == "good")


def checks(martlet: Martlet) -> None:
    """Only the certificate has a check, and the reload command always succeeds."""
    home = martlet.directory
    command = f"cd {home}; echo $(cat cert)-$(cat key) >>loaded"
    check = f"cd {home}; while [ -e slow ]; do touch checking; sleep 0.1; done; cmp cert key"
    cert = template(martlet, "cert", check=check, command=command)
    key = template(martlet, "key", command=command)
    for name in "cert", "key":
        martlet.kvctl("put", f"app/{name}", "good")
    api = martlet.start_agent("a")

    def await_states(text: str, count: int) -> None:
        assert wait_for(lambda: sum(text in each["state"] for each in api.get("/status").json["templates"]) == count)

    await_states("up to date", 2)
    (home / "loaded").write_text("")
    martlet.kvctl("put", "app/key", "wrong")
    await_states("rejected", 1)
    martlet.kvctl("put", "app/key", "good")
    await_states("up to date", 2)

    (home / "slow").touch()
    martlet.kvctl("put", "app/cert", "bad")
    assert wait_for(lambda: (home / "checking").exists() and cert.read_text() == "bad")
    martlet.kill("a")
    (home / "slow").unlink()
    martlet.start_agent("a")
    await_states("rejected", 1)
    assert wait_for(lambda: cert.read_text() == key.read_text() == "good")
    assert not (home / "loaded").read_text()


def staged_pair(martlet: Martlet) -> None:
    """The certificate's check compares its staged file with the installed key."""
    home = martlet.directory
    command = f"cd {home}; echo $(cat cert)-$(cat key) >>loaded"
    template(martlet, "cert", check=f"cmp {{{{.src}}}} {home}/key", command=command)
    template(martlet, "key", command=command)
    for name in "cert", "key":
        martlet.kvctl("put", f"app/{name}", "1")
    api = martlet.start_agent("a")

    def await_both(text: str) -> None:
        assert wait_for(lambda: sum(text in each["state"] for each in api.get("/status").json["templates"]) == 2)

    await_both("up to date")
    (home / "loaded").write_text("")
    martlet.kvctl("put", "app/cert", "bad")
    martlet.kvctl("put", "app/key", "2")
    await_both("rejected")
    martlet.kvctl("put", "app/cert", "2")
    await_both("up to date")
    assert set((home / "loaded").read_text().split()) == {"2-2"}


def interrupted_checks(martlet: Martlet) -> None:
    """One file has no reload command, and the other no previous version."""
    home = martlet.directory
    check = f"cd {home}; while [ -e slow ]; do sleep 0.1; done; false"
    old = template(martlet, "old", check=check)
    new = template(martlet, "new", check=check, command="true")
    old.write_text("good")
    (home / "slow").touch()
    for name in "old", "new":
        martlet.kvctl("put", f"app/{name}", "bad")

    def start_checks() -> None:
        martlet.start_agent("a")
        assert wait_for(lambda: old.read_text() == "bad" and new.exists())

    start_checks()
    martlet.stop("a")
    assert old.read_text() == "good" and not new.exists()
    start_checks()
    martlet.kill("a")
    (home / "slow").unlink()
    martlet.kill("store")
    martlet.start_agent("a", healthy=False)
    assert wait_for(lambda: old.read_text() == "good" and not new.exists())


def drains(martlet: Martlet) -> None:
    """The ID of web is the node's name, and other nodes could have that of db."""
    ids = {"web": "a", "db": "main"}
    check = {"name": "disk", "ttl": "1h", "status": "passing"}
    services = [{"name": name, "id": each, "port": 80} for name, each in ids.items()]
    define(martlet, "a/services/all.json", {"services": services, "check": check})
    flags = "--consul-api", "--ttl", "1h"
    api = martlet.start_agent("a", *flags)

    def counts(query: str = "") -> list[int]:
        return [len(api.get(f"health/service/{name}?consistent&{query}").json) for name in ids]

    def change(verb: str) -> list[str]:
        return [line for pair in ids.items() for line in martlet.kvctl("service", verb, *pair).stdout.splitlines()]

    def recreate(address: str) -> str:
        martlet.kill("a")
        lease = (martlet.directory / "a/state/lease").read_text().split()[0]
        shutil.rmtree(martlet.directory / "a/state")
        martlet.start_agent("a", *flags, address=address)
        assert wait_for(lambda: counts() == [2, 2])
        return lease

    assert wait_for(lambda: counts("passing") == [1, 1])
    change("drain")
    lease = recreate("127.0.0.2")
    assert counts("passing") == [0, 0] and not stored(martlet, "/services/web/")
    assert api.get("agent/health/service/name/db").status == 503
    martlet.kvctl("lease", "revoke", lease)
    for name in ids:
        assert wait_for(lambda name=name: "drained (passing)" in martlet.kvctl("service", "show", name).stdout)
    assert wait_for(lambda: counts() == [1, 1])
    change("resume")

    lease = recreate("127.0.0.3")
    assert wait_for(lambda: counts("passing") == [2, 2])
    assert change("drain") == [f"{name} drained" for name in ("web/a", "web/a@a", "db/main", "db/main@a")]
    assert counts("passing") == [0, 0] and wait_for(lambda: stored(martlet, "/services/.owner:"))
    martlet.kvctl("lease", "revoke", lease)
    assert change("resume") == ["web/a@a resumed", "db/main@a resumed"]
    assert wait_for(lambda: counts("passing") == [1, 1] and not stored(martlet, "/services/.o"))

    change("drain")
    recreate("127.0.0.4")
    assert counts("passing") == [0, 0]


def settings(martlet: Martlet) -> None:
    token = martlet.directory / "token"
    token.write_text("first")
    define(martlet, "a/services/web.json", {"service": {"name": "web", "port": 80}})
    martlet.start_agent("a", "--ttl", "1h")
    assert wait_for(lambda: stored(martlet, "/services/web/"))
    [before] = stored(martlet, "/services/web/")
    martlet.stop("a")
    api = martlet.start_agent("a", "--ttl", "10m", "--consul-api", "--consul-token-file", token)
    assert wait_for(lambda: f"{before['lease']:x}" not in martlet.kvctl("lease", "list").stdout)
    [after] = stored(martlet, "/services/web/")
    assert after["create_revision"] == before["create_revision"]
    assert "TTL(600s)" in martlet.kvctl("lease", "timetolive", f"{after['lease']:x}").stdout
    for text in "\ufeffsecond\r\n", "":
        token.write_text(text)
        assert [api.get(f"catalog/services?token={word}").status for word in ("first", "second", "")] == [403, 200, 403]


def busy_ports(martlet: Martlet) -> None:
    dns, proxy = free_ports(2)
    holders = [martlet.enter_context(socket.create_server((HOST, port))) for port in (dns, proxy)]
    manager = martlet.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
    manager.bind(str(martlet.directory / "notify"))
    manager.settimeout(HANG_SECONDS)
    define(martlet, "a/ports/web.json", {"service": "web", "listen": f"{HOST}:{proxy}"})
    martlet.kvctl("put", "app/out", "1")
    template(martlet, "out", command='test -z "$NOTIFY_SOCKET"')
    api = martlet.start_agent("a", "--dns", f"{HOST}:{dns}", launcher=("env", f"NOTIFY_SOCKET={manager.getsockname()}"))
    message = manager.recv(4096).decode()
    assert all(text in message for text in ("READY=1", str(dns), str(proxy))), message
    assert "--dns" in api.get("/status").json["faults"][0]
    for holder in holders:
        holder.close()
    while manager.recv(4096) != b"READY=1\nSTATUS=":
        pass
    for port in dns, proxy:
        socket.create_connection((HOST, port)).close()
    assert not api.get("/status").json["faults"]
    assert wait_for(lambda: any(each["inStep"] for each in api.get("/status").json["templates"]))


if __name__ == "__main__":
    run_scenario(second_agent, files, checks, staged_pair, interrupted_checks, drains, settings, busy_ports)
