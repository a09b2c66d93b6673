"""What can happen to the system. An event acts, updates the record, and returns when its cause has ended."""

import asyncio
import contextlib
import copy
import secrets
import shutil
import signal
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from random import Random

from .. import Unavailable
from ..cluster import Member, eventually
from ..gateway import encode, revision_of
from .access import agent_role
from .agent import CHECK_SECONDS
from .drains import set_drain
from .production import AGENTS, INSTANCES, MACHINES, ROLES, Production
from .record import (
    AGENT_LEASE, AGENT_TTL_SECONDS, BANNER, CONTENDERS, DATABASE, FAULT, FAULTS, FILES, KVCTL_LEASE, LISTEN, LOCK,
    LOCK_LEASE, RELEASE, RELOAD, RESTORED, RESTORED_REPORTS, ROLLING, TURN_SECONDS, UNUSABLE, Service)

Action = Callable[[Production, Random], Awaitable[None]]
BEYOND_TTL_SECONDS = AGENT_TTL_SECONDS + 4
# Longer than a unit may stay down, after the retries that could exhaust its start limit.
UNUSABLE_SECONDS = 24
# Every client makes a request within this time, if only to renew its lease.
CONTACT_SECONDS = AGENT_TTL_SECONDS / 3 + 1


@dataclass(frozen=True)
class Event:
    name: str
    description: str
    act: Action
    is_routine: bool
    """Whether it must cost no lock and no lease."""


EVENTS: dict[str, Event] = {}


def event(description: str, is_routine: bool = False) -> Callable[[Action], Action]:
    def register(act: Action) -> Action:
        name = act.__name__.replace("_", "-")
        EVENTS[name] = Event(name, description, act, is_routine)
        return act

    return register


def _some(random: Random, names: Sequence[str]) -> list[str]:
    """Half of the time, all of them."""
    return sorted(random.sample(names, random.choice([len(names), random.randint(1, len(names))])))


def _duration(random: Random) -> int:
    """Shorter than a renewal interval, shorter than every TTL, between the TTLs, or beyond them."""
    return random.choice([2, 6, 12, BEYOND_TTL_SECONDS])


@contextlib.asynccontextmanager
async def _holding(system: Production, *names: str) -> AsyncIterator[None]:
    async with contextlib.AsyncExitStack() as stack:
        for name in names:
            await stack.enter_async_context(system.locks[name])
        yield


# Values, services and health


@event("keys of the templates and the directory are written or deleted", is_routine=True)
async def values(system: Production, random: Random) -> None:
    number = next(system.numbers)
    changes: dict[str, str | None] = {BANNER: f"v{number}", f"{FILES}main": f"v{number}"}
    for key in (f"{FILES}{random.randrange(2)}", f"/services/{DATABASE}/{random.randrange(2)}"):
        changes[key] = None if key in system.record.values else f"127.0.0.1:{number}"
    changes |= system.greeters.changes(number)
    for key, value in changes.items():
        await system.write(key, value)
    system.note(f"wrote {changes}")


@event("the application gets a new value, and restarts in turns", is_routine=True)
async def release(system: Production, random: Random) -> None:
    system.record.waits.add(ROLLING)
    await system.write(RELEASE, f"v{next(system.numbers)}")
    system.note(f"released {system.record.values[RELEASE]}")


@event("an agent gains a service and may lose one, by file or Consul API", is_routine=True)
async def services(system: Production, random: Random) -> None:
    for machine in _some(random, AGENTS):
        async with system.locks[machine]:
            agent, port = system.agents[machine], next(system.numbers)
            if random.random() < 0.7:
                old = random.choice(sorted(agent.node.services))
                system.note(f"{machine} loses the service on port {old}")
                if not agent.node.services.pop(old).is_in_file:
                    await agent.put(f"service/deregister/w{old}")
            service = agent.node.services[port] = Service(is_in_file=random.random() < 0.5)
            system.note(f"{machine} gains a service on port {port}, by {'file' if service.is_in_file else 'API'}")
            agent.write_services()
            if not service.is_in_file:
                await agent.register(port)


