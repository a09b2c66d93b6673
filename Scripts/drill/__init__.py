"""Failure drills on a scratch cluster. README.md describes the method."""


class DrillError(Exception):
    """The drill cannot run. The message names the cause and the remedy."""


class Skipped(Exception):
    """This machine cannot inject a fault. The message says why."""


class Unavailable(Exception):
    """The cluster did not reach an expected state in time."""
