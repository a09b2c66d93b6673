"""Delivers configuration to real programs under load, and compares the results with those of the last release.

A cell is one scenario for one program under one deliverer. To add one of the three, extend the table at the end of
`scenarios.py`, `programs.py` or `deliverers.py`.
"""

# The time that a program gets for a response, and for loading its files. It is the product's own timeout for a check.
PATIENCE_SECONDS = 30


class Fault(Exception):
    """A broken promise that ends a scenario. The kind is one word for the table, and is compared between releases."""

    def __init__(self, kind: str, detail: str) -> None:
        super().__init__(detail)
        self.kind = kind


def require(condition: object, kind: str, detail: str) -> None:
    if not condition:
        raise Fault(kind, detail)
