"""Writers, readers, watchers and lease holders, which record a history.

Requests start on a schedule, whether or not earlier ones have finished. Otherwise the time without
writes would measure the client's timeout, and a stall would hide from the latency percentiles.
"""

import asyncio
import contextlib
import itertools
import time
from collections.abc import Callable, Coroutine, Sequence
from typing import Any

from .cluster import Member
from .gateway import Json, RequestFailed, decode, prefix_range
from .history import Event, History, Lease, Read, Write

WRITES_PREFIX = "drill/writes/"
LEASES_PREFIX = "drill/leases/"
WRITES_PER_SECOND = 100
READS_PER_SECOND = 50
LEASE_TTL_SECONDS = 4
RENEWED_LEASES = 3
RENEWALS_PER_SECOND = 2
ABANDONED_LEASES_PER_SECOND = 2
RECONNECT_SECONDS = 0.1


class Workload:
    def __init__(self, members: Sequence[Member], name: str) -> None:
        self.history = History()
        self.prefix = f"{WRITES_PREFIX}{name}/"
        self._members = members
        self._numbers = itertools.count(1)
        self._latest_key = self.prefix
        self._leases: dict[str, Lease] = {}
        self._held: dict[int, Lease] = {}
        self._schedules: list[asyncio.Task[None]] = []
        self._watchers: list[asyncio.Task[None]] = []
        self._requests: set[asyncio.Task[None]] = set()
        self._errors: list[BaseException] = []

    def start_writers(self, per_second: float = WRITES_PER_SECOND) -> None:
        self._schedule(per_second, self.write)

    def start(self, revision: int) -> None:
        """Starts every kind of client. Watches begin after this revision."""
        self.start_writers()
        self._schedule(READS_PER_SECOND, self._read)
        self._schedule(ABANDONED_LEASES_PER_SECOND, self._abandon)
        for holder in range(RENEWED_LEASES):
            self._schedule(RENEWALS_PER_SECOND, self._renewal(holder), first=holder)
        for member in self._members:
            self.history.events[member.name] = []
            for prefix in (self.prefix, LEASES_PREFIX):
                self._watchers.append(self._task(self._watch(member, prefix, revision)))

    async def finish_requests(self) -> None:
        """Starts no more requests, and waits for those in flight. The watchers go on."""
        for task in self._schedules:
            task.cancel()
        await asyncio.gather(*self._requests)

    async def close(self) -> None:
        tasks = [*self._schedules, *self._watchers, *self._requests]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        # A client that died of a bug has checked nothing, so the drill must not pass.
        if self._errors:
            raise self._errors[0]

    def _task(self, work: Coroutine[Any, Any, None]) -> "asyncio.Task[None]":
        def finished(task: "asyncio.Task[None]") -> None:
            self._requests.discard(task)
            if not task.cancelled() and (error := task.exception()):
                self._errors.append(error)

        task = asyncio.create_task(work)
        task.add_done_callback(finished)
        return task

    def _schedule(
        self, per_second: float, request: Callable[[Member], Coroutine[Any, Any, None]], first: int = 0
    ) -> None:
        """Sends requests to the members in turn."""
        async def run() -> None:
            due = time.monotonic()
            for turn in itertools.count(first):
                self._requests.add(self._task(request(self._members[turn % len(self._members)])))
                due = max(due + 1 / per_second, time.monotonic())
                await asyncio.sleep(due - time.monotonic())

        self._schedules.append(self._task(run()))

    async def write(self, member: Member) -> None:
        number = next(self._numbers)
        key, value, start = f"{self.prefix}{number}", f"value {number}", time.monotonic()
        revision = None
        with contextlib.suppress(RequestFailed):
            revision = await member.client.put(key, value)
            self._latest_key = key
        self.history.writes.append(Write(member.name, key, value, start, time.monotonic(), revision))

    async def _read(self, member: Member) -> None:
        key, start = self._latest_key, time.monotonic()
        with contextlib.suppress(RequestFailed):
            value, revision = await member.client.get(key)
            self.history.reads.append(Read(member.name, key, value, start, time.monotonic(), revision))

    async def _watch(self, member: Member, prefix: str, revision: int) -> None:
        while True:
            request = {"create_request": prefix_range(prefix) | {"start_revision": str(revision + 1)}}
            with contextlib.suppress(RequestFailed):
                async with contextlib.aclosing(member.client.stream("watch", request)) as responses:
                    async for response in responses:
                        for event in response.get("events", []):
                            revision = max(revision, int(event["kv"]["mod_revision"]))
                            self._observe(member, event)
                        if response.get("canceled"):
                            break
            await asyncio.sleep(RECONNECT_SECONDS)

    def _observe(self, member: Member, event: Json) -> None:
        key = decode(event["kv"]["key"])
        if key.startswith(self.prefix):
            self.history.events[member.name].append(Event(key, int(event["kv"]["mod_revision"])))
        elif event.get("type") == "DELETE" and (lease := self._leases.get(key)):
            lease.gone_at = lease.gone_at or time.monotonic()

    async def _grant(self, member: Member) -> Lease:
        start = time.monotonic()
        response = await member.client.call("lease/grant", {"TTL": LEASE_TTL_SECONDS})
        lease = Lease(int(response["ID"]), start + int(response["TTL"]))
        key = f"{LEASES_PREFIX}{lease.id:x}"
        self._leases[key] = lease
        self.history.leases.append(lease)
        await member.client.put(key, "", lease.id)
        return lease

    async def _abandon(self, member: Member) -> None:
        with contextlib.suppress(RequestFailed):
            await self._grant(member)

    def _renewal(self, holder: int) -> Callable[[Member], Coroutine[Any, Any, None]]:
        async def renew(member: Member) -> None:
            lease, start = self._held.get(holder), time.monotonic()
            with contextlib.suppress(RequestFailed):
                if lease is None or lease.gone_at:
                    self._held[holder] = await self._grant(member)
                elif ttl := int((await member.client.call("lease/keepalive", {"ID": str(lease.id)})).get("TTL", 0)):
                    lease.valid_until = max(lease.valid_until, start + ttl)
                else:
                    lease.gone_at = lease.gone_at or time.monotonic()

        return renew
