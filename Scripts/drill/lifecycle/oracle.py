"""Compares a view with the record. It knows no event, and does no I/O."""

import itertools
import json
from collections import Counter
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from ..gateway import Json
from . import greeter_oracle, greeters
from .dns import SERVFAIL
from .observer import AgentView, View
from .record import (
    BANNER, CONTENDERS, DISCOVERY, FAULT, FAULTS, FILES, LISTEN, LOCK, LOCKS, RELEASE, REPORT_CLAIMS, REPORTS,
    SERVICES, SHOP, WEB, WORKER, Record, Registration)
from .store import Key
from .unit import DOWN

Keys = dict[str, Key]
MAX_BAD_STARTS = 2
PRODUCT_KEYS = ("martlet/", "/services/.override:", "/services/.owner:")
UP_TO_DATE = "up to date"


class Finding(NamedTuple):
    subject: str
    detail: str
    topics: tuple[str, ...] = ()

    def __str__(self) -> str:
        return f"{self.subject}: {self.detail}"


def _compare(subject: str, found: object, expected: object, *topics: str) -> Iterator[Finding]:
    if found == expected:
        return
    detail = f"expected {expected}, found {found}"
    if isinstance(found, list) and isinstance(expected, list):
        parts = {"missing": Counter(expected) - Counter(found), "unexpected": Counter(found) - Counter(expected)}
        detail = "; ".join(f"{kind} {', '.join(map(str, items.elements()))}" for kind, items in parts.items() if items)
    yield Finding(subject, detail, topics)


def _under(keys: Keys, prefix: str) -> Keys:
    return {name.removeprefix(prefix): key for name, key in keys.items() if name.startswith(prefix)}


def _stored(keys: Keys, service: str) -> list[Registration]:
    """Without their IDs, which depend on the order in which nodes registered."""
    found = []
    for prefix, is_listed in ((f"/services/{service}/", True), (f"/services/.critical/{service}/", False)):
        for key in _under(keys, prefix).values():
            fields = json.loads(key.value) if key.value.startswith("{") else {"Addr": key.value}
            status = fields.get("status", "passing")
            if is_listed != (status == "passing"):
                status += f" under {prefix}"
            found.append(Registration(fields["Addr"], status, fields.get("node", "")))
    return sorted(found)


def _passing(registrations: Iterable[Registration]) -> list[str]:
    return sorted(each.address for each in registrations if each.status == "passing")


def _in_service(keys: Keys, service: str) -> list[str]:
    """A drain applies to templates at once, even if the instance's agent is cut off and cannot move its key."""
    drained = {f"/services/{service}/{name}" for name in _under(keys, f"/services/.override:{service}:drain:")}
    return _passing(_stored({name: key for name, key in keys.items() if name not in drained}, service))


def _lines(registrations: Iterable[Registration]) -> list[str]:
    return [" ".join(each).strip() for each in registrations]


def _running(view: View, *machines: str) -> list[str]:
    return [start.value for start in view.starts if start.is_running and start.machine in machines]


def _application(keys: Keys) -> list[Json]:
    return [json.loads(key.value) for key in _under(keys, "martlet/apps/shop/instances/").values()]


def is_change_stopped(view: View) -> bool:
    return any(each["state"] == "stopped" for each in _application(view.keys or {}))


def _is_trace(name: str) -> bool:
    """A killed reader's trace outlasts its status by a day."""
    return name.endswith(("#trace)", ":trace)"))


def _report(keys: Keys, subscriber: str, prefix: str) -> Key | None:
    """The latest one, because the status of a killed process stays until its lease expires."""
    reports = _under(keys, f"martlet/instances/{subscriber}/{prefix} (")
    own = [key for reader, key in reports.items() if not reader.startswith("Consul") and not _is_trace(reader)]
    return max(own, key=lambda key: key.modified, default=None)


def _reports_newest(keys: Keys, subscriber: str, prefix: str) -> bool:
    report = _report(keys, subscriber, prefix)
    newest = max((key.modified for key in _under(keys, prefix).values()), default=0)
    return report is not None and json.loads(report.value).get("revision", 0) >= newest


