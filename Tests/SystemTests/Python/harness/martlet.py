"""Starts members and agents, which end with the test."""

import contextlib
import http.client
import shutil
import subprocess
import sys
from pathlib import Path

from harness import HANG_SECONDS
from harness.api import Api
from harness.ports import HOST, free_ports, is_listening
from harness.processes import running, scratch_directory, wait_for

# Four times the defaults, for slow machines.
KVCTL_TIMEOUTS = "--dial-timeout=8s", "--command-timeout=20s"


def authority(host, port):
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def is_healthy(host, port, tls=None):
    options = {"context": tls} if tls else {}
    kind = http.client.HTTPSConnection if tls else http.client.HTTPConnection
    with contextlib.closing(kind(host, port, timeout=HANG_SECONDS, **options)) as connection:
        connection.request("GET", "/health")
        return connection.getresponse().status == 200


class Member:
    def __init__(self, scheme, host):
        self.host, (self.port, self.peer_port) = host, free_ports(2)
        self.url, self.peer_url = (f"{scheme}://{authority(host, port)}" for port in (self.port, self.peer_port))


class Martlet(contextlib.ExitStack):
    """Members, agents and other processes, each with a name. NAME.log has its output, and NAME its files.

    `programs` is the directory with kvserver, kvctl and kvagent. Without `directory`, the files go into a
    `scratch_directory`. A flag that a test gives overrides the harness's, because the last one counts.
    """

    def __init__(self, programs, members=("store",), scheme="http", host=HOST, directory=None):
        super().__init__()
        self.programs = Path(programs).resolve()
        self.members = {name: Member(scheme, host) for name in members}
        self.endpoint = ",".join(member.url for member in self.members.values())
        self.directory = Path(directory or self.enter_context(scratch_directory())).resolve()
        self.processes, self.apis = {}, {}

    def start(self, name, command):
        self.processes[name] = self.enter_context(running(command, self.directory / f"{name}.log"))
        return self.processes[name]

    def stop(self, name):
        self.processes[name].terminate()
        assert self.processes[name].wait(HANG_SECONDS) == 0, name

    def kill(self, name):
        self.processes[name].kill()
        self.processes[name].wait()

    def log(self, name):
        return (self.directory / f"{name}.log").read_text()

    def kvctl(self, *arguments, check=True):
        command = [self.programs / "kvctl", "--endpoints", self.endpoint, *KVCTL_TIMEOUTS, *arguments]
        result = subprocess.run(command, capture_output=True, text=True, timeout=HANG_SECONDS)
        assert result.returncode == 0 or not check, result
        return result

    def identity(self, name):
        """The flags that a member and the restore of its data must agree on."""
        peers = ",".join(f"{other}={member.peer_url}" for other, member in self.members.items())
        return ["--name", name, "--data-dir", self.directory / name, "--initial-cluster", peers,
                "--initial-advertise-peer-urls", self.members[name].peer_url]

    def start_member(self, name, *flags, program="kvserver"):
        """`program` may be the path of etcd, which takes the same flags."""
        member = self.members[name]
        if len(self.members) == 1 and Path(program).name == "kvserver":
            # A new single member would first listen for peers for a second.
            flags = "--initial-cluster-wait=false", *flags
        return self.start(name, [
            self.programs / program, *self.identity(name), "--bcrypt-cost", "4", "--listen-peer-urls", member.peer_url,
            "--listen-client-urls", member.url, "--advertise-client-urls", member.url, *flags])

    def await_health(self, tls=None):
        for name, member in self.members.items():
            process = self.processes[name]
            settled = wait_for(lambda p=process, m=member: p.poll() is not None or is_healthy(m.host, m.port, tls))
            assert settled and process.poll() is None, f"{name} is not healthy"

    def start_store(self, *flags, program="kvserver"):
        for name in self.members:
            self.start_member(name, *flags, program=program)
        self.await_health()

    def restore(self, backup, *flags):
        """Replaces the data of the members, which must be stopped."""
        for name in self.members:
            shutil.rmtree(self.directory / name)
            self.kvctl("snapshot", "restore", backup, *self.identity(name), *flags)

    def api(self, node):
        """An agent keeps its port when it restarts."""
        if node not in self.apis:
            self.apis[node] = Api(*free_ports(1))
        return self.apis[node]

    def agent_command(self, node, *flags, program="kvagent", endpoint=None, address=HOST):
        home = self.directory / node
        return [self.programs / program, "--endpoints", endpoint or self.endpoint, "--node", node,
                *(["--address", address] if address else []), "--config", home, "--state", home / "state",
                "--http", f"{HOST}:{self.api(node).port}", "--dns", "none", *flags]

    def start_agent(self, node, *flags, healthy=True, launcher=(), dns=None, **options):
        """Waits until the agent knows the services or, without `healthy`, until it responds.

        `dns` is a port for DNS, which the agent can open later than that for HTTP.
        """
        if dns:
            flags = (*flags, "--dns", f"{HOST}:{dns}")
        self.start(node, [*launcher, *self.agent_command(node, *flags, **options)])
        api = self.api(node)
        assert wait_for(lambda: api.get("/services").status == 200 or not healthy), f"{node} does not start"
        assert not dns or wait_for(lambda: is_listening(dns)), f"{node} does not open its DNS port"
        return api


def run_scenario(*scenarios, kind=Martlet, starts_store=True):
    """The main function of a script whose arguments are SCENARIO PROGRAMS."""
    name, programs = sys.argv[1:]
    scenario = {function.__name__: function for function in scenarios}[name]
    with kind(programs) as martlet:
        if starts_store:
            martlet.start_store()
        scenario(martlet)
