#!/usr/bin/env python3
"""Converts a program's --experimental-dump-help (stdin) to its man page or, with --markdown, to its
page in docs/reference (stdout)."""
import json
import sys
import textwrap
from collections.abc import Iterable, Iterator
from itertools import groupby
from typing import Any

Node = dict[str, Any]


def wrapped(text: str, width: int = 72) -> str:
    """Wraps prose. Indented lines are examples or tables, and are kept."""
    return "\n".join(
        line if line.startswith(" ")
        else textwrap.fill(line, width, break_on_hyphens=False, break_long_words=False)
        for line in text.split("\n"))


def escaped(text):
    text = text.replace("\\", "\\e").replace("-", "\\-")
    return "\n".join("\\&" + line if line[:1] in (".", "'") else line for line in text.split("\n"))


def name(argument):
    """An option as it is typed, with what stands for its value."""
    names = [("--" if n["kind"] == "long" else "-") + n["name"] for n in argument.get("names", [])]
    value = "" if argument["kind"] == "flag" else argument["valueName"].upper()
    if argument["kind"] == "positional":
        return "\\fI" + escaped(value) + "\\fR"
    return ", ".join(f"\\fB{escaped(n)}\\fR" for n in names) + (f" \\fI{escaped(value)}\\fR" if value else "")


def shown(command):
    return [a for a in command.get("arguments", [])
            if a.get("shouldDisplay", True) and a["valueName"] not in ("help", "version")]


def described(arguments):
    for argument in arguments:
        default = argument.get("defaultValue")
        text = argument.get("abstract", "") + (f" (default: {default})" if default else "")
        yield from (".TP", name(argument), escaped(text) or "\\&")


def leaves(command):
    """Commands that have no further ones."""
    children = command.get("subcommands", [])
    return [leaf for child in children for leaf in leaves(child)] if children else [command]


def common(program):
    """Options that most commands have: they are explained once."""
    lists = [shown(leaf) for leaf in leaves(program)]
    known = []
    for argument in (a for arguments in lists for a in arguments):
        if argument not in known and 2 * sum(argument in l for l in lists) > len(lists):
            known.append(argument)
    return known


def commands(command, path, explained):
    for child in command.get("subcommands", []):
        if not child.get("shouldDisplay", True) or child["commandName"] == "help":
            continue
        words = path + [child["commandName"]]
        if not child.get("subcommands"):
            yield f'.SS "{escaped(" ".join(words))}"'
            yield escaped(child.get("abstract", ""))
            if child.get("discussion"):
                yield from (".PP", ".nf", escaped(wrapped(child["discussion"])), ".fi")
            yield from described(a for a in shown(child) if a not in explained)
        yield from commands(child, words, explained)


def page(program):
    title = program["commandName"]
    yield f'.TH {title.upper()} 1 "" "Martlet" "Martlet"'
    yield from (".SH NAME", f"{title} \\- {escaped(program.get('abstract', '').rstrip('.'))}")
    yield from (".SH SYNOPSIS", f".B {title}", "\\fICOMMAND\\fR [\\fIOPTIONS\\fR]")
    yield from (".SH DESCRIPTION", ".nf", escaped(wrapped(program.get("discussion", ""))), ".fi")
    yield ".SH COMMANDS"
    yield from commands(program, [], common(program))
    yield from (".SH COMMON OPTIONS", *described(common(program)))
    yield from (".SH SEE ALSO", ".BR kvserver (8)")


def spelling(argument: Node) -> str:
    value: str = argument["valueName"].upper()
    if argument["kind"] == "positional":
        return value + ("..." if argument["isRepeating"] else "")
    names = sorted((("--" if n["kind"] == "long" else "-") + n["name"] for n in argument["names"]), key=len)
    return ", ".join(names) + ("" if argument["kind"] == "flag" else f" {value}")


def usage(command: Node) -> Iterator[str]:
    yield "[OPTIONS]"
    for argument in shown(command):
        text = ("-- " if argument["parsingStrategy"] == "postTerminator" else "") + spelling(argument)
        if not argument["isOptional"]:
            yield text
        elif argument["kind"] == "positional":
            yield f"[{text}]"


def markdown_table(arguments: Iterable[Node]) -> Iterator[str]:
    groups: dict[str, list[str]] = {"Argument": []}
    for argument in arguments:
        text = argument.get("abstract", "")
        if values := argument.get("allValues"):
            text += " Values: " + ", ".join(f"`{value}`" for value in values) + "."
        if default := argument.get("defaultValue"):
            text += f" Default: `{default}`."
        cells = (f"`{spelling(argument)}`", text)
        rows = groups.setdefault(argument.get("sectionTitle") or "Argument", [])
        rows.append("| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |")
    for title, rows in groups.items():
        if rows:
            yield "\n".join([f"| {title} | Description |", "|---|---|", *rows])


def markdown_discussion(command: Node) -> Iterator[str]:
    # An empty line stays with the line before it, so that it does not split an example.
    lines = command.get("discussion", "").replace("\n\n", "\0\n").splitlines()
    for is_code, group in groupby(lines, lambda line: line.startswith(" ")):
        text = textwrap.dedent("\n".join(group).replace("\0", "\n")).strip("\n")
        yield f"```text\n{text}\n```" if is_code else wrapped(text, 100)


def visible(command: Node) -> list[Node]:
    return [child for child in command.get("subcommands", [])
            if child.get("shouldDisplay", True) and child["commandName"] != "help"]


def markdown_commands(parent: Node, path: list[str], explained: list[Node]) -> Iterator[str]:
    for command in visible(parent):
        words = [*path, command["commandName"]]
        yield f"{'#' * len(words)} {' '.join(words)}"
        yield command["abstract"]
        if parent.get("defaultSubcommand") == words[-1]:
            yield f"This is the default subcommand of `{' '.join(path)}`."
        yield from (f"Alias: `{alias}`." for alias in command.get("aliases", []))
        if not visible(command):
            yield f"Usage: `{' '.join([*words, *usage(command)])}`"
        yield from markdown_discussion(command)
        yield from markdown_table(a for a in shown(command) if a not in explained)
        yield from markdown_commands(command, words, explained)


def markdown(program: Node) -> Iterator[str]:
    """Yields the paragraphs of the reference page."""
    title = program["commandName"]
    yield f"# {title} reference"
    yield "<!-- Generated from the program's help; see CONTRIBUTING.md. Do not edit. -->"
    yield program["abstract"]
    yield from markdown_discussion(program)
    yield "\n".join(["| Command | Description |", "|---|---|"] + [
        f"| [`{c['commandName']}`](#{title}-{c['commandName']}) | {c['abstract']} |" for c in visible(program)])
    if explained := common(program):
        yield "## Common options"
        yield from markdown_table(explained)
    yield from markdown_commands(program, [title], explained)


if sys.argv[1:] not in ([], ["--markdown"]):
    sys.exit(__doc__)
root = json.load(sys.stdin)["command"]
print("\n\n".join(markdown(root)) if sys.argv[1:] else "\n".join(page(root)))
