"""Three secured members, and what their administrator can do."""

import asyncio
import contextlib
import copy
import secrets
import shutil
import signal
from collections.abc import AsyncIterator
from pathlib import Path
from typing import NamedTuple

from ..cluster import Cluster, Member, Placement, Server, eventually
from ..gateway import Json, RequestFailed, decode, encode
from ..limits import LIMITS
from ..system import reserve_port
from .access import KVCTL_ROLES, Access, User
from .certificates import ROOT, Certificates
from .processes import Process, read_file

REQUEST_SECONDS, RETRY_SECONDS = 5, 0.2
NEEDS_LOGIN = ("user name is empty", "invalid auth token", "revision of auth store is old")
# An earlier attempt, whose response was lost, has had its effect.
ALREADY_DONE = ("already exists", "not found", "not granted", "has been compacted")


class Key(NamedTuple):
    value: str
    lease: int = 0
    created: int = 0
    modified: int = 0


class Store:
    def __init__(self, server: Server, directory: Path) -> None:
        self.certificates = Certificates(directory / "tls")
        flags = ("--bcrypt-cost=4", *self.certificates.member_flags())
        self.cluster = Cluster(server, directory, [Placement("a", flags)] * 3)
        self.cluster.omit_relays()
        self.access = Access(users={ROOT: User(secrets.token_hex(8), ROOT)}, roles={ROOT: {}} | KVCTL_ROLES)
        """What `apply_access` gives the store."""
        self.impaired: Member | None = None
        """The administrator avoids it."""
        self._applied = self._backed_up = Access()
        self._backup = directory / "data/backup"

    @property
    def _member(self) -> Member:
        return next(member for member in self.cluster.members if member is not self.impaired)

    def load_certificates(self) -> None:
        context = self.certificates.context()
        for member in self.cluster.members:
            member.client.tls = context

    async def attempt(self, path: str, request: Json, member: Member | None = None) -> Json:
        gateway = (member or self._member).client
        try:
            return await gateway.call(path, request, REQUEST_SECONDS)
        except RequestFailed as error:
            if not any(text in str(error) for text in NEEDS_LOGIN):
                raise
        gateway.token = ""
        login = {"name": ROOT, "password": self.access.users[ROOT].password}
        gateway.token = (await gateway.call("auth/authenticate", login, REQUEST_SECONDS))["token"]
        return await gateway.call(path, request, REQUEST_SECONDS)

    async def call(self, path: str, request: Json, member: Member | None = None) -> Json:
        """Repeats the request until it has had its effect."""
        async def attempt() -> Json:
            try:
                return await self.attempt(path, request, member)
            except RequestFailed as error:
                if any(text in str(error) for text in ALREADY_DONE):
                    return {}
                await asyncio.sleep(RETRY_SECONDS)
                raise

        return await eventually(path, attempt)

    async def keys(self, member: Member | None = None) -> dict[str, Key]:
        response = await self.attempt("kv/range", {"key": encode("\0"), "range_end": encode("\0")}, member)
        return {
            decode(pair["key"]): Key(
                decode(pair.get("value", "")), int(pair.get("lease", 0)), int(pair["create_revision"]),
                int(pair["mod_revision"]))
            for pair in response.get("kvs", [])}

    async def serving(self) -> None:
        for member in self.cluster.members:
            await self.call("kv/range", {"key": encode("drill/ready")}, member)

    async def apply_access(self) -> None:
        wanted = copy.deepcopy(self.access)
        for path, request in wanted.requests_since(self._applied):
            await self.call(path, request)
        self._applied = wanted

    def kvctl(self, *words: str | Path) -> Process:
        certificate, key = self.certificates.pair(ROOT)
        return self._offline_kvctl(
            f"--endpoints={self._member.client_url}", f"--cacert={self.certificates.trusted}", f"--cert={certificate}",
            f"--key={key}", "--dial-timeout=60s", "--command-timeout=60s", *words)

    def _offline_kvctl(self, *words: str | Path) -> Process:
        process = Process(self.cluster.directory / "operator.log", self.cluster.server.program.parent / "kvctl", *words)
        self.cluster.resources.callback(process.kill)
        return process

    async def stop(self) -> None:
        await asyncio.gather(*(self.cluster.stop(member, signal.SIGKILL) for member in self.cluster.members))

    async def start(self) -> None:
        await self.cluster.heal()
        await self.serving()

    async def back_up(self) -> None:
        self._backup.unlink(missing_ok=True)
        await self.kvctl("snapshot", "save", self._backup).succeed()
        self._backed_up = self._applied

    async def restore(self) -> None:
        """Replaces the data of the stopped members, as docs/guides/restore.md says."""
        peers = ",".join(f"{member.name}={member.peer_url}" for member in self.cluster.members)
        for member in self.cluster.members:
            shutil.rmtree(member.data)
            member.client.token = ""
            await self._offline_kvctl(
                "snapshot", "restore", self._backup, f"--name={member.name}", f"--data-dir={member.data}",
                f"--initial-cluster={peers}", "--fence").succeed()
        self._applied = self._backed_up

    async def all_voting(self) -> None:
        """After a restore, the member list also shows as voters those that are still catching up."""

        async def attempt() -> bool | None:
            statuses = [await self.call("maintenance/status", {}, member) for member in self.cluster.members]
            if not any(status.get("isLearner") for status in statuses):
                return True
            await asyncio.sleep(RETRY_SECONDS)
            return None

        await eventually("all members to vote", attempt)

    async def replace(self, member: Member, moves: bool = False) -> None:
        await self.cluster.stop(member, signal.SIGTERM if moves else signal.SIGKILL)
        if moves:
            member.client.port = reserve_port(self.cluster.resources)
            member.peer_port = member.relay_port = reserve_port(self.cluster.resources)
        shutil.rmtree(member.data)
        await self.call("kv/range", {"key": encode("drill/ready")})
        earlier = len(read_file(self.cluster.directory / "operator.log"))
        command = self.kvctl("member", "replace", member.name, *[f"--peer-urls={member.peer_url}"] * moves)

        async def is_added() -> bool | None:
            return "CLUSTER_STATE" in read_file(command.log)[earlier:] or command.child.poll() is not None or None

        await eventually("the new member's settings", is_added)
        await self.cluster.start(member, joins=True)
        await command.succeed()

    @contextlib.asynccontextmanager
    async def staging(self, name: str) -> AsyncIterator[Member]:
        """Another cluster, with a copy of the data, users and certificates."""
        other = Cluster(self.cluster.server, self.cluster.directory / name, [self._member.placement])
        other.omit_relays()
        member, backup = other.members[0], other.directory / "data/backup"
        member.client.tls = self.certificates.context()
        with other.resources:
            await self.kvctl("snapshot", "save", backup).succeed()
            await self._offline_kvctl(
                "snapshot", "restore", backup, f"--name={member.name}", f"--data-dir={member.data}",
                f"--initial-cluster={member.name}={member.peer_url}", "--no-fence").succeed()
            await other.start(member)
            try:
                yield member
            finally:
                await other.stop(member, signal.SIGKILL)
                shutil.rmtree(backup.parent)

    async def is_ready(self, member: Member) -> bool:
        with contextlib.suppress(RequestFailed):
            return (await member.client.request("GET /readyz", timeout=LIMITS.probe_seconds)).status == 200
        return False
