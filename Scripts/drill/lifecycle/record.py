"""The drill's record of its own actions. Nothing in it is read from the product."""

from dataclasses import dataclass, field
from typing import NamedTuple

# The product's documented defaults. The drill sets none of them.
AGENT_TTL_SECONDS, KVCTL_TTL_SECONDS, TURN_SECONDS, RESTORE_GRACE_SECONDS = 15, 10, 2 + 5, 15

RELEASE, BANNER, FILES, LOCK = "/shop/release", "site/banner", "/files/", "locks/job"
# While this key exists, a program that starts crashes or hangs.
FAULT, FAULTS = "/shop/fault", ("crash", "hang")
# The agents render it for a unit. Such a value passes their check, but the unit cannot start with it.
LISTEN, UNUSABLE = "unit/listen", "unusable"
START_LIMIT, START_LIMIT_SECONDS = 5, 10
# Registered by the agents, `kvctl run`, `kvctl lease run` and the operator.
SERVICES = WEB, SHOP, WORKER, DATABASE = "web", "shop", "worker", "db"
# A service's name is a topic too.
DISCOVERY, LOCKS, REPORTS, REPORT_CLAIMS = "discovery", "locks", "reports", "claims of reports"
WORKER_ADDRESS = "127.0.0.1:7000"
CONTENDERS = ("job-1", "job-2")
# The Swift example: its program, role and topic.
GREETER = "greeter"


class Wait(NamedTuple):
    """A delay that the manual promises. It is part of the cause, for findings on these topics only."""

    reason: str
    seconds: float
    topics: tuple[str, ...]


ROLLING = Wait("three turns", 3 * TURN_SECONDS, (SHOP,))
RESTORED = Wait("known instances stay after a restore", RESTORE_GRACE_SECONDS, (DISCOVERY,))
# A restore gives them their full TTL, and a subscriber that is denied or cut off cannot correct its own.
RESTORED_REPORTS = Wait("the backup's reports expire", 15, (REPORT_CLAIMS,))
AGENT_LEASE = Wait("a former agent's lease expires", AGENT_TTL_SECONDS, (WEB, REPORTS))
KVCTL_LEASE = Wait("a former kvctl's or greeter's lease expires", KVCTL_TTL_SECONDS, (SHOP, WORKER, REPORTS, GREETER))
LOCK_LEASE = Wait("a former contender's lease expires", KVCTL_TTL_SECONDS, (LOCKS,))
RELOAD = Wait("the start limit has room again", START_LIMIT_SECONDS, (LISTEN,))


class Registration(NamedTuple):
    address: str
    status: str = "passing"
    node: str = ""


@dataclass
class Service:
    is_in_file: bool
    """If so it has an HTTP check. Otherwise it is registered through the Consul API, with a TTL check."""
    is_healthy: bool = True


@dataclass
class Node:
    name: str
    address: str
    services: dict[int, Service] = field(default_factory=dict)
    """By port."""
    is_in_maintenance: bool = False

    def status(self, port: int) -> str:
        return "maintenance" if self.is_in_maintenance else "passing" if self.services[port].is_healthy else "critical"


@dataclass
class Instance:
    name: str
    address: str


@dataclass
class Record:
    values: dict[str, str] = field(default_factory=dict)
    """The keys that the operator wrote. A restore takes them back."""
    nodes: dict[str, Node] = field(default_factory=dict)
    """By machine, as are the instances. A machine keeps its label when its client is renamed."""
    instances: dict[str, Instance] = field(default_factory=dict)
    drains: set[tuple[str, int]] = field(default_factory=set)
    """Node names and ports. They are in the store, like the values."""
    waits: set[Wait] = field(default_factory=set)
    """Those of the current round."""
    is_undisturbed: bool = True
    """Whether no event so far may cost a lock or a lease."""
    has_moved_node: bool = False
    is_store_down: bool = False
    cut_off: set[str] = field(default_factory=set)
    greeters: dict[str, str] = field(default_factory=dict)
    """Their addresses, by machine."""

    def values_under(self, prefix: str) -> dict[str, str]:
        return {key.removeprefix(prefix): value for key, value in self.values.items() if key.startswith(prefix)}

    def registrations(self, service: str) -> list[Registration]:
        return sorted({
            WEB: [
                Registration(
                    f"{node.address}:{port}", "maintenance" if (node.name, port) in self.drains else node.status(port),
                    node.name)
                for node in self.nodes.values() for port in node.services],
            SHOP: [Registration(instance.address) for instance in self.instances.values()],
            WORKER: [Registration(WORKER_ADDRESS)],
            DATABASE: [Registration(address) for address in self.values_under(f"/services/{DATABASE}/").values()],
        }[service])

    def wait_seconds(self, topics: tuple[str, ...]) -> float:
        """Leases and a restore's grace period run at the same time. The turns may have to follow them."""
        waits = {wait for wait in self.waits if set(wait.topics) & set(topics)}
        return max((wait.seconds for wait in waits - {ROLLING}), default=0) + ROLLING.seconds * (ROLLING in waits)
