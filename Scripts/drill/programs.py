"""Real client programs that wait at one member, and the signs that they have left it."""

import asyncio
import contextlib
import json
import subprocess
from collections.abc import Awaitable, Callable
from pathlib import Path

from .balancer import Balancer, CallCounter, Forwarder
from .cluster import POLL_SECONDS, Cluster, Member, eventually
from .gateway import prefix_range
from .limits import HANG_SECONDS, LIMITS
from .system import connection_owner, reserve_port, spawn

Check = Callable[[], Awaitable[bool]]
PREFIX, KEY, OLD, NEW = "config/", "config/mode", "old-value", "new-value"
LEASE = 1


def _endpoints(ports: list[int]) -> str:
    return "--endpoints=" + ",".join(f"http://127.0.0.1:{port}" for port in ports)


async def _until(what: str, check: Check) -> None:
    async def attempt() -> bool | None:
        return await check() or None

    await eventually(what, attempt)


def _contains(path: Path, text: str) -> Check:
    async def check() -> bool:
        return path.exists() and text in path.read_text(errors="replace")

    return check


class Programs:
    def __init__(
        self, cluster: Cluster, victim: Member, directory: Path, etcdctl: Path | None, is_balanced: bool
    ) -> None:
        """`directory` has kvctl and kvagent."""
        self.checks: dict[str, Check] = {}
        """Each passes once its client has reacted to `change`, or to the fault."""
        self._cluster = cluster
        self._kvctl, self._kvagent, self._etcdctl = directory / "kvctl", directory / "kvagent", etcdctl
        others = [member for member in cluster.members if member is not victim]
        self._store = others[0].client
        self._ports = [member.client.port for member in (victim, *others)]
        self._revision = 0
        # etcd 3.5.1 has no /readyz.
        probe: str = "/health" if cluster.server.is_etcd else "/readyz"
        self._balancer: Balancer | None = Balancer(cluster.resources, self._ports, probe) if is_balanced else None
        self._endpoints: str = _endpoints([self._balancer.port] if self._balancer else self._ports)
        self._pids: dict[str, int] = {}
        """Of the programs that use these endpoints."""

    def _log(self, name: str) -> Path:
        return self._cluster.directory / f"{name.replace(' ', '-')}.log"

    def _spawn(self, name: str, *command: str | Path) -> "subprocess.Popen[bytes]":
        with self._log(name).open("wb") as log:
            # A client must not read the user's profile.
            process = spawn(["env", f"HOME={self._cluster.directory}", *map(str, command)], log)
        self._cluster.resources.callback(process.wait)
        self._cluster.resources.callback(process.kill)
        if self._endpoints in command:
            self._pids[name] = process.pid
        return process

    async def _run(self, name: str, *command: str | Path) -> bool:
        process = self._spawn(name, *command)
        while process.poll() is None:
            await asyncio.sleep(POLL_SECONDS)
        return process.returncode == 0

    def _has_keys(self, prefix: str, count: int) -> Check:
        async def check() -> bool:
            return len(await self._store.contents(prefix)) == count

        return check

    async def _subscribe(self, name: str, *command: str | Path, sign: str = NEW) -> None:
        self._spawn(name, *command)
        await _until(f"{name} to start", _contains(self._log(name), OLD))
        self.checks[name] = _contains(self._log(name), sign)

    async def _queue(self, name: str, *command: str | Path) -> None:
        await self._store.put(f"{name}/holder", "", LEASE)
        self._spawn(name, *command, name, "--", "echo", NEW)
        await _until(f"{name} to wait", self._has_keys(f"{name}/", 2))
        self.checks[name] = _contains(self._log(name), NEW)

    async def _agent(self, name: str, endpoints: str) -> tuple[Check, Check]:
        """Returns the checks that its file is new, and that its status doubts the file."""
        root, port = self._cluster.directory / name, reserve_port(self._cluster.resources)
        (root / "templates").mkdir(parents=True)
        template = {"contents": f'{{{{ key "{KEY}" }}}}', "destination": str(root / "rendered")}
        (root / "templates/mode.yaml").write_text(json.dumps({"template": template}))
        self._spawn(
            name, self._kvagent, endpoints, "--node", name, "--address=127.0.0.1", "--config", root,
            "--state", root / "state", f"--http=127.0.0.1:{port}", "--dns=none")
        await _until(f"{name} to start", _contains(root / "rendered", OLD))

        async def doubts() -> bool:
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            with contextlib.closing(writer):
                writer.write(b"GET /status?text HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
                return b"rendered: may be stale" in await reader.read()

        return _contains(root / "rendered", NEW), doubts

    async def _has_reported(self) -> bool:
        reports = await self._store.call("kv/range", prefix_range("martlet/instances/reporter/"))
        return any(int(pair["mod_revision"]) > self._revision for pair in reports.get("kvs", []))

    async def start(self) -> None:
        await self._store.call("lease/grant", {"ID": LEASE, "TTL": 600})
        await self._store.put(KEY, OLD)
        if self._balancer:
            await self._balancer.open()
        every, lone = self._endpoints, _endpoints(self._ports[:1])
        run = ["run", PREFIX, "--", "sh", "-c", "echo $MODE; exec sleep 600"]
        await self._subscribe("kvctl run", self._kvctl, every, *run)
        await self._subscribe(
            "kvctl watch", self._kvctl, every, "watch", PREFIX, "--prefix", "--as=reporter", "--", "cat")
        await _until("the first report", self._has_reported)
        self.checks["kvctl watch, next write"] = self._has_reported
        await self._queue("kvctl lock", self._kvctl, every, "lock", "--ttl=600s")
        self.checks["kvctl lock, next write"] = self._has_keys("kvctl lock/", 0)
        self.checks["kvagent"], _ = await self._agent("kvagent", every)
        await self._subscribe("lone kvctl run warns", self._kvctl, lone, *run, sign="keeps its values")
        _, self.checks["lone kvagent warns"] = await self._agent("lone-kvagent", lone)
        if self._etcdctl:
            await self._start_etcdctl(self._etcdctl)

    async def _start_etcdctl(self, etcdctl: Path) -> None:
        """etcdctl chooses any endpoint that is up, so the healthy ones open only once it waits."""
        late = [] if self._balancer else [Forwarder(self._cluster.resources, port) for port in self._ports[1:]]
        endpoints = self._endpoints if self._balancer else _endpoints([self._ports[0], *(each.port for each in late)])
        await self._subscribe("etcdctl watch", etcdctl, endpoints, "watch", KEY, "--rev=1")
        await self._queue("etcdctl lock", etcdctl, endpoints, "lock", "--ttl=600")

        async def are_connected() -> bool:
            return all(forwarder.connections >= 2 for forwarder in late)

        for forwarder in late:
            await forwarder.open()
        await _until("etcdctl to reach all members", are_connected)

    async def start_balancing(self) -> None:
        """The last step before the fault. Until now, the balancer has sent every connection to the victim."""
        if not (balancer := self._balancer):
            return

        async def are_at_victim() -> bool:
            return {connection_owner(port, balancer.port, self._pids) for port in balancer.sources} >= set(self._pids)

        await _until("every client to be connected to the member that will fail", are_at_victim)
        balancer.balance()

    async def start_lone_watch(self, etcdctl: Path) -> CallCounter:
        """Counts the further calls and connections of an `etcdctl watch` that knows only the victim."""
        name, counter = "lone etcdctl watch", CallCounter(self._cluster.resources, self._ports[0])
        await counter.open()
        self._spawn(name, etcdctl, _endpoints([counter.port]), "watch", KEY, "--rev=1")
        await _until(f"{name} to start", _contains(self._log(name), OLD))
        counter.calls = counter.connections = 0
        return counter

    async def change(self) -> None:
        """Changes the value and frees the locks, through a healthy member."""
        await self._cluster.serving([m for m in self._cluster.members if m.client is self._store])
        self._revision = await eventually("the change", lambda: self._store.put(KEY, NEW))
        await self._store.call("lease/revoke", {"ID": LEASE})

    async def run_commands(self) -> dict[str, bool]:
        """Whether commands succeed that start during the fault."""
        async def avoids_victim() -> bool:
            return not self._balancer or self._ports[0] not in self._balancer.ready

        flags = [self._endpoints]
        if LIMITS.is_patient:
            await _until("the failed member to fail its probe", avoids_victim)
            flags += [f"--{kind}-timeout={HANG_SECONDS:g}s" for kind in ("dial", "command")]

        async def back_up() -> bool:
            file = self._cluster.directory / "data/backup"
            return (
                await self._run("save", self._kvctl, *flags, "snapshot", "save", file)
                and await self._run("status", self._kvctl, "snapshot", "status", file, "-w", "json")
                and int(json.loads(self._log("status").read_text())["revision"]) >= self._revision)

        async def put(name: str, program: Path) -> bool:
            # Several, because etcdctl chooses its member by chance.
            runs = [self._run(f"{name} put {number}", program, *flags, "put", "k", "v") for number in range(12)]
            return all(await asyncio.gather(*runs))

        commands = {"kvctl put": put("kvctl", self._kvctl), "kvctl snapshot save": back_up()}
        if self._etcdctl:
            commands["etcdctl put"] = put("etcdctl", self._etcdctl)
        return dict(zip(commands, await asyncio.gather(*commands.values()), strict=True))
