"""What a seed stands for."""

import random
from dataclasses import dataclass

QUOTA_BYTES: int = 32 << 20
# What the generator itself can hold and send.
MAX_BYTES_IN_FLIGHT: int = 400_000_000
MAX_REQUESTS_IN_FLIGHT: int = 40_000
UNARY_KINDS: tuple[str, ...] = ("write", "validate", "get", "list", "write-and-read")
WATCH_KINDS: tuple[str, ...] = ("follow", "resume", "deletion", "create")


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

    @staticmethod
    def of(seed: int) -> "Recipe":
        draw: random.Random = random.Random(seed)
        protocol: str = draw.choice(["grpc", "grpc", "json", "json", "websocket"])
        kind: str = draw.choice(WATCH_KINDS if protocol == "websocket" else ("write", *UNARY_KINDS, *WATCH_KINDS))
        size: int = draw.choice([100, 20_000, 200_000, 1_000_000])
        in_flight: int = min(MAX_REQUESTS_IN_FLIGHT, MAX_BYTES_IN_FLIGHT // size)
        connections: int = min(in_flight, draw.choice([1, 8, 100, 400, 1_000]))
        streams: int = min(in_flight // connections, draw.choice([1, 8, 200])) if protocol == "grpc" else 1
        return Recipe(
            protocol, kind, size, connections, streams,
            reading=draw.choice(["fast", "slow", "stopped"]),
            identity=draw.choice(["nothing", "address", "user"]),
            member=draw.choice(["leader", "follower"]),
            fault=draw.choice(["none", "none", "frozen-follower", "killed-follower", "paused-quorum", "resets"]),
            budget_mib=draw.choice([16, 16, 64]),
            # The longer crowds reach the member's timeouts.
            seconds=draw.choice([2] * 7 + [7]))

    @property
    def flags(self) -> list[str]:
        return [f"--quota-backend-bytes={QUOTA_BYTES}", f"--client-memory-bytes={self.budget_mib << 20}",
                "--bcrypt-cost=4"]

    @property
    def required_bytes(self) -> int:
        """The memory requirement in docs/guides/deployment.md."""
        return 3 * QUOTA_BYTES + (128 + self.budget_mib << 20)

    def __str__(self) -> str:
        return " ".join(f"{name}={value}" for name, value in vars(self).items())