async def _toggle_health(system: Production, random: Random, machine: str) -> None:
    agent = system.agents[machine]
    port, service = random.choice(list(agent.node.services.items()))
    service.is_healthy = not service.is_healthy
    system.note(f"port {port} of {machine} {'recovers' if service.is_healthy else 'fails'}")
    if not service.is_in_file:
        await agent.put(f"check/{'pass' if service.is_healthy else 'fail'}/service:w{port}")


@event("a check fails or recovers on each agent", is_routine=True)
async def health(system: Production, random: Random) -> None:
    for machine in AGENTS:
        async with system.locks[machine]:
            await _toggle_health(system, random, machine)


async def _toggle_maintenance(system: Production, machine: str) -> None:
    async with system.locks[machine]:
        node = system.record.nodes[machine]
        node.is_in_maintenance = not node.is_in_maintenance
        system.note(f"{machine} {'enters' if node.is_in_maintenance else 'leaves'} maintenance")
        await system.agents[machine].put(f"maintenance?enable={str(node.is_in_maintenance).lower()}")


@event("a node enters or leaves maintenance", is_routine=True)
async def maintenance(system: Production, random: Random) -> None:
    for machine in _some(random, AGENTS):
        await _toggle_maintenance(system, machine)


@event("instances are drained", is_routine=True)
async def drain(system: Production, random: Random) -> None:
    for machine in _some(random, AGENTS):
        async with system.locks[machine]:
            node = system.record.nodes[machine]
            await set_drain(system, node, random.choice(sorted(node.services)), True)


@event("a value passes the agents' check, their units cannot start with it, and it is corrected", is_routine=True)
async def reload_failed(system: Production, random: Random) -> None:
    async with system.locks["fault"]:
        for value, seconds in ((UNUSABLE, UNUSABLE_SECONDS), (f"v{next(system.numbers)}", 0)):
            await system.write(LISTEN, value)
            system.note(f"the units get the value {value}")
            await asyncio.sleep(seconds)
        system.record.waits.add(RELOAD)


@event("the lock's holder finishes, and queues again", is_routine=True)
async def handover(system: Production, random: Random) -> None:
    for holder in system.journal.running(*CONTENDERS):
        system.note(f"{holder.machine} finishes with token {holder.value}")
        holder.end()


# The store


@event("a snapshot is saved, and then values, services and health change", is_routine=True)
async def backup(system: Production, random: Random) -> None:
    async with _holding(system, "fault", "members", "data"):
        await system.store.back_up()
        system.backed_up_values = dict(system.record.values)
        system.backed_up_drains = set(system.record.drains)
        system.note("saved a backup")
    for change in (values, services, health, handover):
        await change(system, random)


@contextlib.asynccontextmanager
async def _store_stopped(system: Production) -> AsyncIterator[None]:
    async with _holding(system, "members", "data"):
        await system.store.stop()
        system.note("killed all members")
        system.record.is_store_down = True
        yield
        system.record.is_store_down = False
        await system.store.start()
        await system.store.apply_access()
        await system.store.all_voting()
        system.note("all members serve")


@event("the last backup is restored, and later changes of users are repeated")
async def restore(system: Production, random: Random) -> None:
    async with _store_stopped(system):
        await system.store.restore()
        record = system.record
        record.waits |= {RESTORED, RESTORED_REPORTS, LOCK_LEASE, *system.former_leases}
        if record.values[RELEASE] != system.backed_up_values[RELEASE]:
            record.waits.add(ROLLING)
        record.values = dict(system.backed_up_values)
        record.drains = set(system.backed_up_drains)
        system.note("restored the backup")


@event("all members are down for longer than every TTL")
async def outage(system: Production, random: Random) -> None:
    async with _store_stopped(system):
        await asyncio.sleep(BEYOND_TTL_SECONDS)


