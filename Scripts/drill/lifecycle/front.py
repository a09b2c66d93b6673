"""The one address that all clients know: a balancer, behind a relay that can cut off single clients."""

from collections.abc import Callable, Mapping

from ..balancer import Balancer
from ..network import Network
from ..system import connection_owner, reserve_port
from .store import Store

FRONT = "front"


class Front(Balancer):
    probe_interval_seconds = 1

    def __init__(self, store: Store, pids: Callable[[], Mapping[str, int]]) -> None:
        super().__init__(store.cluster.resources, [member.client.port for member in store.cluster.members], "/readyz")
        self._store = store
        self._relay_port = reserve_port(self._resources)
        self._network = Network(lambda port, own: connection_owner(port, own, pids()), lambda source, target: 0)
        self.url = f"https://127.0.0.1:{self._relay_port}"

    async def open(self) -> None:
        await super().open()
        await self._network.listen(FRONT, self._relay_port, self.port)
        self._resources.callback(self._network.close)
        self.balance()

    async def _is_ready(self, port: int) -> bool:
        return await self._store.is_ready(port)

    def cut(self, machines: list[str]) -> None:
        self._network.partition(machines, [FRONT])

    def heal(self) -> None:
        self._network.heal()

    def reset_connections(self) -> None:
        for end in list(self._network.ends):
            end.abort()
