"""One agent's files and HTTP API, and the Consul clients that wait on it."""

import asyncio
import contextlib
import hashlib
import json
import secrets
from collections.abc import Awaitable, Callable
from pathlib import Path

from ..cluster import eventually
from ..gateway import Gateway, Json, RequestFailed, Response
from ..system import reserve_port
from .processes import replace_file
from .record import BANNER, SERVICES, WEB, Node, Record
from .unit import Unit

RETRY_SECONDS, CHECK_SECONDS = 0.5, 2
# Longer than any deadline, so that the end of a query cannot hide a missed change.
BLOCKING_SECONDS = 600
TEMPLATE = f'{BANNER} {{{{key "{BANNER}"}}}}\n' + "".join(
    f'{name}{{{{range service "{name}"}}}} {{{{.Address}}}}:{{{{.Port}}}}{{{{end}}}}\n' for name in SERVICES)


def _addresses(body: bytes) -> list[str]:
    return sorted(
        f"{entry['Service']['Address'] or entry['Node']['Address']}:{entry['Service']['Port']}"
        for entry in json.loads(body))


class Agent:
    def __init__(
        self, resources: contextlib.ExitStack, directory: Path, record: Record, node: Node, health_url: str,
    ) -> None:
        self._record = record
        self.directory, self.node, self._health_url = directory, node, health_url
        self.dns_port = reserve_port(resources)
        self.rendered = directory / "rendered"
        self.state = directory / "state"
        self.unit = Unit(directory / "unit")
        self.results: dict[str, set[str]] = {}
        """The digests of the sampled responses, by service and index."""
        self.blocking: dict[str, list[str]] = {}
        """The last result of the blocking query for each service, and for the banner."""
        self.routed: list[str] = []
        """The instances of a balancer that reads them whenever any check changes, as Traefik does."""
        self._http = Gateway(reserve_port(resources))
        token = secrets.token_hex(16)
        self._http.token = f"Bearer {token}"
        replace_file(directory / "token", token)
        template = {"contents": TEMPLATE, "destination": str(self.rendered), "allow_empty": True}
        replace_file(directory / "config/templates/all.json", json.dumps({"template": template}))
        replace_file(directory / "config/templates/unit.json", json.dumps({"template": self.unit.template()}))
        self.write_services()
        self._queries = [
            asyncio.create_task(query) for query in
            (*map(self._follow_result, (BANNER, *SERVICES)), self._follow("health/state/any?", self._route))]
        resources.callback(self.close)

    def close(self) -> None:
        for query in self._queries:
            query.cancel()
        self._http.close()

    def flags(self) -> list[str]:
        return [
            f"--node={self.node.name}", f"--address={self.node.address}", f"--config={self.directory}/config",
            f"--state={self.state}", f"--http=127.0.0.1:{self._http.port}", "--consul-api",
            f"--dns=127.0.0.1:{self.dns_port}", f"--consul-token-file={self.directory}/token",
            "--consul-kv-prefix=site/"]

    def write_services(self) -> None:
        services = [
            {"name": WEB, "id": f"w{port}", "port": port,
             "check": {"http": f"{self._health_url}/{port}", "interval": f"{CHECK_SECONDS}s"}}
            for port, service in self.node.services.items() if service.is_in_file]
        replace_file(self.directory / "config/services/web.json", json.dumps({"services": services}))

    async def register(self, port: int) -> None:
        check = {"TTL": "24h", "Status": "passing"}
        await self.put("service/register", {"Name": WEB, "ID": f"w{port}", "Port": port, "Check": check})

    async def register_again(self) -> None:
        """What the applications and the operator repeat after the agent has lost its state."""
        for port, service in self.node.services.items():
            if not service.is_in_file:
                await self.register(port)
                await self.put(f"check/{'pass' if service.is_healthy else 'fail'}/service:w{port}")
        await self.put(f"maintenance?enable={str(self.node.is_in_maintenance).lower()}")

    async def sample_indexes(self) -> None:
        """A blocking query alone would never see the second result of an index."""
        for name in SERVICES:
            with contextlib.suppress(RequestFailed):
                self._note_result(name, await self._request(f"GET /v1/health/service/{name}?passing"))

    def _note_result(self, name: str, response: Response) -> None:
        label = f"{name} at index {int(response.headers[b'x-consul-index'])}"
        self.results.setdefault(label, set()).add(hashlib.sha256(response.body).hexdigest())

    async def _request(self, target: str, body: bytes = b"", timeout: float | None = None) -> Response:
        response = await self._http.request(target, body, timeout)
        if response.status != 200:
            raise RequestFailed(f"{response.status} {response.body.decode(errors='replace').strip()}")
        return response

    async def put(self, path: str, body: Json | None = None) -> None:
        async def attempt() -> Response:
            try:
                return await self._request(f"PUT /v1/agent/{path}", json.dumps(body).encode() if body else b"", 60)
            except RequestFailed:
                await asyncio.sleep(RETRY_SECONDS)
                raise

        await eventually(f"{self.node.name} to accept {path}", attempt)

    async def status(self) -> Json:
        """Empty if the agent does not respond."""
        with contextlib.suppress(RequestFailed):
            return dict(json.loads((await self._request("GET /status")).body))
        return {}

    async def _route(self, _: bytes) -> None:
        self.routed = _addresses((await self._request(f"GET /v1/health/service/{WEB}?passing")).body)

    async def _follow_result(self, name: str) -> None:
        async def keep(body: bytes) -> None:
            self.blocking[name] = [body.decode()] if name == BANNER else _addresses(body)

        await self._follow(f"kv/{name}?raw&" if name == BANNER else f"health/service/{name}?passing&", keep)

    async def _follow(self, query: str, changed: Callable[[bytes], Awaitable[None]]) -> None:
        """Keeps its index after an error, because the manual says that it stays valid."""
        index, last = 0, None
        while True:
            try:
                response = await self._request(
                    f"GET /v1/{query}index={index}&wait={BLOCKING_SECONDS}s", timeout=2 * BLOCKING_SECONDS)
                # Checks have no address, so only the index reveals a new one.
                if response.body != last or self._record.has_moved_node:
                    await changed(response.body)
                index, last = int(response.headers[b"x-consul-index"]), response.body
            except RequestFailed:
                await asyncio.sleep(2 * RETRY_SECONDS)