@event("clients are cut off, while values change and the history is compacted")
async def compaction(system: Production, random: Random) -> None:
    machines = _some(random, (*MACHINES, *system.greeters.machines))
    seconds = _duration(random)
    resets = random.random() < 0.5
    async with system.locks["front"]:
        system.note(f"cut off {', '.join(machines)} for {seconds} s")
        system.front.cut(machines)
        system.record.cut_off = set(machines)
        await values(system, random)
        await asyncio.sleep(seconds)
        async with system.locks["data"]:
            revision = revision_of(await system.store.call("kv/range", {"key": encode(BANNER)}))
            await system.store.call("kv/compaction", {"revision": revision})
        if resets:
            system.front.reset_connections()
        system.front.heal()
        system.record.cut_off = set()
        system.note(f"compacted at {revision}, and ended the cut{' with a reset' if resets else ''}")


@contextlib.asynccontextmanager
async def _impairing(system: Production, member: Member, state: str) -> AsyncIterator[None]:
    async with system.locks["members"]:
        # A write that waited in this member could take effect after a later one.
        async with system.locks["data"]:
            system.store.impaired = member
        system.note(f"{member.name} is {state}")
        yield
        await system.store.serving()
        system.store.impaired = None
        system.note(f"{member.name} serves")


@event("SIGSTOP to a member")
async def member_frozen(system: Production, random: Random) -> None:
    member = random.choice(system.store.cluster.members)
    async with _impairing(system, member, "frozen"):
        member.send(signal.SIGSTOP)
        await asyncio.sleep(_duration(random))
        member.send(signal.SIGCONT)


@event("a member's syncs do not return while values change; without seccomp, it is frozen")
async def member_stalled(system: Production, random: Random) -> None:
    if not (gate := system.sync_gate):
        return await member_frozen(system, random)
    async with _impairing(system, system.store.cluster.members[0], "stalled"):
        gate.is_hung = True
        await asyncio.gather(asyncio.sleep(_duration(random)), values(system, random))
        gate.is_hung = False


@event("a member loses its disk, and is replaced")
async def member_replaced(system: Production, random: Random) -> None:
    member = random.choice(system.store.cluster.members)
    async with _impairing(system, member, "replaced"):
        await system.store.replace(member)


@event("every member moves to a new machine, and so does the address in the profiles")
async def machines_exchanged(system: Production, random: Random) -> None:
    members = system.store.cluster.members
    for member in random.sample(members, len(members)):
        async with _impairing(system, member, "moving"):
            await system.store.replace(member, moves=True)
    async with _holding(system, "front", "users", "members"):
        (old,) = system.front.profile_urls
        system.list_endpoints(await system.front.add_address())
        system.front.retire(old)
        system.note(f"the profiles list {system.front.profile_urls[0]}, and {old} is gone")
        await asyncio.sleep(CONTACT_SECONDS)


@event("staging runs at a retired address during a rolling restart; it has a round of its own")
async def address_reused(system: Production, random: Random) -> None:
    store, front, name = system.store, system.front, f"staging-{next(system.numbers)}"
    (old,), new = front.profile_urls, await front.add_address()
    async with store.staging(name) as staging:
        revision = revision_of(await store.call("kv/put", {"key": encode(RELEASE), "value": encode(name)}, staging))
        system.list_endpoints(new, old)
        front.retire(old)
        await front.route(old, staging.client.port)
        system.note(f"{name} serves at {old}, which the profiles still list")
        await asyncio.sleep(CONTACT_SECONDS)
        for member in random.sample(store.cluster.members, len(store.cluster.members)):
            async with _impairing(system, member, "restarting"):
                await store.cluster.stop(member, signal.SIGTERM)
                await store.cluster.start(member)
        await asyncio.sleep(CONTACT_SECONDS)
        keys = await eventually(f"the keys of {name}", lambda: store.keys(staging))
        system.list_endpoints(new)
        front.retire(old)
    if written := [key for key in keys if keys[key].modified > revision]:
        raise Unavailable(f"clients wrote to {name}: {', '.join(written)}")
    if misled := [start.machine for start in system.journal.starts() if start.value == name]:
        raise Unavailable(f"programs ran with the values of {name}: {', '.join(misled)}")


