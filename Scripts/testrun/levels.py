"""What each form of Scripts/test.sh builds and runs."""

import re
from dataclasses import dataclass, field, replace
from pathlib import Path

from . import checks
from .checks import Check

#: The test targets that the quick level leaves out: they need modules that `cluster.sh up` has not built.
SLOW_TARGETS: frozenset[str] = frozenset({
    "AgentCoreTests", "FilePlanningTests", "FuzzingTests", "GoTemplateTests", "GreeterTests",
    "KVConfigurationTests", "SimulationTests", "SystemTests", "TemplateFunctionsTests",
})
QUICK_OMISSIONS: str = """\
Left out: the system tests; the unit tests of the agent, the configuration provider and the simulator;
the long simulations, fuzzing, lint, allocation counts and the API reference.
  Scripts/test.sh --rest    runs those now
  Scripts/test.sh --all     runs everything"""


@dataclass
class Level:
    #: The test targets to build, or None for all.
    targets: list[str] | None
    checks: list[Check]
    filters: list[re.Pattern[str]] = field(default_factory=list)
    skips: list[re.Pattern[str]] = field(default_factory=list)
    #: What the summary says was not run. Such a run installs only the tools that its tests ask for.
    omissions: str | None = None
    #: Checks whose program is already built. They start with the build, which often uses only one core.
    early_checks: list[Check] = field(default_factory=list)


def all_targets() -> list[str]:
    return re.findall(r'"Tests/(?:\w+/)*(\w+Tests)"', Path("Package.swift").read_text())


def quick_targets() -> list[str]:
    return [target for target in all_targets() if target not in SLOW_TARGETS]


def quick() -> Level:
    return Level(quick_targets(), checks.QUICK, omissions=QUICK_OMISSIONS)


def rest() -> Level:
    """Skips by exclusion, so that no test can be missing from both this level and the quick one."""
    return Level(
        None, checks.TOOLS, skips=[re.compile(rf"^{target}\.") for target in quick_targets()],
        # The quick level has built the simulator from the same files.
        early_checks=[replace(check, build=None) for check in checks.LONG_SIMULATIONS])


def everything() -> Level:
    return Level(None, checks.SLOW + checks.QUICK)


def selection(filters: list[re.Pattern[str]], skips: list[re.Pattern[str]]) -> Level:
    """If every filter starts with a target's name, other targets are neither built nor run."""
    names = {re.split(r"\W", one.pattern.removeprefix("^"))[0] for one in filters}
    has_alternatives = any("|" in one.pattern for one in filters)
    names_targets = names and names <= set(all_targets()) and not has_alternatives
    return Level(
        sorted(names) if names_targets else None, [], filters, skips,
        omissions="Scripts/test.sh --all also runs: " + ", ".join(check.name for check in checks.SLOW))
