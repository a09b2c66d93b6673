"""Two copies of Examples/greeter, which use the Swift libraries as an application does."""

import asyncio
import contextlib
import re
from dataclasses import dataclass

from ..system import reserve_port
from .access import BOTH, READ, SUBSCRIBER
from .certificates import MACHINE
from .processes import Process, read_file, replace_file
from .record import GREETER, Record
from .store import Store

GREETERS = ("greeter-1", "greeter-2")
SETTINGS, GREETING, INSTANCE_KEYS = "/greeter/", "/greeter/greeting", "/services/greeter/"
ELECTION, ANNOUNCEMENT = "greeter/election/", "greeter/announcement"
GUEST_REPLY = "welcome"
# docs/guides/client.md
PERMISSIONS = SUBSCRIBER | {
    SETTINGS: READ, INSTANCE_KEYS: BOTH, "/services/.override:greeter:": READ, ELECTION: BOTH, ANNOUNCEMENT: BOTH}
KEPT_REPLIES = 10


@dataclass
class GreeterView:
    replies: list[str]
    """Those to its last balanced calls."""
    token: int | None
    """Its fencing token, while it runs the leader's job."""


class Greeters:
    def __init__(self, store: Store, record: Record, url: str) -> None:
        self._store = store
        self._record = record
        self._url = url
        self._resources = store.cluster.resources
        self._program = store.cluster.server.program.parent / GREETER
        self._login = store.cluster.directory / "profiles/greeter.login"
        self._guest_port = reserve_port(self._resources)
        self._runs: dict[str, tuple[Process, int]] = {}
        """Each machine's last process, and where its log begins."""
        self.machines = GREETERS if self._program.exists() else ()
        """A release does not include the example."""
        store.access.roles[GREETER] = PERMISSIONS

    async def serve_guests(self) -> None:
        """The operator registers guests, so that each balancer has a changing list to follow."""
        def reply(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            with contextlib.closing(writer):
                writer.write(f"{GUEST_REPLY}\n".encode())

        self._resources.callback((await asyncio.start_server(reply, "127.0.0.1", self._guest_port)).close)

    def changes(self, number: int) -> dict[str, str | None]:
        """A new greeting, and a new guest in place of the others."""
        changes: dict[str, str | None] = {INSTANCE_KEYS + id: None for id in self._record.values_under(INSTANCE_KEYS)}
        return changes | {GREETING: f"v{number}", f"{INSTANCE_KEYS}guest-{number}": f"127.0.0.1:{self._guest_port}"}

    def write_login(self) -> None:
        user = self._store.access.user_of(GREETER)
        replace_file(self._login, f"{user}:{self._store.access.users[user].password}\n")

    def launch(self, machine: str) -> Process:
        port = reserve_port(self._resources)
        self._record.greeters[machine] = f"127.0.0.1:{port}"
        certificate, key = self._store.certificates.pair(MACHINE)
        log = self._store.cluster.directory / f"{machine}.log"
        start = len(read_file(log))
        process = Process(
            log, f"MARTLET_ENDPOINTS={self._url}", f"MARTLET_CACERT={self._store.certificates.trusted}",
            f"MARTLET_CERT={certificate}", f"MARTLET_KEY={key}", f"MARTLET_LOGIN_FILE={self._login}",
            f"GREETER_ID={machine}", "GREETER_HOST=127.0.0.1", f"GREETER_PORT={port}", self._program)
        self._resources.callback(process.kill)
        self._runs[machine] = (process, start)
        return process

    def observe(self) -> dict[str, GreeterView]:
        return {
            machine: _read_log(read_file(process.log)[start:] if process.child.poll() is None else "")
            for machine, (process, start) in self._runs.items()}


def _read_log(log: str) -> GreeterView:
    election = re.search(r"token=(\d+) .*elected", log.rpartition("no longer the leader")[2])
    replies = re.findall(r"\[greeter\] (.*)\n", log)
    return GreeterView(replies[-KEPT_REPLIES:], int(election[1]) if election else None)
