"""Reads and writes through the JSON gateway, as an application does."""

import base64

from harness.api import Api


def encoded(text):
    return base64.b64encode(text.encode()).decode()


def decoded(text):
    return base64.b64decode(text).decode()


def span(prefix):
    return {"key": encoded(prefix), "range_end": encoded(prefix[:-1] + chr(ord(prefix[-1]) + 1))}


class Gateway:
    def __init__(self, member):
        self.api = Api(member.port)

    def call(self, path, **body):
        return self.api.call("POST", "/v3/" + path, body).json

    def write(self, prefix, values, at_once=64):
        """Returns the last revision."""
        puts = [{"request_put": {"key": encoded(prefix + key), "value": encoded(values[key])}} for key in values]
        answers = [self.call("kv/txn", success=puts[start:start + at_once]) for start in range(0, len(puts), at_once)]
        return answers[-1]["header"]["revision"]

    def read(self, prefix):
        return {decoded(pair["key"]).removeprefix(prefix): decoded(pair.get("value", ""))
                for pair in self.call("kv/range", **span(prefix)).get("kvs", [])}
