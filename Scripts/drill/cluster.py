"""A scratch cluster of kvserver or etcd processes, connected through relays."""

import asyncio
import contextlib
import secrets
import shutil
import signal
import subprocess
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import TypeVar

from . import DrillError, Unavailable
from .gateway import Gateway, RequestFailed
from .limits import LIMITS
from .network import Network
from .system import connection_owner, reserve_port, spawn

T = TypeVar("T")
POLL_SECONDS = 0.02


@dataclass(frozen=True)
class Server:
    program: Path
    is_etcd: bool

    def version(self) -> str:
        try:
            with spawn([str(self.program), "--version"], subprocess.PIPE) as process:
                try:
                    lines = process.communicate(timeout=LIMITS.wait_seconds)[0].decode(errors="replace").splitlines()
                finally:
                    process.kill()
            if process.returncode == 0 and lines:
                return lines[0].replace(" Version:", "")
            cause = "--version failed"
        except (OSError, subprocess.TimeoutExpired) as error:
            cause = getattr(error, "strerror", None) or "--version did not end"
        remedy = "give --etcd the path of an etcd server" if self.is_etcd else "build it, or omit --bin"
        raise DrillError(f"cannot run {self.program}: {cause}; {remedy}")


@dataclass(frozen=True)
class Placement:
    site: str
    flags: tuple[str, ...] = ()
    is_learner: bool = False


@dataclass(eq=False)
class Member:
    name: str
    placement: Placement
    data: Path
    log: Path
    client: Gateway
    peer_port: int
    relay_port: int
    process: "subprocess.Popen[bytes] | None" = field(default=None, repr=False)
    before_exec: Callable[[], None] | None = field(default=None, repr=False)

    @property
    def scheme(self) -> str:
        return "https" if self.client.tls else "http"

    @property
    def client_url(self) -> str:
        return f"{self.scheme}://127.0.0.1:{self.client.port}"

    @property
    def peer_url(self) -> str:
        return f"{self.scheme}://127.0.0.1:{self.relay_port}"

    @property
    def has_crashed(self) -> bool:
        """Whether it ended although the drill did not stop it."""
        return self.process is not None and self.process.poll() is not None

    def require_no_crash(self) -> None:
        if self.has_crashed:
            raise Unavailable(f"{self.name} exited by itself; see {self.log}")

    def send(self, number: signal.Signals) -> None:
        if self.process:
            self.process.send_signal(number)


async def eventually(what: str, attempt: Callable[[], Awaitable[T | None]]) -> T:
    """The first result that is not None. Failed requests are retried."""
    deadline, cause = time.monotonic() + LIMITS.wait_seconds, ""
    while time.monotonic() < deadline:
        try:
            if (result := await attempt()) is not None:
                return result
        except RequestFailed as error:
            cause = f" ({error})"
        await asyncio.sleep(POLL_SECONDS)
    raise Unavailable(f"waited {LIMITS.wait_seconds:.0f} s for {what}{cause}")


