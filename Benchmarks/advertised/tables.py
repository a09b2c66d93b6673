"""Reads Markdown tables: those of the manual, and those that the benchmarks print."""

import itertools
import re


class CannotRun(Exception):
    """There is no verdict."""


def column(text: str, heading: str) -> dict[str, str]:
    """The cells under a heading in all tables that have it, by the first cell of their row."""
    found: dict[str, str] = {}
    for is_table, lines in itertools.groupby(text.splitlines(), lambda line: line.startswith("|")):
        rows = [[cell.strip().replace("`", "") for cell in line[1:].split("|")] for line in lines]
        if is_table and heading in rows[0]:
            found |= {row[0]: row[rows[0].index(heading)] for row in rows[2:]}
    if not found:
        raise CannotRun(f"no table has the column {heading!r}; update Benchmarks/advertised/parts.py")
    return found


def number(cell: str) -> float | None:
    """The number with which a cell starts."""
    match = re.match(r"\d[\d,]*(\.\d+)?", cell)
    return float(match[0].replace(",", "")) if match else None


def numbers(text: str, heading: str) -> dict[str, float]:
    """Leaves out the rows that have a dash or a word in this column."""
    return {row: value for row, cell in column(text, heading).items() if (value := number(cell)) is not None}
