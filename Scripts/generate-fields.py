#!/usr/bin/env python3
"""Writes the table of fields by which the JSON gateway translates etcd's messages.

It is made from Sources/Etcd/EtcdMessages/proto and Sources/Etcd/EtcdJSON/additions.proto, and committed: run this
after a change to a .proto file.
With --check nothing is written, and the exit code says whether the table is up to date.
"""

import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parent.parent
PROTOS = ROOT / "Sources/Etcd/EtcdMessages/proto"
ADDITIONS = ROOT / "Sources/Etcd/EtcdJSON/additions.proto"
TABLE = ROOT / "Sources/Etcd/EtcdJSON/Generated/FieldTable.swift"
SCALARS = {"bytes", "string", "bool", "int64", "uint64", "uint32"}

HEAD = """\
// Made by Scripts/generate-fields.py from .proto files; change those, not this.
import EtcdWire

/// The messages of the API.
package enum MessageName: Int, CaseIterable, Sendable {
"""


class Proto:
    """What the .proto files say: messages, enumerations and methods by their full names."""

    def __init__(self):
        self.messages = {}
        self.enums = {}
        self.methods = {}

    def read(self, text):
        """Reads one file. The files use a small part of the language; anything else is an error."""
        text = re.sub(r"//[^\n]*", "", text)
        self.words = re.findall(r'"[^"]*"|[\w.]+|\S', text)
        self.package = ""
        while self.words:
            word = self.words.pop(0)
            if word == "package":
                self.package = self.words.pop(0)
                self.expect(";")
            elif word in ("syntax", "import"):
                while self.words.pop(0) != ";":
                    pass
            elif word == "message":
                self.message(self.package)
            elif word == "extend":
                message = self.words.pop(0)
                self.expect("{")
                self.fields(message)
            elif word == "enum":
                self.enum(self.package)
            elif word == "service":
                self.service()
            else:
                sys.exit(f"unexpected: {word}")

    def expect(self, *words):
        for word in words:
            found = self.words.pop(0)
            if found != word:
                sys.exit(f"expected {word}, found {found}")

    def message(self, scope):
        name = f"{scope}.{self.words.pop(0)}"
        self.messages[name] = []
        self.expect("{")
        self.fields(name)

    def fields(self, name):
        """What is between a message's braces, or those of an addition to it."""
        fields = self.messages[name]
        group = None
        while True:
            word = self.words.pop(0)
            if word == "}":
                if group is None:
                    break
                group = None
            elif word == "message":
                self.message(name)
            elif word == "enum":
                self.enum(name)
            elif word == "oneof":
                group = self.words.pop(0)
                self.expect("{")
            else:
                rule = {"repeated": "list", "optional": "optional"}.get(word)
                kind = self.words.pop(0) if rule else word
                field = self.words.pop(0)
                self.expect("=")
                number = int(self.words.pop(0))
                self.expect(";")
                fields.append((number, field, kind, rule or group and "choice"))
        fields.sort()

    def enum(self, scope):
        name = f"{scope}.{self.words.pop(0)}"
        values = self.enums[name] = []
        self.expect("{")
        while (value := self.words.pop(0)) != "}":
            # The table holds names alone: their places are their numbers.
            self.expect("=", str(len(values)), ";")
            values.append(value)

    def service(self):
        service = self.words.pop(0)
        self.expect("{")
        while self.words.pop(0) == "rpc":
            method = self.words.pop(0)
            types = []
            for after in ("returns", ";"):
                self.expect("(")
                if self.words[0] == "stream":
                    self.words.pop(0)
                name = self.words.pop(0)
                types.append(name if "." in name else f"{self.package}.{name}")
                self.expect(")", after)
            self.methods[f"/{self.package}.{service}/{method}"] = types

    def resolve(self, kind, scope, names):
        """The full name that a type's name stands for, looked for from the inside out."""
        while True:
            if f"{scope}.{kind}" in names:
                return f"{scope}.{kind}"
            if not scope:
                return kind if kind in names else None
            scope = scope.rpartition(".")[0]


def case(name):
    """A message's name as a case of the enumeration."""
    short = name.split(".", 1)[1]
    return short[0].lower() + short[1:]


def swift_kind(proto, kind, scope):
    """The type of a field as the table has it."""
    if kind in SCALARS:
        return kind
    if enum := proto.resolve(kind, scope, proto.enums):
        values = ", ".join(f'"{value}"' for value in proto.enums[enum])
        return f"enumeration([{values}])"
    if message := proto.resolve(kind, scope, proto.messages):
        return f"message(.{case(message)})"
    sys.exit(f"{scope} has a field of an unknown type {kind}")


def table(proto):
    cases = [case(name) for name in proto.messages]
    if len(set(cases)) != len(cases):
        sys.exit("two messages have the same name")
    out = [HEAD]
    out += [f"    case {name}\n" for name in cases]
    out.append("}\n\nextension MessageShape {\n    /// By `MessageName.rawValue`.\n")
    out.append("    static let all: [MessageShape] = makeAll()\n\n")
    out.append("    // This runs once, and optimizing it takes the compiler over a minute.\n")
    out.append("    @_optimize(none)\n    private static func makeAll() -> [MessageShape] { [\n")
    for name, fields in proto.messages.items():
        out.append(f'        MessageShape("{name}", [\n')
        for number, field, kind, rule in fields:
            rule = f", .{rule}" if rule else ""
            kind = swift_kind(proto, kind, name)
            out.append(f'            FieldShape({number}, "{field}", .{kind}{rule}),\n')
        out.append("        ]),\n")
    out.append("    ] }\n}\n\nextension RPCMethod {\n")
    out.append("    /// What each method takes and answers, by its path.\n")
    out.append("    static let messages: [String: (MessageName, MessageName)] = [\n")
    for path, (request, response) in proto.methods.items():
        out.append(f'        "{path}": (.{case(request)}, .{case(response)}),\n')
    out.append("    ]\n}\n")
    return "".join(out)


def main():
    proto = Proto()
    for path in [*sorted(PROTOS.glob("*.proto")), ADDITIONS]:
        proto.read(path.read_text())
    text = table(proto)
    if "--check" not in sys.argv[1:]:
        TABLE.parent.mkdir(exist_ok=True)
        TABLE.write_text(text)
    elif text != TABLE.read_text():
        sys.exit(f"{TABLE.name} is out of date with the .proto files; run Scripts/generate-fields.py")


main()