class Cluster:
    def __init__(
        self, server: Server, directory: Path, layout: Sequence[Placement],
        round_trip: Callable[[str, str], float] = lambda site, other: 0,
    ) -> None:
        """`round_trip` gives the seconds between two sites."""
        self.server = server
        self.directory = directory
        self.keeps_data = False
        self.resources = contextlib.ExitStack()
        self._token = f"drill-{secrets.token_hex(8)}"
        (directory / "data").mkdir(parents=True)
        self.members = [
            Member(
                f"n{number}", placement, directory / "data" / f"n{number}", directory / f"n{number}.log",
                Gateway(reserve_port(self.resources)), reserve_port(self.resources), reserve_port(self.resources))
            for number, placement in enumerate(layout, 1)
        ]
        sites = {member.name: member.placement.site for member in self.members}
        self.network = Network(self._owner, lambda source, target: round_trip(sites[source], sites[target]) / 2)

    def _owner(self, port: int, relay_port: int) -> str | None:
        return connection_owner(port, relay_port, {m.name: m.process.pid for m in self.members if m.process})

    def omit_relays(self) -> None:
        """Before the start. It saves CPU time in a drill that impairs no link between members."""
        for member in self.members:
            member.relay_port = member.peer_port

    @property
    def voters(self) -> list[Member]:
        return [member for member in self.members if not member.placement.is_learner]

    def site(self, name: str) -> list[Member]:
        return [member for member in self.members if member.placement.site == name]

    def names_except(self, members: Sequence[Member]) -> list[str]:
        return [member.name for member in self.members if member not in members]

    @contextlib.asynccontextmanager
    async def running(self) -> AsyncIterator["Cluster"]:
        try:
            await self._bootstrap()
            yield self
        finally:
            for member in self.members:
                member.client.close()
                if member.process:
                    member.process.kill()
                    member.process.wait()
            self.network.close()
            self.resources.close()
            if not self.keeps_data:
                shutil.rmtree(self.directory / "data")

    async def _bootstrap(self) -> None:
        try:
            for member in self.voters:
                await self.start(member)
            await self.serving(self.voters)
            for member in self.members:
                if member.placement.is_learner:
                    request = {"peerURLs": [member.peer_url], "isLearner": True}
                    await self.voters[0].client.call("cluster/member/add", request)
                    await self.start(member)
                    await self.serving([member])
        except (Unavailable, RequestFailed) as error:
            raise DrillError(f"the cluster did not start: {error}; see the logs in {self.directory}") from error

    async def start(self, member: Member, joins: bool = False) -> None:
        peers = self.members if member.placement.is_learner else self.voters
        command = [
            str(self.server.program), "--name", member.name, "--data-dir", str(member.data),
            "--listen-client-urls", member.client_url, "--advertise-client-urls", member.client_url,
            "--listen-peer-urls", f"{member.scheme}://127.0.0.1:{member.peer_port}",
            "--initial-advertise-peer-urls", member.peer_url, "--initial-cluster-token", self._token,
            "--initial-cluster", ",".join(f"{peer.name}={peer.peer_url}" for peer in peers),
            "--initial-cluster-state", "existing" if joins or member.placement.is_learner else "new",
            # Always on in Martlet, and etcd's default since 3.5.
            "--pre-vote=true", *member.placement.flags,
        ]
        with member.log.open("ab") as log:
            member.process = spawn(command, log, member.before_exec)
        if member.relay_port != member.peer_port:
            await self.network.listen(member.name, member.relay_port, member.peer_port)

    async def stop(self, member: Member, number: signal.Signals) -> None:
        member.require_no_crash()
        self.network.refuse(member.name)
        member.send(number)
        await self._reap(member)

    async def power_off(self, members: Sequence[Member]) -> None:
        """Kills members behind a partition, so that the others see silence instead of a reset."""
        self.network.partition([member.name for member in members], self.names_except(members))
        for member in members:
            member.require_no_crash()
            member.send(signal.SIGKILL)
        for member in members:
            await self._reap(member)

    async def _reap(self, member: Member) -> None:
        async def exit_code() -> int | None:
            return member.process.poll() if member.process else 0

        await eventually(f"{member.name} to exit", exit_code)
        member.process = None
        member.client.close()

    async def restart(self, member: Member) -> None:
        await self.stop(member, signal.SIGTERM)
        await self.start(member)
        await self.serving([member])

    async def heal(self) -> None:
        """Restores the network, and resumes or restarts every member."""
        self.network.heal()
        for member in self.members:
            if member.process:
                member.send(signal.SIGCONT)
            else:
                await self.start(member)

    async def serving(self, members: Sequence[Member]) -> None:
        """Waits until each of these members answers a linearizable read."""
        for member in members:
            async def read(member: Member = member) -> object:
                member.require_no_crash()
                return await member.client.get("drill/ready")

            await eventually(f"{member.name} to serve", read)

    async def _statuses(self) -> dict[Member, tuple[str, str, int]]:
        """The member ID, leader ID and term of each running voter that responds."""
        async def status(member: Member) -> tuple[str, str, int] | None:
            try:
                response = await member.client.call("maintenance/status", {}, timeout=1)
            except RequestFailed:
                return None
            return response["header"]["member_id"], response.get("leader", ""), int(response.get("raftTerm", 0))

        members = [member for member in self.voters if member.process]
        return {m: s for m, s in zip(members, await asyncio.gather(*map(status, members)), strict=True) if s}

    async def current_leader(self) -> Member | None:
        terms = {m: term for m, (own, leader, term) in (await self._statuses()).items() if own == leader}
        return max(terms, key=terms.__getitem__, default=None)

    async def leader(self) -> Member:
        return await eventually("a leader", self.current_leader)

    async def move_leader(self, target: Member) -> None:
        async def attempt() -> Member | None:
            leader = await self.leader()
            if leader is target:
                return leader
            if status := (await self._statuses()).get(target):
                await leader.client.call("maintenance/transfer-leadership", {"targetID": status[0]})
            return None

        await eventually(f"{target.name} to lead", attempt)