def _store_differences(record: Record, view: View, keys: Keys) -> Iterator[Finding]:
    permanent = {name: key.value for name, key in keys.items() if not key.lease and not name.startswith(PRODUCT_KEYS)}
    yield from _compare("keys without a lease", permanent, record.values)
    for name in SERVICES:
        yield from _compare(
            f"registrations of {name}", _lines(_stored(keys, name)), _lines(record.registrations(name)), name)
    nodes = sorted(node.name for node in record.nodes.values())
    instances = sorted(instance.name for instance in record.instances.values())
    yield from _compare("nodes", sorted(_under(keys, "/services/.node:")), nodes, WEB)
    yield from _compare(
        "application's status", sorted((each["name"], each["state"], each["available"]) for each in _application(keys)),
        [(name, "ready", True) for name in instances], SHOP)
    subscribers = {"files": FILES} | dict.fromkeys(nodes, "site/") | dict.fromkeys(instances, "/shop/")
    subscribers |= dict.fromkeys(record.greeters, greeters.SETTINGS)
    reporters = {name.partition("/")[0] for name in _under(keys, "martlet/instances/") if not _is_trace(name)}
    yield from _compare("reports of former subscribers", sorted(reporters - subscribers.keys()), [], REPORTS)
    for name, prefix in subscribers.items():
        if not _reports_newest(keys, name, prefix):
            report = (_report(keys, name, prefix) or Key("none")).value
            topics = (REPORTS, SHOP) if name in instances else (REPORTS,)
            yield Finding(f"report of {name}", f"expected the newest revision of {prefix}, found {report}", topics)
    for comparison in greeter_oracle.comparisons(record, view.greeters, keys):
        yield from _compare(comparison.subject, comparison.found, comparison.expected, *comparison.topics)
    queue = sorted(key.created for key in _under(keys, f"{LOCK}/").values())
    yield from _compare("contenders for the lock", len(queue), len(CONTENDERS), LOCKS)
    yield from _compare("tokens of running holders", _running(view, *CONTENDERS), list(map(str, queue[:1])), LOCKS)


def _agent_differences(record: Record, machine: str, agent: AgentView) -> Iterator[Finding]:
    for source, answers in {"file": agent.file, "blocking query": agent.blocking}.items():
        yield from _compare(f"{machine}, {source}, {BANNER}", answers.get(BANNER), [record.values[BANNER]])
    for source, answers in {"file": agent.file, "blocking query": agent.blocking, "SRV": agent.srv}.items():
        for name in SERVICES:
            expected = _passing(record.registrations(name))
            yield from _compare(f"{machine}, {source}, {name}", answers.get(name), expected, name, DISCOVERY)
    web, node, status = _passing(record.registrations(WEB)), record.nodes[machine], agent.status
    hosts = sorted({address.partition(":")[0] for address in web})
    yield from _compare(f"{machine}, A, {WEB}", agent.hosts, hosts, WEB, DISCOVERY)
    yield from _compare(f"{machine}, unit", agent.unit, record.values[LISTEN], LISTEN)
    yield from _compare(f"{machine}, watcher of all checks", agent.routed, web, WEB, DISCOVERY)
    yield from _compare(f"{machine}, status", (status.get("store"), status.get("faults")), ("reachable", []))
    states = [each["state"] for each in status.get("templates", [])]
    # The file changes for as long as any service does.
    topics = SERVICES if states == ["installing a new file"] else ()
    yield from _compare(f"{machine}, status of its file", states, [UP_TO_DATE], DISCOVERY, *topics)
    yield from _compare(
        f"{machine}, status of its services",
        sorted((each["address"], each["status"], each["registered"]) for each in status.get("services", [])),
        sorted((f"{node.address}:{port}", node.status(port), True) for port in node.services), WEB)


def differences(record: Record, view: View) -> Iterator[Finding]:
    """What must be gone soon after the last event."""
    for machine, code in view.exits.items():
        yield Finding(machine, f"exited with {code}")
    if view.keys is None:
        yield Finding("store", "no response")
    else:
        yield from _store_differences(record, view, view.keys)
    for machine in record.instances:
        yield from _compare(f"programs of {machine}", _running(view, machine), [record.values[RELEASE]], SHOP)
    yield from _compare("programs of worker", len(_running(view, "worker", "worker-copy")), 1, WORKER)
    yield from _compare("watched directory", view.files, record.values_under(FILES))
    for machine in record.nodes:
        yield from _agent_differences(record, machine, view.agents[machine])


