"""The system under test: a store, and one client on each of several machines."""

import asyncio
import contextlib
import itertools
import secrets
import signal
import time
from collections import defaultdict
from collections.abc import AsyncIterator
from pathlib import Path

from .. import Skipped
from ..cluster import Server
from ..gateway import encode
from ..syncs import SyncGate
from ..system import reserve_port
from .access import KVCTL_ROLES, User, agent_role
from .agent import Agent
from .certificates import MACHINE
from .front import Front
from .greeters import GREETERS, Greeters
from .processes import Journal, Process, replace_file
from .record import (
    BANNER, CONTENDERS, DATABASE, FAULTS, FILES, LISTEN, LOCK, LOCK_LEASE, RELEASE, WORKER_ADDRESS, Instance, Node,
    Record, Service, Wait)
from .store import Store

AGENTS, INSTANCES = ("agent-a", "agent-b"), ("shop-1", "shop-2", "shop-3")
MACHINES = (*AGENTS, *INSTANCES, "files", "worker", *CONTENDERS)
ROLES = (*AGENTS, *KVCTL_ROLES, "greeter")
RESTART_SECONDS = 2


class Production:
    def __init__(self, server: Server, directory: Path) -> None:
        self.directory = directory
        self.record = Record()
        self.store = Store(server, directory)
        self.processes: dict[str, Process] = {}
        self.front = Front(self.store, lambda: {name: each.child.pid for name, each in self.processes.items()})
        self.agents: dict[str, Agent] = {}
        self.greeters = Greeters(self.store, self.record, self.front.url)
        self.journal = Journal(directory / "programs.log")
        self.starting: set[str] = set()
        """Clients that were started in this round. A start may fail during a fault, so it is repeated."""
        self.lost_locks: list[str] = []
        self.sync_gate: SyncGate | None = None
        """For the first member's disk."""
        self.backed_up_values: dict[str, str] = {}
        self.backed_up_drains: set[tuple[str, int]] = set()
        self.former_leases: set[Wait] = set()
        """A restore can bring back the leases of clients that have ended."""
        self.locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        """For actions that exclude each other. Take "fault" first, and a machine, a role or "members" before "data"."""
        self.actions: list[str] = []
        self.numbers = itertools.count(8001)
        """For ports, names and values that were never used."""
        self._resources = self.store.cluster.resources
        self._health_port = reserve_port(self._resources)

    def note(self, action: str) -> None:
        self.actions.append(f"{time.strftime('%H:%M:%S', time.gmtime())} {action}")
        with (self.directory / "events.log").open("a") as log:
            print(self.actions[-1], file=log)

    @contextlib.asynccontextmanager
    async def running(self, has_authentication: bool, has_sync_gate: bool) -> AsyncIterator[None]:
        with self._resources:
            await self.store.certificates.add_authority()
            await self.store.certificates.renew()
            await self.store.certificates.retire()
            self.store.load_certificates()
            if has_sync_gate:
                with contextlib.suppress(Skipped):
                    self.sync_gate = SyncGate(self._resources)
                    self.store.cluster.members[0].before_exec = self.sync_gate.attach
            async with self.store.cluster.running():
                self.store.access.is_enabled = has_authentication
                await self.front.open()
                checks = await asyncio.start_server(self._check, "127.0.0.1", self._health_port)
                self._resources.callback(checks.close)
                self._resources.callback(asyncio.create_task(self._supervise()).cancel)
                await self._populate()
                yield

    async def _populate(self) -> None:
        for key in (RELEASE, BANNER, LISTEN, f"{FILES}main"):
            await self.write(key, "first")
        await self.write(f"/services/{DATABASE}/0", "127.0.0.1:5432")
        for role in KVCTL_ROLES:
            await self.add_user(role)
        for number, machine in enumerate(AGENTS, 2):
            await self.add_agent(machine, Node(machine, f"127.0.0.{number}", {next(self.numbers): Service(True)}))
        self.record.instances = {name: Instance(name, f"127.0.0.1:{next(self.numbers)}") for name in INSTANCES}
        await self.add_user("greeter")
        await self.greeters.serve_guests()
        for key, value in self.greeters.changes(next(self.numbers)).items():
            await self.write(key, value)
        for machine in (*MACHINES, *self.greeters.machines):
            self.start(machine)
        for agent in self.agents.values():
            port = next(self.numbers)
            agent.node.services[port] = Service(False)
            await agent.register(port)

    async def write(self, key: str, value: str | None) -> None:
        async with self.locks["data"]:
            if value is None:
                await self.store.call("kv/deleterange", {"key": encode(key)})
                self.record.values.pop(key, None)
            else:
                await self.store.call("kv/put", {"key": encode(key), "value": encode(value)})
                self.record.values[key] = value

    async def apply_access(self) -> None:
        async with self.locks["data"]:
            await self.store.apply_access()

    async def add_user(self, role: str) -> None:
        self.store.access.users[f"{role}-{next(self.numbers)}"] = User(secrets.token_hex(8), role)
        await self.apply_access()
        self.write_profile(role)

    def write_profile(self, role: str) -> None:
        if role == "greeter":
            return self.greeters.write_login()
        user, (certificate, key) = self.store.access.user_of(role), self.store.certificates.pair(MACHINE)
        replace_file(self.directory / f"profiles/{role}.conf", "".join(f'{name}: "{value}"\n' for name, value in {
            "endpoints": ",".join(self.front.profile_urls),
            "cacert": self.store.certificates.trusted, "cert": certificate, "key": key,
            "user": user, "password": self.store.access.users[user].password}.items()))

    def list_endpoints(self, *urls: str) -> None:
        self.front.profile_urls = list(urls)
        for profile in list(self.directory.glob("profiles/*.conf")):
            self.write_profile(profile.stem)

    async def add_agent(self, machine: str, node: Node) -> None:
        self.store.access.roles[machine] = agent_role(node.name)
        await self.add_user(machine)
        self.record.nodes[machine] = node
        self.agents[machine] = Agent(
            self._resources, self.directory / machine, self.record, node, self._health_url(machine))

    def _health_url(self, machine: str) -> str:
        return f"http://127.0.0.1:{self._health_port}/{machine}"

    async def _check(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Responds to health checks on behalf of the services and programs."""
        with contextlib.suppress(OSError, EOFError, asyncio.CancelledError), contextlib.closing(writer):
            machine, _, port = (await reader.readuntil(b"\r\n\r\n")).split()[1][1:].decode().partition("/")
            if node := self.record.nodes.get(machine):
                is_healthy = int(port) in node.services and node.services[int(port)].is_healthy
            else:
                is_healthy = any(not start.value.startswith(FAULTS) for start in self.journal.running(machine))
            status = "200 OK" if is_healthy else "503 Service Unavailable"
            writer.write(f"HTTP/1.1 {status}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n".encode())

    def _kvctl_arguments(self, machine: str) -> list[str | Path]:
        if instance := self.record.instances.get(machine):
            return [
                "run", "/shop/", "--app=shop", "--max-unavailable=1", f"--as={instance.name}",
                f"--ready={self._health_url(machine)}", f"--put=/services/shop/{instance.name}={instance.address}",
                f"--cache={self.directory}/{machine}.cache", *self.journal.command(machine, "RELEASE")]
        if machine in CONTENDERS:
            return ["lock", LOCK, *self.journal.command(machine, "ETCD_LOCK_REV")]
        if machine == "files":
            return ["watch", FILES, "--prefix", f"--dir={self.directory}/files", "--as=files"]
        address = WORKER_ADDRESS if machine == "worker" else "127.0.0.1:7001"
        return ["lease", "run", f"--put=/services/worker/1={address}", *self.journal.command(machine, "RELEASE")]

    def launch(self, machine: str) -> Process:
        agent = self.agents.get(machine)
        role = machine if agent else machine.partition("-")[0]
        process = Process(
            self.directory / f"{machine}.log", f"MARTLET_PROFILE={self.directory}/profiles/{role}.conf",
            self.store.cluster.server.program.parent / ("kvagent" if agent else "kvctl"),
            *(agent.flags() if agent else self._kvctl_arguments(machine)))
        self._resources.callback(process.kill)
        return process

    def start(self, machine: str) -> None:
        self.processes[machine] = self.greeters.launch(machine) if machine in GREETERS else self.launch(machine)
        self.starting.add(machine)

    async def stop(self, machine: str, number: signal.Signals) -> None:
        process = self.processes[machine]
        self.starting.discard(machine)
        process.child.send_signal(number)
        await process.wait()
        del self.processes[machine]

    async def _supervise(self) -> None:
        """A contender exits with its lock, and queues again. No other client that has run is restarted."""
        while True:
            await asyncio.sleep(RESTART_SECONDS)
            for machine in sorted(self.processes.keys() & {*CONTENDERS, *self.starting}):
                if (code := self.processes[machine].child.poll()) is None:
                    continue
                if machine not in CONTENDERS:
                    self.note(f"{machine} did not start, and exited with {code}")
                elif code != 128 + signal.SIGTERM:
                    if not self.processes[machine].has_only_failed_to_connect():
                        self.lost_locks.append(machine)
                    self.record.waits.add(LOCK_LEASE)
                self.start(machine)
