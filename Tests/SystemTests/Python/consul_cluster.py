"""Three members, and agents whose links to them can be cut."""

import asyncio
import json
import pathlib
import sys
import threading

from consul_setup import HOST, Martlet
from processes import wait_for

sys.path.append(str(pathlib.Path(__file__).resolve().parents[3] / "Scripts"))
from drill.network import Network  # noqa: E402


class Cluster(Martlet):
    """Needs six ports for the members, one for each agent, and three for the links."""

    def __init__(self, programs, directory, ports):
        ports = list(ports)
        self.members = {f"m{number}": (ports.pop(), ports.pop()) for number in range(3)}
        super().__init__(programs, directory, [*ports, 0, 0])
        self.endpoint = ",".join(f"http://{HOST}:{client}" for client, _ in self.members.values())
        self.loop, self.network = asyncio.new_event_loop(), Network(lambda *_: "agent", lambda *_: 0)
        threading.Thread(target=self.loop.run_forever, daemon=True).start()

    def start_member(self, name):
        peers = ",".join(f"{member}=http://{HOST}:{peer}" for member, (_, peer) in self.members.items())
        client, peer = (f"http://{HOST}:{port}" for port in self.members[name])
        self.start(name, [self.programs / "kvserver", "--name", name, "--data-dir", self.directory / name,
                          "--listen-client-urls", client, "--advertise-client-urls", client, "--listen-peer-urls",
                          peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", peers])

    def start_store(self):
        for name in self.members:
            self.start_member(name)
        self.await_health()

    def await_health(self):
        assert wait_for(lambda: self.kvctl("endpoint", "health", check=False).returncode == 0, 60)

    def leader(self):
        statuses = json.loads(self.kvctl("endpoint", "status", "-w", "json").stdout)
        return next((name for name, (port, _) in self.members.items() for status in statuses
                     if status["Endpoint"].endswith(f":{port}")
                     and status["Status"].get("leader") == status["Status"]["header"]["member_id"]), None)

    def kill(self, name):
        self.processes[name].kill()
        self.processes[name].wait()

    def kill_leader(self):
        """Returns the member's name."""
        name = wait_for(self.leader)
        self.kill(name)
        return name

    def start_relayed_agent(self, node, *flags):
        """Starts an agent that `cut` affects."""
        ports = [self.ports.pop() for _ in self.members]
        for port, (name, (client, _)) in zip(ports, self.members.items(), strict=True):
            asyncio.run_coroutine_threadsafe(self.network.listen(name, port, client), self.loop).result()
        direct, self.endpoint = self.endpoint, ",".join(f"http://{HOST}:{port}" for port in ports)
        try:
            return self.start_agent(node, *flags)
        finally:
            self.endpoint = direct

    def cut(self):
        """The links go silent, and no connection closes."""
        self.loop.call_soon_threadsafe(self.network.partition, ["agent"], list(self.members))

    def heal(self):
        self.loop.call_soon_threadsafe(self.network.heal)
