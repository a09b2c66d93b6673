"""What all clients connect to: a balancer, behind a relay that can cut off single clients."""

from collections.abc import Callable, Mapping

from ..balancer import Balancer
from ..network import Network
from ..system import connection_owner, reserve_port
from .store import Store


class Front(Balancer):
    probe_interval_seconds = 1

    def __init__(self, store: Store, pids: Callable[[], Mapping[str, int]]) -> None:
        # A member's port changes with its machine, so the balancer knows it by its position.
        super().__init__(store.cluster.resources, list(range(len(store.cluster.members))), "/readyz")
        self._store = store
        self._network = Network(lambda port, own: connection_owner(port, own, pids()), lambda source, target: 0)
        self._ports: dict[str, int] = {}
        self.url = self._reserve()
        """For clients without a profile. It never changes."""
        self.profile_urls = [self._reserve()]

    def _reserve(self) -> str:
        port = reserve_port(self._resources)
        url = f"https://127.0.0.1:{port}"
        self._ports[url] = port
        return url

    async def open(self) -> None:
        await super().open()
        for url in self._ports:
            await self.route(url, self.port)
        self._resources.callback(self._network.close)
        self.balance()

    async def route(self, url: str, port: int) -> None:
        await self._network.listen(url, self._ports[url], port)

    async def add_address(self) -> str:
        url = self._reserve()
        await self.route(url, self.port)
        return url

    def retire(self, url: str) -> None:
        self._network.refuse(url)
        for end in list(self._network.ends):
            if end.member == url:
                end.abort()

    async def _choose(self) -> int:
        return self._store.cluster.members[await super()._choose()].client.port

    async def _is_ready(self, position: int) -> bool:
        return await self._store.is_ready(self._store.cluster.members[position])

    def cut(self, machines: list[str]) -> None:
        self._network.partition(machines, list(self._ports))

    def heal(self) -> None:
        self._network.heal()

    def reset_connections(self) -> None:
        for end in list(self._network.ends):
            end.abort()