async def _leased_keys(system: Production, prefixes: list[str]) -> dict[str, int]:
    keys = await eventually("the keys", system.store.keys)
    return {name: key.lease for name, key in keys.items() if key.lease and name.startswith(tuple(prefixes))}


# Their owners may read them, which restoring a deleted key needs.
READABLE = (
    "/services/web/", "/services/.", "/services/shop/", "/services/worker/", "martlet/apps/", f"{LOCK}/",
    "/services/greeter/", "greeter/election/")


@event("clients' leases are revoked")
async def lease_revoked(system: Production, random: Random) -> None:
    prefixes = _some(random, (*READABLE, "martlet/instances/"))
    async with system.locks["data"]:
        for lease in dict.fromkeys((await _leased_keys(system, prefixes)).values()):
            await system.store.call("lease/revoke", {"ID": str(lease)})
    system.note(f"revoked the leases under {', '.join(prefixes)}")


@event("clients' keys are deleted")
async def key_deleted(system: Production, random: Random) -> None:
    prefixes = _some(random, READABLE)
    async with system.locks["data"]:
        for key in await _leased_keys(system, prefixes):
            await system.store.call("kv/deleterange", {"key": encode(key)})
    system.note(f"deleted the leased keys under {', '.join(prefixes)}")


# Credentials


@event("users lose their role, and get it back")
async def role_removed(system: Production, random: Random) -> None:
    roles, access = _some(random, ROLES), system.store.access
    async with system.locks["users"]:
        for has_role in (False, True):
            for role in roles:
                access.users[access.user_of(role)].has_role = has_role
            await system.apply_access()
            system.note(f"{'gave back' if has_role else 'removed'} the roles {', '.join(roles)}")
            await asyncio.sleep(0 if has_role else _duration(random))


@event("passwords change, and the profiles follow later")
async def password_changed(system: Production, random: Random) -> None:
    roles, access = _some(random, ROLES), system.store.access
    async with system.locks["users"]:
        for role in roles:
            access.users[access.user_of(role)].password = secrets.token_hex(8)
        await system.apply_access()
        system.note(f"changed the passwords of {', '.join(roles)}")
        await asyncio.sleep(_duration(random))
        for role in roles:
            system.write_profile(role)
        system.note("updated the profiles")


@event("the profiles get a second user with the same role, and the first is deleted", is_routine=True)
async def user_rotated(system: Production, random: Random) -> None:
    async with system.locks["users"]:
        for role in _some(random, ROLES):
            old = system.store.access.user_of(role)
            await system.add_user(role)
            del system.store.access.users[old]
            await system.apply_access()
            system.note(f"replaced the user {old}")


async def _rotate(system: Production, replaces_authority: bool) -> None:
    """The steps of docs/guides/rotation.md. Established connections would hide a client that missed them."""
    certificates = system.store.certificates
    async with system.locks["members"]:
        for step in [certificates.add_authority] * replaces_authority + [certificates.renew, certificates.retire]:
            await step()
            system.store.load_certificates()
            await asyncio.sleep(1)
        system.front.reset_connections()
        system.note(f"replaced {'the CA and ' * replaces_authority}all certificates, and reset the connections")


@event("certificates are renewed, the old ones revoked, and connections reset", is_routine=True)
async def certificate_rotated(system: Production, random: Random) -> None:
    await _rotate(system, replaces_authority=False)


@event("the same with a new CA", is_routine=True)
async def ca_rotated(system: Production, random: Random) -> None:
    await _rotate(system, replaces_authority=True)


