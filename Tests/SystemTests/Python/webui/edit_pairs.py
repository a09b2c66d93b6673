"""Seeded pairs of edits of repetitive documents, each with the result that both authors intend."""

import json
import random
from collections.abc import Callable, Iterator

Flags = dict[str, dict[str, str]]
# A flag's name and a field to change, or "add" for a new flag after it, or "remove".
Edit = tuple[str, str]
FIELDS = ["enabled", "logged", "public"]


def as_yaml(flags: Flags) -> str:
    return "flags:\n" + "".join(
        f"  - name: {name}\n" + "".join(f"    {field}: {value}\n" for field, value in fields.items())
        for name, fields in flags.items())


def as_json(flags: Flags) -> str:
    """The name is not an entry's first line here."""
    return json.dumps([{"name": name, **fields} for name, fields in flags.items()], indent=2, sort_keys=True)


def as_ini(flags: Flags) -> str:
    return "\n".join(f"[{name}]\n" + "".join(f"{field} = {value}\n" for field, value in fields.items())
                     for name, fields in flags.items())


def edited(flags: Flags, edits: list[Edit]) -> Flags:
    result: Flags = {}
    for name, fields in flags.items():
        if (name, "remove") not in edits:
            result[name] = {field: "off" if (name, field) in edits else "on" for field in fields}
        if (name, "add") in edits:
            result[f"after-{name}"] = fields
    return result


def pair(seed: int, render: Callable[[Flags], str]) -> list[str]:
    chance = random.Random(seed)
    fields = FIELDS[:chance.randint(1, len(FIELDS))]
    flags = {f"flag{number}": dict.fromkeys(fields, "on") for number in range(chance.randint(3, 8))}

    def edits() -> list[Edit]:
        # No text can tell a removal beside an addition from a renaming, so an author does only one of them.
        kinds = [*fields, chance.choice(["add", "remove"])]
        return [(name, chance.choice(kinds)) for name in chance.sample(list(flags), chance.randint(1, 2))]

    mine = edits()
    theirs = edits()
    return [render(edited(flags, chosen)) for chosen in ([], mine, theirs, mine + theirs)]


def pairs(seeds: int) -> Iterator[list[str]]:
    """The base, my text, their text and the intended text."""
    return (pair(seed, render) for seed in range(seeds) for render in (as_yaml, as_json, as_ini))
