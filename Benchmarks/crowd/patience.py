"""What keeps a verdict independent of the machine's speed, with --ignore-latency."""

# The limit of every wait for a condition. It only catches a hang.
HANG_SECONDS: int = 120
# Election timeouts and TTLs are this many times longer.
SLOWDOWN: int = 4
MEMBER_FLAGS: list[str] = [f"--election-timeout={SLOWDOWN * 1_000}"]