def _false_agent_claims(record: Record, keys: Keys | None, machine: str, agent: AgentView) -> Iterator[Finding]:
    if agent.status.get("store") == "reachable" and (record.is_store_down or machine in record.cut_off):
        yield Finding(f'{machine} says "reachable"', "no member can be reached")
    if any(each["state"] == UP_TO_DATE for each in agent.status.get("templates", [])):
        claim = f'{machine} says "{UP_TO_DATE}"'
        yield from _compare(f"{claim}, {BANNER}", agent.file.get(BANNER), [record.values[BANNER]])
        for name in SERVICES:
            if keys is not None:
                yield from _compare(f"{claim}, {name}", agent.file.get(name), _in_service(keys, name), DISCOVERY)
    for each in agent.status.get("services", []):
        claimed = Registration(each["address"], each["status"], agent.status["node"])
        if (claimed.node, int(claimed.address.rpartition(":")[2])) in record.drains:
            continue  # The agent's status shows an instance's own health.
        if keys is not None and each["registered"] and claimed not in _stored(keys, WEB):
            yield Finding(
                f'{machine} says "registered", {claimed.address} {claimed.status}',
                f"the store has {_lines(_stored(keys, WEB))}")


def false_claims(record: Record, view: View) -> Iterator[Finding]:
    """What must never last, not even during a fault.

    A lease may expire then, so claims about registrations are compared with the store's keys.
    """
    for machine, agent in view.agents.items():
        yield from _false_agent_claims(record, view.keys, machine, agent)
        if agent.unit == DOWN:
            yield Finding(
                f"{machine} leaves its unit down",
                f"it can run with its previous file; the agent reports {agent.unit_status}")
    keys = view.keys or {}
    available = {each["name"] for each in _application(keys) if each["available"]}
    for machine, instance in record.instances.items():
        values = _running(view, machine)
        if instance.name in available and not (values and instance.address in _passing(_stored(keys, SHOP))):
            yield Finding(f'{machine} says "available"', "it is not registered" if values else "no program runs")
        if _reports_newest(keys, instance.name, "/shop/"):
            yield from _compare(
                f"{machine} reports the newest revision", values, [record.values[RELEASE]], SHOP, REPORT_CLAIMS)
    if len(leaders := greeter_oracle.leaders(view.greeters)) > 1:
        yield Finding("two greeters lead", str(leaders))
    if _reports_newest(keys, "files", FILES):
        # Only the keys that exist: the revision of a deletion is unknown.
        expected = record.values_under(FILES)
        yield from _compare(
            "files reports the newest revision", {n: view.files.get(n) for n in expected}, expected, REPORT_CLAIMS)


def _leases(view: View) -> set[int]:
    return {
        key.lease for name, key in (view.keys or {}).items()
        if name.startswith(("/services/.node:", f"/services/{WORKER}/", "martlet/apps/shop/instances/"))
        or key.lease and name.startswith(greeters.INSTANCE_KEYS)}


def needless_losses(record: Record, first: View, view: View) -> Iterator[Finding]:
    """What must not happen while all events are routine."""
    if record.is_undisturbed and view.keys is not None:
        yield from _compare("locks lost to routine events", view.lost_locks[len(first.lost_locks):], [])
        yield from _compare("leases lost to routine events", len(_leases(first) - _leases(view)), 0)


def unread_values(view: View) -> set[str]:
    """The bad value, if no instance is registered. By the manual, new ones then start with it, without turns."""
    keys = view.keys or {}
    return {keys[FAULT].value} if FAULT in keys and not _application(keys) else set()


def spreading_values(view: View, unread: Iterable[str] = ()) -> Iterator[Finding]:
    for value, count in Counter(start.value for start in view.starts if start.value.startswith(FAULTS)).items():
        if count > MAX_BAD_STARTS and not value.startswith(tuple(unread)):
            yield Finding(f"bad value {value}", f"{count} programs started with it")


def wrong_answers(view: View) -> Iterator[Finding]:
    for machine, agent in view.agents.items():
        if agent.ipv6 == [SERVFAIL]:
            yield Finding(f"{machine}, AAAA", "SERVFAIL for a name that has A records")
        if agent.reused_indexes:
            yield Finding(f"{machine}, indexes", f"two results for {', '.join(agent.reused_indexes)}")


def falling_tokens(view: View) -> Iterator[Finding]:
    holders = [start for start in view.starts if start.machine in CONTENDERS]
    for earlier, later in itertools.pairwise(holders):
        if int(later.value) <= int(earlier.value):
            yield Finding("fencing tokens", f"{later.machine} got {later.value} after {earlier.value}")
