"""Asks the package jsonschema which values fit, and writes its answers into the case files.

    pip install 'jsonschema[format-nongpl]==4.26.0'
    python Reference/outcomes.py Cases/*.txt

A line that begins with a bracket, true or false is a schema. Behind it stand values, each with a + in
front if it fits, and a - if it doesn't. Write new ones with a ? instead.
"""

import json
import sys
from decimal import Decimal

from jsonschema import Draft4Validator, Draft202012Validator
from jsonschema.validators import validator_for


def number(text):
    """Exact, and whole if it is whole: 1.0 is an integer."""
    value = Decimal(text)
    return int(value) if value == value.to_integral_value() else value


def read(text, parse_float=number):
    return json.loads(text, parse_float=parse_float)


for path in sys.argv[1:]:
    lines = open(path, encoding="utf-8").read().splitlines()
    validator = None
    for place, line in enumerate(lines):
        if line[:1] in ("+", "-", "?"):
            # In draft 4, 1.0 is no integer.
            fits = validator.is_valid(read(line[1:], Decimal if isinstance(validator, Draft4Validator) else number))
            lines[place] = ("+" if fits else "-") + line[1:]
        elif line and line[0] != "#":
            schema = read(line)
            draft = validator_for(schema, default=Draft202012Validator)
            draft.check_schema(schema)
            validator = draft(schema, format_checker=draft.FORMAT_CHECKER)
    open(path, "w", encoding="utf-8").write("\n".join(lines) + "\n")