@event("authentication is enabled; such a seed starts without it", is_routine=True)
async def auth_enabled(system: Production, random: Random) -> None:
    system.store.access.is_enabled = True
    await system.apply_access()
    system.note("enabled authentication")


# Clients


async def _stop(system: Production, random: Random, machine: str) -> None:
    number = random.choice([signal.SIGTERM, signal.SIGKILL])
    system.note(f"{number.name} to {machine}")
    # During a fault, even a client that gets TERM leaves its lease behind.
    wait = AGENT_LEASE if machine.removesuffix("-old") in system.agents else KVCTL_LEASE
    system.record.waits.add(wait)
    system.former_leases.add(wait)
    await system.stop(machine, number)


@event("clients are stopped or killed, and started again")
async def client_restarted(system: Production, random: Random) -> None:
    for machine in _some(random, (*AGENTS, random.choice(INSTANCES), "files", "worker", *system.greeters.machines)):
        async with system.locks[machine]:
            await _stop(system, random, machine)
            system.start(machine)


@contextlib.asynccontextmanager
async def _cut_off(system: Production, machine: str) -> AsyncIterator[None]:
    async with system.locks["front"]:
        system.front.cut([machine])
        system.record.cut_off = {machine}
        yield
        system.front.heal()
        system.record.cut_off = set()
        system.note(f"{machine} can reach the cluster")


async def _snapshot(system: Production, machine: str, source: Path, target: Path) -> None:
    """As a disk snapshot, the copy is from one instant."""
    process = system.processes[machine].child
    process.send_signal(signal.SIGSTOP)
    await asyncio.sleep(0.1)
    shutil.copytree(source, target)
    process.send_signal(signal.SIGCONT)


async def _responding(system: Production, machine: str) -> None:
    async def status() -> bool | None:
        return bool(await system.agents[machine].status()) or None

    await eventually(f"{machine} to respond", status)


@event("an agent starts with or without its state, address, cluster, a drain and its running predecessor")
async def agent_recreated(system: Production, random: Random) -> None:
    machine, number = random.choice(AGENTS), next(system.numbers)
    is_drained, loses_state, moves, is_cut_off = (random.random() < 0.6 for _ in range(4))
    overlaps = moves and random.random() < 0.5
    async with system.locks[machine]:
        agent = system.agents[machine]
        await _responding(system, machine)
        if is_drained:
            await set_drain(system, agent.node, random.choice(sorted(agent.node.services)), True)
        async with _cut_off(system, machine) if is_cut_off else contextlib.nullcontext():
            state = agent.directory / f"state-{number}" if loses_state or overlaps else agent.state
            if overlaps:
                if not loses_state:
                    await _snapshot(system, machine, agent.state, state)
                system.processes[f"{machine}-old"] = system.processes.pop(machine)
            else:
                await _stop(system, random, machine)
            agent.state = state
            if moves:
                system.record.has_moved_node = True
                agent.node.address = f"127.0.{number >> 8}.{number & 255}"
            system.note(f"{machine} starts at {agent.node.address}: {loses_state=}, {is_cut_off=}, {overlaps=}")
            system.start(machine)
            await asyncio.sleep(random.uniform(3, 8))
            if overlaps:
                await _stop(system, random, f"{machine}-old")
        if overlaps:
            # The manual: the node's report can end with the other copy, until the next change.
            await system.write(BANNER, f"v{next(system.numbers)}")
        if loses_state:
            await agent.register_again()


@event("a second agent starts with the same state directory, and must exit", is_routine=True)
async def agent_doubled(system: Production, random: Random) -> None:
    machine = random.choice(AGENTS)
    async with system.locks[machine]:
        await _responding(system, machine)
        system.note(f"{machine} is started a second time")
        if (code := await system.launch(machine).wait()) != 1:
            raise Unavailable(f"the second {machine} exited with {code}")


