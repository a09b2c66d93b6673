"""Runs one crowd beside the modest client on a new cluster."""

import asyncio
import contextlib
import json
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from compare.clusters import Cluster, Member

from . import modest, protobuf, tls
from .crowds import Crowd, login
from .patience import HANG_SECONDS
from .protobuf import AUTHENTICATE, RANGE, Message, encode
from .rpc import CallFailed, Connection

# A burst may take this many times the nominal duration.
BURST_PATIENCE = 2
SAMPLE_SECONDS = 0.1
MIN_AVAILABLE_MEMORY = 0.1
READ_WRITE = 2


@dataclass
class Result:
    crowd: type[Crowd]
    system: str
    client: modest.Figures
    elections: int | None
    """None if no member reported its term afterwards."""
    peak_bytes: int
    growth_bytes: int
    served: int
    rejected: int
    offered: int
    seconds: float
    """How long the crowd ran."""
    generator_cpu_seconds: float
    incident: str | None


async def _call(member: Member, method: str, request: bytes = b"", token: bytes = b"") -> Message:
    async with asyncio.timeout(HANG_SECONDS):
        connection: Connection = await Connection.open(member.client_port, token, uses_tls=tls.is_required(member))
        with contextlib.closing(connection):
            return Message(await connection.call(method, request))


@dataclass
class Programs:
    """What `compare.clusters` needs of its tools, without kvload."""

    kvserver: Path
    etcd: Path

    def status(self, member: Member) -> dict[str, Any]:
        token: bytes = b""
        # The login fails unless authentication is enabled.
        with contextlib.suppress(CallFailed):
            token = asyncio.run(_call(member, AUTHENTICATE, login(b"root"))).string(2)
        asyncio.run(_call(member, RANGE, protobuf.get(b"ready"), token))
        status = asyncio.run(_call(member, "Maintenance/Status", token=token))
        return {"isLeader": status.child(1).number(2) == status.number(4)}


class MemoryWatch:
    """Follows the members' peaks, and kills the members before the machine runs out of memory."""

    def __init__(self, members: list[Member]) -> None:
        for member in members:
            member.reset_peak()
        self.before = {member: member.resident_bytes for member in members}
        self.peaks = dict(self.before)
        self.has_killed = False

    def _sample(self) -> None:
        for member in self.peaks:
            # A member that has exited has no figures.
            with contextlib.suppress(OSError, LookupError, AttributeError):
                self.peaks[member] = member.peak_bytes
        memory = {row[0]: int(row[1]) for row in map(str.split, Path("/proc/meminfo").read_text().splitlines())}
        if memory["MemAvailable:"] < MIN_AVAILABLE_MEMORY * memory["MemTotal:"]:
            self.has_killed = True
            for member in self.peaks:
                if member.process:
                    member.process.kill()

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        def follow() -> None:
            while not is_over.wait(SAMPLE_SECONDS):
                self._sample()

        is_over, thread = threading.Event(), threading.Thread(target=follow)
        thread.start()
        try:
            yield
        finally:
            is_over.set()
            thread.join()


async def _enable_authentication(admin: Connection) -> None:
    """The modest client is an ordinary user."""
    for name in (b"root", b"modest"):
        await admin.call("Auth/UserAdd", login(name))
        await admin.call("Auth/RoleAdd", encode({1: name}))
        await admin.call("Auth/UserGrantRole", encode({1: name, 2: name}))
    permission = encode({1: READ_WRITE, 2: modest.PREFIX, 3: protobuf.prefix_end(modest.PREFIX)})
    await admin.call("Auth/RoleGrantPermission", encode({1: b"modest", 2: permission}))
    await admin.call("Auth/AuthEnable", b"")


async def _token(crowd: Crowd, user: bytes) -> bytes:
    if not crowd.needs_authentication:
        return b""
    with contextlib.closing(await Connection.open(crowd.port, uses_tls=crowd.uses_tls)) as connection:
        return Message(await connection.call(AUTHENTICATE, login(user))).string(2)


async def _term(members: list[Member], token: bytes) -> int | None:
    statuses = await asyncio.gather(
        *(_call(member, "Maintenance/Status", token=token) for member in members), return_exceptions=True)
    return max((status.number(6) for status in statuses if isinstance(status, Message)), default=None)


