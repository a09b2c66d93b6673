"""Which cluster gets a write or a password, and what a lost connection does to a lock. Arguments: SCENARIO PROGRAMS."""

import contextlib
import os
import socket
import ssl
import subprocess
import threading
from pathlib import Path

from harness import HANG_SECONDS
from harness.martlet import KVCTL_TIMEOUTS, Martlet, run_scenario
from harness.ports import HOST
from harness.processes import wait_for

PASSWORD = "made-up-password"


class Tap:
    """Forwards to a port, and records what clients send. After `cut`, it drops everything and closes nothing."""

    def __init__(self, martlet, port):
        self.listener = martlet.enter_context(socket.create_server((HOST, 0)))
        self.url = f"http://{HOST}:{self.listener.getsockname()[1]}"
        self.port, self.sent, self.is_cut = port, bytearray(), False
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            with contextlib.suppress(ConnectionError):
                client, server = self.listener.accept()[0], socket.create_connection((HOST, self.port))
                for ends in (client, server, self.sent), (server, client, bytearray()):
                    threading.Thread(target=self.copy, args=ends, daemon=True).start()

    def copy(self, source, sink, record):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                record += data
                if not self.is_cut:
                    sink.sendall(data)
            if not self.is_cut:
                sink.shutdown(socket.SHUT_WR)


def kvctl(martlet, line, code=0, **variables):
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(("MARTLET_", "ETCDCTL_"))}
    result = subprocess.run(
        [martlet.programs / "kvctl", *KVCTL_TIMEOUTS, *line.split()], capture_output=True, text=True,
        env={**inherited, "XDG_CONFIG_HOME": str(Path.cwd()), **variables}, timeout=HANG_SECONDS)
    assert code in (None, result.returncode), result
    return result.stdout + result.stderr


def save_profile(name, text):
    path = Path("martlet", f"{name}.conf")
    path.parent.mkdir(exist_ok=True)
    path.write_text(text)
    path.chmod(0o600)


def profiles(production):
    production.start_store()
    staging = production.enter_context(Martlet(production.programs, ["staging"], directory="."))
    staging.start_store()
    tap = Tap(staging, staging.members["staging"].port)
    kvctl(production, f"--endpoints {production.endpoint} user add root:{PASSWORD}")
    kvctl(production, f"--endpoints {production.endpoint} auth enable")
    save_profile("default", f"endpoints: {production.endpoint}\nuser: root\npassword: {PASSWORD}")
    save_profile("staging", f"endpoints: {tap.url}")

    kvctl(production, "--profile staging put flag 1", MARTLET_ENDPOINTS=production.endpoint,
          MARTLET_USER=f"root:{PASSWORD}")
    kvctl(production, f"--endpoints {tap.url} put option 1")
    kvctl(production, "put variable 1", ETCDCTL_ENDPOINTS=tap.url)
    for variables in {"MARTLET_PROFILE": "staging"}, {"ETCDCTL_ENDPOINTS": tap.url}:
        variables["MARTLET_ENDPOINTS"] = production.endpoint
        assert "different clusters" in kvctl(production, "put ambiguous 1", 2, **variables)
        kvctl(production, f"--endpoints {tap.url} get flag", **variables)
    kvctl(production, "get flag", MARTLET_PROFILE="staging", MARTLET_ENDPOINTS=tap.url.replace(HOST, "localhost"))
    assert kvctl(production, "--profile staging get --prefix --keys-only").split() == ["flag", "option", "variable"]
    assert kvctl(production, "get --prefix") == ""
    job = f"--profile staging lock job -- {production.programs}/kvctl get flag"
    assert kvctl(production, job).split() == ["flag", "1"]
    assert kvctl(production, job, MARTLET_ENDPOINTS=production.endpoint).split() == ["flag", "1"]

    os.environ["XDG_CONFIG_HOME"] = str(Path.cwd())
    staging.start_agent("agent", endpoint=tap.url)
    assert tap.sent and PASSWORD.encode() not in tap.sent
    unlisted = Tap(production, production.members["store"].port)
    assert "default.conf was not sent" in kvctl(production, f"--endpoints {unlisted.url} get a", 1)
    kvctl(production, f"--endpoints {unlisted.url} put a 1 --user root:{PASSWORD}")


def advertised_plaintext(martlet):
    """As during a migration, the member has a certificate and http:// URLs, and so accepts both protocols."""
    member = martlet.members["store"]
    tap = Tap(martlet, member.port)
    kvctl(martlet, "tls ca")
    kvctl(martlet, f"tls member store {HOST}")
    kvctl(martlet, f"tls client root --password {PASSWORD} --endpoints https://{HOST}:{member.port}")
    martlet.start_member("store", "--cert-file=tls/members/store/member.pem", "--key-file=tls/members/store/member.key",
                         f"--advertise-client-urls={tap.url}")
    martlet.await_health(ssl.create_default_context(cafile="tls/ca.pem"))
    profile = "--profile tls/clients/root/default.conf"
    kvctl(martlet, f"{profile} user add root:{PASSWORD}")
    kvctl(martlet, f"{profile} auth enable")
    commands = "doctor", "top --once", "endpoint health --cluster", "endpoint status --cluster", "member list --zones"
    for command in commands:
        tap.sent.clear()
        kvctl(martlet, f"{profile} {command}", None if command == "doctor" else 0)
        assert tap.sent.startswith(b"\x16\x03") and PASSWORD.encode() not in tap.sent, command

    # A server without a certificate gets no plaintext either.
    plain = martlet.enter_context(Martlet(martlet.programs, ["plain"], directory="."))
    plain.start_store()
    tap.port = plain.members["plain"].port
    assert "sends no plaintext" in kvctl(martlet, f"{profile} endpoint health --cluster", 1)
    assert b"PRI * HTTP/2" not in tap.sent and PASSWORD.encode() not in tap.sent


def cut_off_holder(martlet):
    """The first command ignores TERM, and holds a file lock until KILL ends it."""
    martlet.start_store()
    tap = Tap(martlet, martlet.members["store"].port)
    martlet.start("first", [
        martlet.programs / "kvctl", "--endpoints", tap.url, *KVCTL_TIMEOUTS, "lock", "job", "--ttl=4s", "--grace=3s",
        "--", "sh", "-c", "trap '' TERM; exec 9>busy; flock 9; touch began; exec sleep 1200"])
    assert wait_for(Path("began").exists)
    assert "7s" in martlet.kvctl("lease", "timetolive", martlet.kvctl("lease", "list").stdout.split()[-1]).stdout
    tap.is_cut = True
    martlet.kvctl("lock", "job", "--", "flock", "--nonblock", "busy", "true")
    assert martlet.processes["first"].wait(HANG_SECONDS) == 1


if __name__ == "__main__":
    run_scenario(profiles, advertised_plaintext, cut_off_holder, starts_store=False)
