"""Three members, and agents whose links to them can be cut."""

import asyncio
import json
import threading

from drill.network import Network
from harness.martlet import Martlet
from harness.ports import HOST, free_ports
from harness.processes import wait_for


class Cluster(Martlet):
    def __init__(self, programs):
        super().__init__(programs, ["m0", "m1", "m2"])
        self.loop, self.network = asyncio.new_event_loop(), Network(lambda *_: "agent", lambda *_: 0)
        threading.Thread(target=self.loop.run_forever, daemon=True).start()

    def leader(self):
        statuses = json.loads(self.kvctl("endpoint", "status", "-w", "json").stdout)
        return next((name for name, member in self.members.items() for status in statuses
                     if status["Endpoint"].endswith(f":{member.port}")
                     and status["Status"].get("leader") == status["Status"]["header"]["member_id"]), None)

    def kill_leader(self):
        """Returns the member's name."""
        name = wait_for(self.leader)
        self.kill(name)
        return name

    def start_relayed_agent(self, node, *flags):
        """Starts an agent that `cut` affects."""
        ports = free_ports(len(self.members))
        for port, (name, member) in zip(ports, self.members.items(), strict=True):
            asyncio.run_coroutine_threadsafe(self.network.listen(name, port, member.port), self.loop).result()
        return self.start_agent(node, *flags, endpoint=",".join(f"http://{HOST}:{port}" for port in ports))

    def cut(self):
        """The links go silent, and no connection closes."""
        self.loop.call_soon_threadsafe(self.network.partition, ["agent"], list(self.members))

    def heal(self):
        self.loop.call_soon_threadsafe(self.network.heal)
