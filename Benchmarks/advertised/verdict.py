"""Decides whether measured figures are within the margin of the advertised ones."""

from collections.abc import Sequence
from dataclasses import dataclass, field


@dataclass(frozen=True)
class Margin:
    unit: str
    factor: float = 1
    added: float = 0
    is_minimum: bool = False

    def limit(self, advertised: float) -> float:
        return advertised * self.factor + self.added

    def allows(self, measured: float | None, advertised: float) -> bool:
        if measured is None:
            return False
        return measured >= self.limit(advertised) if self.is_minimum else measured <= self.limit(advertised)

    def format(self, value: float | None) -> str:
        return "none" if value is None else f"{value:,.{1 if value < 100 else 0}f} {self.unit}"

    def __str__(self) -> str:
        bound = "at least" if self.is_minimum else "at most"
        times = "" if self.factor == 1 else f"{self.factor:g} times "
        plus = f" plus {self.added:g} {self.unit}" if self.added else ""
        return f"{bound} {times}the manual's figure{plus}"


@dataclass
class Run:
    #: A figure is absent if it was skipped, or if the awaited event never happened.
    figures: dict[str, float]
    #: Failures that no margin and no further run excuses, such as a lost write.
    faults: list[str] = field(default_factory=list)


def missed(advertised: dict[str, float], margin: Margin, runs: Sequence[Run]) -> list[str]:
    """The figures that no run has met."""
    return [
        name for name, figure in advertised.items()
        if not any(margin.allows(run.figures.get(name), figure) for run in runs)
    ]


def table(advertised: dict[str, float], margin: Margin, runs: Sequence[Run]) -> str:
    misses = missed(advertised, margin, runs)
    rows = ["| Figure | Manual | Limit | Measured | Result |", "|---|--:|--:|--:|---|"]
    for name, figure in advertised.items():
        measured = ", then ".join(margin.format(run.figures.get(name)) for run in runs)
        cells = [name, margin.format(figure), margin.format(margin.limit(figure)), measured]
        rows.append(f"| {' | '.join(cells)} | {'**missed**' if name in misses else 'met'} |")
    return "\n".join(rows)
