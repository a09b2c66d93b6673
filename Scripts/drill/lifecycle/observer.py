"""Collects what a user of the system can see, without judging it."""

import contextlib
from dataclasses import dataclass, field

from ..gateway import Json, RequestFailed
from . import dns
from .agent import Agent
from .greeters import GreeterView
from .processes import Start, read_file
from .production import Production
from .record import CONTENDERS, SERVICES, WEB
from .store import Key


@dataclass
class AgentView:
    status: Json
    file: dict[str, list[str]]
    """The sorted words after each line's first word."""
    blocking: dict[str, list[str]]
    routed: list[str]
    srv: dict[str, list[str]]
    hosts: list[str]
    """The A records of the agents' own service."""
    ipv6: list[str]
    """The result for AAAA, if the name had A records both before and after."""
    unit: str
    reused_indexes: list[str]
    unit_status: list[Json] = field(default_factory=list)
    """The agent's own account of the unit's file, which explains a finding."""


@dataclass
class View:
    keys: dict[str, Key] | None
    """None if the store does not respond."""
    agents: dict[str, AgentView]
    files: dict[str, str]
    starts: list[Start]
    exits: dict[str, int]
    lost_locks: list[str]
    greeters: dict[str, GreeterView] = field(default_factory=dict)


async def _look_up_both(agent: Agent) -> tuple[list[str], list[str]]:
    before, ipv6, hosts = [await dns.look_up(agent.dns_port, WEB, kind) for kind in (dns.A, dns.AAAA, dns.A)]
    is_known = before == hosts and hosts not in ([], [dns.SERVFAIL], [dns.NO_RESPONSE])
    return hosts, ipv6 if is_known else []


async def _observe_agent(agent: Agent, asks_srv: bool) -> AgentView:
    status = await agent.status()
    templates = status.get("templates", [])
    unit_status = [each for each in templates if each["file"] == str(agent.unit.file)]
    status["templates"] = [each for each in templates if each not in unit_status]
    lines = [line.split() for line in read_file(agent.rendered).splitlines()]
    await agent.sample_indexes()
    hosts, ipv6 = await _look_up_both(agent)
    return AgentView(
        status, {words[0]: sorted(words[1:]) for words in lines if words}, dict(agent.blocking), agent.routed,
        {name: await dns.look_up(agent.dns_port, name, dns.SRV) for name in SERVICES if asks_srv},
        hosts, ipv6, agent.unit.value(), [label for label, bodies in agent.results.items() if len(bodies) > 1],
        unit_status)


async def observe(system: Production, asks_srv: bool) -> View:
    for member in system.store.cluster.members:
        if not system.locks["members"].locked():
            member.require_no_crash()
    keys = None
    with contextlib.suppress(RequestFailed):
        keys = await system.store.keys()
    return View(
        keys, {machine: await _observe_agent(agent, asks_srv) for machine, agent in list(system.agents.items())},
        {path.name: read_file(path) for path in (system.directory / "files").glob("[!.]*")}, system.journal.starts(),
        {machine: code for machine, process in system.processes.items()
         if machine not in CONTENDERS and (code := process.child.poll()) is not None},
        list(system.lost_locks), system.greeters.observe())