async def _finish(client: subprocess.Popen[bytes]) -> bytes:
    """Returns the modest client's output."""
    assert client.stdin and client.stdout
    client.stdin.close()
    return await asyncio.to_thread(client.stdout.read)


async def _outlast(crowd: Crowd, seconds: float, client: subprocess.Popen[bytes]) -> tuple[float, bytes]:
    """A request that the crowd blocks then reaches its timeout, however short the trial is."""
    async with asyncio.TaskGroup() as group:
        running: asyncio.Task[None] = group.create_task(crowd.run())
        await asyncio.gather(asyncio.sleep(seconds), crowd.complete())
        output: bytes = await _finish(client)
        running.cancel()
    return seconds, output


async def _run_crowd(crowd: Crowd, seconds: float, client: subprocess.Popen[bytes]) -> tuple[float, bytes]:
    """Returns how long the crowd ran, but not before `seconds` have passed."""
    start = time.monotonic()
    burst_seconds: float = BURST_PATIENCE * seconds if crowd.is_timed else seconds + HANG_SECONDS
    with contextlib.suppress(TimeoutError):
        await asyncio.wait_for(crowd.run(), seconds if crowd.is_flood else burst_seconds)
    duration = time.monotonic() - start
    await asyncio.sleep(seconds - duration)
    assert client.stdin
    client.stdin.close()
    crowd.close()
    return duration, await _finish(client)


async def _measure(cluster: Cluster, crowd: Crowd, seconds: float) -> Result:
    async with asyncio.timeout(HANG_SECONDS):
        with contextlib.closing(await crowd.open_as_root()) as admin:
            await crowd.prepare(admin)
            if crowd.needs_authentication:
                await _enable_authentication(admin)
        root: bytes = await _token(crowd, b"root")
        # The followers apply the data before their memory is noted.
        for member in cluster.members:
            await _call(member, RANGE, protobuf.get(b"ready"), root)
        memory = MemoryWatch(cluster.members)
    # For the fleet, this covers its registration and its fault.
    async with asyncio.timeout(2 * HANG_SECONDS):
        await crowd.connect()
        # The fleet may have restarted the members, and etcd's tokens do not survive that.
        root = crowd.token = await _token(crowd, b"root")
        token: bytes = await _token(crowd, b"modest")
    first_term = await _term(cluster.members, root)
    command = [
        sys.executable, "-B", "-m", modest.__name__, str(crowd.port), token.decode(), str(crowd.is_thorough),
        str(crowd.is_timed), str(crowd.uses_tls)]
    with memory.running(), subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as client:
        try:
            assert client.stdout
            if not await asyncio.to_thread(client.stdout.readline):
                raise OSError("the modest client did not start")
            cpu = time.process_time()
            duration, output = await (_outlast if crowd.is_thorough else _run_crowd)(crowd, seconds, client)
            cpu = time.process_time() - cpu
            if not output:
                raise OSError("the modest client failed")
            last_term = await _term(cluster.members, root)
        finally:
            client.kill()
    exited = [member.name for member in cluster.members
              if member.process and member.process.poll() is not None and member.name != crowd.killed]
    incident = f"{', '.join(exited)} exited" if exited else crowd.incident
    return Result(
        type(crowd), cluster.kind, modest.Figures(**json.loads(output)),
        last_term - first_term if first_term and last_term else None, max(memory.peaks.values()),
        max(memory.peaks[member] - memory.before[member] for member in cluster.members),
        crowd.served, crowd.rejected, crowd.offered, duration, cpu,
        "killed, because the machine ran out of memory" if memory.has_killed else incident)


def run(
    cluster: Cluster, make: Callable[[Cluster], Crowd], seconds: float, flags: Sequence[str] = (),
    uses_tls: bool = False,
) -> Result:
    """The members have `flags` and TLS for this trial only."""
    commands: dict[Member, list[str]] = {member: member.argv for member in cluster.members}
    try:
        for member in cluster.members:
            member.argv = [*member.argv, *flags]
            if uses_tls:
                tls.require(member, cluster.folder.parent)
        cluster.start_fresh()
        crowd: Crowd = make(cluster)
        crowd.uses_tls = uses_tls
        return asyncio.run(_measure(cluster, crowd, seconds))
    finally:
        cluster.kill()
        for member, command in commands.items():
            member.argv = command
