"""What the clients observed. Times are seconds on the drill's monotonic clock."""

from dataclasses import dataclass, field


@dataclass(frozen=True)
class Write:
    member: str
    key: str
    value: str
    start: float
    end: float
    revision: int | None
    """None if it was not acknowledged."""


@dataclass(frozen=True)
class Read:
    """A successful linearizable read."""

    member: str
    key: str
    value: str | None
    start: float
    end: float
    revision: int


@dataclass(frozen=True)
class Event:
    key: str
    revision: int


@dataclass
class Lease:
    id: int
    valid_until: float
    """The TTL after the last acknowledged grant or renewal was sent."""
    gone_at: float | None = None
    """When a client first learned that it had expired."""


@dataclass
class History:
    writes: list[Write] = field(default_factory=list)
    reads: list[Read] = field(default_factory=list)
    events: dict[str, list[Event]] = field(default_factory=dict)
    """The puts that each member's watcher received, in order."""
    leases: list[Lease] = field(default_factory=list)

    @property
    def acknowledged(self) -> list[Write]:
        return [write for write in self.writes if write.revision is not None]
