"""How long the drills wait."""

from dataclasses import dataclass

HANG_SECONDS: float = 120


@dataclass
class Limits:
    is_patient: bool = False
    wait_seconds: float = 30
    """For a state of the cluster, such as its recovery."""
    request_seconds: float = 3
    listing_seconds: float = 10
    probe_seconds: float = 1
    """For the balancer's readiness probe. A frozen member must reach this limit."""
    total_seconds: float | None = 290
    """For all faults together."""

    def make_patient(self) -> None:
        """Leaves only limits that catch a hang, so that the verdict does not depend on the machine's speed."""
        self.is_patient, self.total_seconds = True, None
        self.wait_seconds = self.request_seconds = self.listing_seconds = HANG_SECONDS
        self.probe_seconds = 5


# The command line sets them before anything runs.
LIMITS: Limits = Limits()
