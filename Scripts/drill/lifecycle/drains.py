"""How the operator drains and resumes an agent's instance. The caller holds the machine's lock."""

import asyncio
import json

from ..cluster import eventually
from .production import Production
from .record import WEB, Node

RETRY_SECONDS = 0.5


async def _stored_id(system: Production, node: Node, port: int) -> str | None:
    for name, key in (await system.store.keys()).items():
        if name.startswith((f"/services/{WEB}/", f"/services/.critical/{WEB}/")):
            fields = json.loads(key.value)
            if (fields["node"], fields["Addr"]) == (node.name, f"{node.address}:{port}"):
                return name.rpartition("/")[2]
    return None


async def set_drain(system: Production, node: Node, port: int, is_drained: bool) -> None:
    verb = "drain" if is_drained else "resume"

    async def change() -> str | None:
        async with system.locks["data"]:
            name = await _stored_id(system, node, port)
            if name and await system.store.kvctl("service", verb, WEB, name).wait() == 0:
                (system.record.drains.add if is_drained else system.record.drains.discard)((node.name, port))
                return name
        await asyncio.sleep(RETRY_SECONDS)
        return None

    name = await eventually(f"the {verb} of port {port}", change)
    system.note(f"{verb} {name} of {node.name}")
