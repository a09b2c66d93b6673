"""What a seed stands for."""

import random
from dataclasses import dataclass, replace

QUOTA_BYTES: int = 32 << 20
# What the memory requirement allows for each connection.
PLAINTEXT_CONNECTION_BYTES, TLS_CONNECTION_BYTES = 32 << 10, 96 << 10
# What the generator itself can hold and send.
MAX_BYTES_IN_FLIGHT: int = 400_000_000
MAX_REQUESTS_IN_FLIGHT: int = 40_000
UNARY_KINDS: tuple[str, ...] = ("write", "validate", "get", "list", "write-and-read")
WATCH_KINDS: tuple[str, ...] = ("follow", "resume", "deletion", "create")
# One user name from many addresses, and many names from one address.
LOGIN_KINDS: tuple[str, ...] = ("login-one-name", "login-one-address")
LOGIN_CLIENTS: int = 300
# These clients exchange one large message and stay connected. They read all of the response, or nearly all.
LINGERING_KINDS: dict[str, tuple[str, ...]] = {
    "once": ("get", "get-long-key", "event", "create"), "nearly": ("get", "event")}
# Their messages together. A member that keeps one copy of each exceeds its requirement.
LINGERING_BYTES: int = 200_000_000
# They store one value, so the requirement for this quota applies. The real quota leaves room for a slow run's history.
LINGERING_QUOTA_BYTES: int = 4 << 20


@dataclass(frozen=True)
class Recipe:
    protocol: str
    kind: str
    size: int
    connections: int
    streams: int
    """On each connection."""
    reading: str
    identity: str
    """What tells the crowd from the modest client."""
    member: str
    fault: str
    budget_mib: int
    seconds: int
    tls: bool
    """For clients and peers."""

    @staticmethod
    def of(seed: int) -> "Recipe":
        draw: random.Random = random.Random(seed)
        protocol: str = draw.choice(["grpc", "grpc", "json", "json", "websocket"])
        kind: str = draw.choice(WATCH_KINDS if protocol == "websocket" else ("write", *UNARY_KINDS, *WATCH_KINDS))
        size: int = draw.choice([100, 20_000, 200_000, 1_000_000])
        in_flight: int = min(MAX_REQUESTS_IN_FLIGHT, MAX_BYTES_IN_FLIGHT // size)
        connections: int = min(in_flight, draw.choice([1, 8, 100, 400, 1_000]))
        streams: int = min(in_flight // connections, draw.choice([1, 8, 200])) if protocol == "grpc" else 1
        flood: Recipe = Recipe(
            protocol, kind, size, connections, streams,
            reading=draw.choice(["fast", "slow", "stopped"]),
            identity=draw.choice(["nothing", "address", "user"]),
            member=draw.choice(["leader", "follower"]),
            fault=draw.choice(["none", "none", "frozen-follower", "killed-follower", "paused-quorum", "resets"]),
            budget_mib=draw.choice([16, 16, 64]),
            # The longer crowds reach the member's timeouts.
            seconds=draw.choice([2] * 7 + [7]),
            tls=draw.choice([False, True]))
        shape: str = draw.choice(["flood"] * 6 + ["once", "once", "nearly", "logins"])
        if shape == "flood":
            return flood
        single: Recipe = replace(flood, streams=1, seconds=2, fault="none" if flood.fault == "resets" else flood.fault)
        if shape == "logins":
            return replace(
                single, protocol=draw.choice(["grpc", "json"]), kind=draw.choice(LOGIN_KINDS), size=100,
                connections=LOGIN_CLIENTS, reading="fast", identity="user")
        kind = draw.choice([each for each in LINGERING_KINDS[shape] if protocol != "websocket" or "get" not in each])
        size = draw.choice([600_000, 1_000_000])
        return replace(single, kind=kind, size=size, connections=LINGERING_BYTES // size, reading=shape, budget_mib=16)

    @property
    def flags(self) -> list[str]:
        return [f"--quota-backend-bytes={QUOTA_BYTES}", f"--client-memory-bytes={self.budget_mib << 20}",
                *([] if self.kind in LOGIN_KINDS else ["--bcrypt-cost=4"])]

    @property
    def required_bytes(self) -> int:
        """The memory requirement in docs/guides/deployment.md."""
        each: int = TLS_CONNECTION_BYTES if self.tls else PLAINTEXT_CONNECTION_BYTES
        quota: int = LINGERING_QUOTA_BYTES if self.reading in LINGERING_KINDS else QUOTA_BYTES
        return 3 * quota + (128 + self.budget_mib << 20) + self.connections * each

    def __str__(self) -> str:
        return " ".join(f"{name}={value}" for name, value in vars(self).items())