@event("an agent starts from its cache, and misses the store's only write; it has a round of its own")
async def quiet_store(system: Production, random: Random) -> None:
    machine, other = random.sample(AGENTS, 2)

    async def has_noticed() -> bool | None:
        return (await system.agents[machine].status()).get("store", "reachable") != "reachable" or None

    async with _holding(system, *AGENTS):
        # The cache then has the store's last revision.
        await system.write(f"/services/{DATABASE}/0", f"127.0.0.1:{next(system.numbers)}")
        await asyncio.sleep(2)
        async with _cut_off(system, machine):
            await _stop(system, random, machine)
            system.start(machine)
            await _toggle_health(system, random, other)
            await asyncio.sleep(CHECK_SECONDS)
            await eventually(f"{machine} to notice the outage", has_noticed)
            await system.agents[machine].sample_indexes()


@event("a value crashes or hangs the application, instances restart, and it is deleted")
async def bad_value(system: Production, random: Random) -> None:
    async with system.locks["fault"]:
        await system.write(FAULT, f"{random.choice(FAULTS)}{next(system.numbers)}-")
        system.note(f"wrote the bad value {system.record.values[FAULT]}")
        for machine in _some(random, INSTANCES):
            await asyncio.sleep(random.uniform(0, TURN_SECONDS))
            async with system.locks[machine]:
                await _stop(system, random, machine)
                system.start(machine)
        await asyncio.sleep(TURN_SECONDS)
        system.record.waits.add(ROLLING)
        await system.write(FAULT, None)
        system.note("deleted the bad value")


@event("an agent or an instance restarts with its state and a new name")
async def client_renamed(system: Production, random: Random) -> None:
    for machine in _some(random, (random.choice(AGENTS), random.choice(INSTANCES))):
        async with system.locks[machine]:
            name = f"{machine}-{next(system.numbers)}"
            if machine in AGENTS:
                system.store.access.roles[machine] |= agent_role(name)
                await system.apply_access()
            await _stop(system, random, machine)
            (system.record.nodes.get(machine) or system.record.instances[machine]).name = name
            system.note(f"{machine} starts as {name}")
            system.start(machine)


@event("a copy of an agent's machine starts with a new name and address")
async def agent_cloned(system: Production, random: Random) -> None:
    original, number = random.choice(AGENTS), next(system.numbers)
    async with system.locks[original]:
        agent = system.agents[original]
        node = copy.deepcopy(agent.node)
        node.name, node.address = f"clone-{number}", f"127.0.{number >> 8}.{number & 255}"
        await _snapshot(system, original, agent.directory, system.directory / node.name)
        state = system.directory / node.name / agent.state.name
    await system.add_agent(node.name, node)
    system.agents[node.name].state = state
    system.note(f"{node.name} starts as a copy of {original}")
    system.start(node.name)


@event("a second `lease run` takes the key over, and ends")
async def worker_cloned(system: Production, random: Random) -> None:
    async with system.locks["worker-copy"]:
        system.note("worker-copy starts")
        system.start("worker-copy")
        await asyncio.sleep(random.uniform(2, 6))
        await _stop(system, random, "worker-copy")


async def _change_everything(system: Production, random: Random) -> None:
    for machine, node in list(system.record.nodes.items()):
        if machine not in AGENTS:
            await _stop(system, random, machine)
            system.agents.pop(machine).close()
            del system.record.nodes[machine]
            continue
        for port in node.services:
            if (node.name, port) in system.record.drains:
                await set_drain(system, node, port, False)
        if node.is_in_maintenance:
            await _toggle_maintenance(system, machine)
    for change in (release, values, services, health, handover):
        await change(system, random)


# A client that has stopped watching or renewing looks right until something changes, or a TTL has
# passed. The release takes longer than every TTL.
LAST = Event(
    "last-changes", "clones, drains and maintenance end, and everything changes", _change_everything, is_routine=True)
