"""Sessions, locks and transactions, which Consul and kvagent must answer alike.

Usage: lock_contract.py martlet PROGRAMS | lock_contract.py consul PROGRAM
"""

import base64
import json
import time

from consul_api.servers import run_contract
from harness.processes import wait_for

UNKNOWN = "00000000-0000-0000-0000-000000000000"


def create(api, **fields):
    return json.loads(api.put("session/create", fields))["ID"]


def create_when_known(api, fields):
    """Retries until the node and the checks have reached the catalog."""
    response = wait_for(lambda: (attempt := api.call("PUT", "session/create", fields)).status == 200 and attempt)
    return response.json["ID"]


def operation(verb, key, value=None, **fields):
    """As Go's client sends it."""
    encoded = None if value is None else base64.b64encode(value).decode()
    keys = {"Verb": verb, "Key": key, "Value": encoded, "Flags": 0, "Index": 0, "Session": "", **fields}
    return {"KV": keys, "Node": None, "Service": None, "Check": None}


def txn(api, *operations):
    return api.call("PUT", "txn", json.dumps(operations))


def results(api, *operations):
    body = txn(api, *operations).json
    assert body["Errors"] is None, body
    return [result["KV"] for result in body["Results"]]


def failures(api, *operations):
    response = txn(api, *operations)
    body = json.loads(response.body)
    assert response.status == 409 and body["Results"] is None, response
    return [(error["OpIndex"], error["What"]) for error in body["Errors"]]


def state(entry):
    value = entry["Value"] and base64.b64decode(entry["Value"])
    return value, entry["Flags"], entry["LockIndex"], entry.get("Session")


def sessions(api):
    defaults = {"Name": "", "Node": "n1", "LockDelay": 15 * 10**9, "Behavior": "release", "TTL": "",
                "NodeChecks": ["serfHealth"], "ServiceChecks": None}
    created = []
    for body, fields in [
        (None, {}), ({"ID": UNKNOWN, "Unknown": 1, "Node": None, "Checks": ["serfHealth"]}, {}),
        ({"name": "p", "ttl": "15.0s", "lockdelay": "1ms", "behavior": "delete", "checks": []},
         {"Name": "p", "TTL": "15.0s", "LockDelay": 10**6, "Behavior": "delete", "NodeChecks": []}),
        ({"LockDelay": 90, "Checks": None, "TTL": "0s"}, {"LockDelay": 90 * 10**9, "NodeChecks": [], "TTL": "0s"}),
        ({"LockDelay": 1000, "NodeChecks": [], "TTL": "24h"}, {"LockDelay": 1000, "NodeChecks": [], "TTL": "24h"}),
    ]:
        session = json.loads(api.put("session/create", body))["ID"]
        [entry] = api.get("session/info/" + session.upper()).json
        index = entry["CreateIndex"]
        assert entry == {**defaults, **fields, "ID": session, "CreateIndex": index, "ModifyIndex": index}, entry
        assert json.loads(api.put("session/renew/" + session)) == [entry]
        created.append(entry)
    listed = api.get("session/list")
    for response in listed, api.get("session/node/n1"):
        assert sorted(response.json, key=lambda entry: entry["CreateIndex"]) == created
    assert api.get("session/node/other").json == api.get("session/info/" + UNKNOWN).json == []

    waiting = api.block("session/list", listed.index)
    assert api.block("session/list", listed.index, "200ms").result().index == listed.index and not waiting.done()
    for entry in created * 2:
        assert api.put("session/destroy/" + entry["ID"]) == b"true"
    assert waiting.result().index > listed.index and api.get("session/list").json == []


def locks(api):
    one, two = create(api, LockDelay="3s"), create(api, LockDelay=0, Behavior="delete")
    assert api.put(f"kv/lock?acquire={one}&flags=7", "a") == b"true"
    held = api.get("kv/lock")
    assert state(held.json[0]) == (b"a", 7, 1, one) and held.json[0]["ModifyIndex"] == held.index
    assert api.put(f"kv/lock?acquire={two}", "b") == api.put(f"kv/lock?release={two}") == b"false"
    assert api.put(f"kv/lock?acquire={one}&flags=7", "a") == b"true" and api.get("kv/lock").json == held.json
    for query, value, expected in [
        (f"acquire={one}", "b", (b"b", 0, 1, one)), (f"release={one}", None, (None, 0, 1, None)),
        (f"acquire={one}", "c", (b"c", 0, 2, one)), ("flags=1", "d", (b"d", 1, 0, one)),
        (f"release={one}", "e", (b"e", 0, 0, None)), (f"acquire={one}&flags=7", "f", (b"f", 7, 1, one)),
    ]:
        assert api.put("kv/lock?" + query, value) == b"true"
        assert state(api.get("kv/lock").json[0]) == expected, query
    assert api.get("kv/lock?recurse").json == api.get("kv/lock").json

    # A key that is deleted while it is held starts afresh, and gets no delay.
    assert api.put(f"kv/deleted?acquire={one}") == b"true" and api.call("DELETE", "kv/deleted").json
    api.put("kv/deleted", "x")
    assert state(api.get("kv/deleted").json[0]) == (b"x", 0, 0, None)

    index = api.get("kv/lock").index
    waiting = api.block("kv/lock?consistent", index)
    destroyed = time.monotonic()
    api.put("session/destroy/" + one)
    ended = waiting.result()
    assert state(ended.json[0]) == (b"f", 7, 1, None) and ended.json[0]["ModifyIndex"] == ended.index > index
    assert api.put(f"kv/lock?cas={index}", "g") == api.put(f"kv/lock?acquire={one}") == b"false"
    assert failures(api, operation("lock", "lock", Session=two)) == [(0, 'failed to lock key "lock" due to lock delay')]
    assert api.put(f"kv/deleted?acquire={two}") == b"true"
    assert api.call("DELETE", f"kv/lock?cas={ended.index}").json
    assert wait_for(lambda: api.put(f"kv/lock?acquire={two}") == b"true") and time.monotonic() - destroyed >= 3

    waiting = api.block("kv/?keys", api.get("kv/?keys").index)
    api.put("session/destroy/" + two)
    assert waiting.result().status == 200 and api.get("kv/?keys").json == []
    assert api.put(f"kv/lock?acquire={create(api)}") == b"true"


def checks(api):
    for end in "check/fail/service:web", "check/deregister/service:web", "service/deregister/web":
        api.register(Name="web", Check={"TTL": "10m"})
        api.put("agent/check/warn/service:web")
        fields = {"ServiceChecks": [{"ID": "service:web"}]} if "fail" in end else {"Checks": ["service:web"]}
        session = create_when_known(api, fields)
        assert api.put(f"kv/{end}?acquire={session}") == b"true"
        waiting = api.block(f"kv/{end}", api.get(f"kv/{end}").index)
        api.put("agent/" + end)
        assert "Session" not in waiting.result().json[0] and api.get("session/info/" + session).json == []
        response = api.call("PUT", "session/create", fields)
        text = "Check 'service:web' is in critical state" if "fail" in end else "Missing check 'service:web' reg"
        assert response.status == 500 and text in response.body.decode(), response


def brief_failures(api):
    """A holder is fenced as soon as its check's failure is visible, and a recovery changes nothing."""
    api.put("agent/check/register", {"Name": "flap", "TTL": "10m", "Status": "passing"})
    for number in range(5):
        session = create_when_known(api, {"NodeChecks": ["flap"], "LockDelay": 0})
        assert api.put(f"kv/flap?acquire={session}") == b"true"
        api.put("agent/check/fail/flap")
        assert wait_for(lambda: "flap" in [check["CheckID"] for check in api.get("health/state/critical").json])
        fenced = txn(api, operation("check-session", "flap", Session=session), operation("set", "late", b"x"))
        api.put("agent/check/pass/flap")
        assert fenced.status == 409 and api.get("session/info/" + session).json == [], number
    api.put("agent/check/deregister/flap")


def external_nodes(api):
    api.put("catalog/register", {"Node": "ext", "Address": "10.1.1.1"})
    response = api.call("PUT", "session/create", {"Node": "ext"})
    assert response.status == 500 and b"Missing check 'serfHealth' registration" in response.body, response
    session = create(api, Node="ext", Checks=[])
    assert [entry["ID"] for entry in api.get("session/node/ext").json] == [session]
    assert api.put(f"kv/ext?acquire={session}") == b"true"


def transactions(api):
    session = create(api)
    api.put("kv/t/old", "0")
    written = results(
        api, operation("delete-tree", "t/"), operation("set", "t/a", b"1"), operation("set", "t/a", b"2", Flags=3),
        operation("check-not-exists", "t/old"), operation("cas", "t/b"), operation("lock", "t/l", Session=session),
        operation("check-session", "t/l", Session=session), operation("get", "t/a"), operation("get-tree", "t/"))
    a, b, held = (b"2", 3, 0, None), (None, 0, 0, None), (None, 0, 1, session)
    assert [state(entry) for entry in written] == [b, (None, 3, 0, None), b, held, held, a, a, b, held]
    [index] = {entry[name] for entry in written for name in ("CreateIndex", "ModifyIndex")}
    assert written[-3:] == api.get("kv/t/?recurse").json
    assert results(api, operation("set", "t/a", b"2", Flags=3)) and api.get("kv/t/a").index == index

    assert failures(
        api, operation("set", "t/c"), operation("get", "t/x"), operation("check-not-exists", "t/a"),
        operation("cas", "t/a"), operation("delete-cas", "t/a", Index=1), operation("delete-cas", "t/x", Index=1),
        operation("check-index", "t/a", Index=1), operation("check-index", "t/x"),
        operation("lock", "t/l", Session=create(api)), operation("lock", "t/x", Session=UNKNOWN),
        operation("lock", "t/x"), operation("unlock", "t/a", Session=session),
        operation("check-session", "t/l", Session=UNKNOWN), operation("check-session", "t/x"), operation("x", "t/a"),
    ) == [
        (1, "key \"t/x\" doesn't exist"), (2, 'key "t/a" exists'), (3, 'failed to set key "t/a", index is stale'),
        (4, 'failed to delete key "t/a", index is stale'),
        (6, f'failed index check for key "t/a", current modify index {index} != 1'),
        (7, "failed to check index, key \"t/x\" doesn't exist"), (8, 'failed to lock key "t/l", lock is already held'),
        (9, f'invalid session "{UNKNOWN}"'), (10, "missing session"),
        (11, "failed to unlock key \"t/a\", lock isn't held, or is held by another session"),
        (12, f'failed session check for key "t/l", current session "{session}" != "{UNKNOWN}"'),
        (13, "failed to check session, key \"t/x\" doesn't exist"), (14, 'unknown KV verb "x"')]
    assert api.get("kv/t/c").status == 404
    assert failures(api, operation("get", 't/"\n')) == [(0, r'key "t/\"\n" doesn' + "'t exist")]
    assert failures(api, operation("get", "t/x"), operation("get-tree", "")) == [(1, "Must provide key")]

    read = txn(api, operation("check-index", "t/a", Index=index))
    assert read.json["KnownLeader"] is True and read.headers["X-Consul-LastContact"] == "0"
    assert results(api) == results(api, operation("delete-cas", "t/a", Index=index), operation("delete", "t/b")) == []
    assert [state(entry) for entry in results(api, operation("unlock", "t/l", b"x", Session=session))] == [
        (None, 0, 1, None)]
    assert len(results(api, *(operation("set", f"t/{n}", b"x", Flags=1) for n in range(64)))) == 64
    assert {entry["Flags"] for entry in results(api, *(operation("get", f"t/{n}") for n in range(64)))} == {1}
    assert results(api, operation("delete-tree", "")) == api.get("kv/?keys").json == []


def errors(api):
    for status, method, path, body, text in [
        (500, "PUT", "session/create", {"TTL": "5s"},
         "Invalid Session TTL '5000000000', must be between [10s=24h0m0s]"),
        (500, "PUT", "session/create", {"TTL": "25h"}, "Invalid Session TTL"),
        (500, "PUT", "session/create", {"TTL": "x"}, "Session TTL 'x' invalid"),
        (500, "PUT", "session/create", {"Behavior": "x"}, "Invalid Behavior setting 'x'"),
        (500, "PUT", "session/create", {"Node": "x"}, "Missing node registration"),
        (400, "PUT", "session/create", {"TTL": 10}, "Request decode failed"),
        (400, "PUT", "session/create", {"LockDelay": "5"}, "Request decode failed"),
        (400, "PUT", "session/create", "{", "Request decode failed"), (405, "GET", "session/create", None, "method"),
        (400, "PUT", "session/renew/", None, "Missing session"), (400, "GET", "session/node/", None, "Missing node"),
        (404, "PUT", "session/renew/" + UNKNOWN, None, f"Session id '{UNKNOWN}' not found"),
        (500, "GET", "session/info/x", None, "failed session lookup: index error: UUID must be 36 characters"),
        (500, "GET", "session/info/" + "x" * 36, None, "failed session lookup: index error: Invalid UUID"),
        (200, "GET", "session/info/" + "1" * 36, None, "[]"), (200, "PUT", "session/destroy/" + "1" * 36, None, "true"),
        (404, "PUT", "session/renew/" + "1" * 36, None, "Session id"),
        (500, "PUT", "kv/a?acquire=" + "1" * 36, None, "invalid session"),
        (500, "PUT", "session/destroy/x", None, "failed session lookup"),
        (500, "PUT", "kv/a?acquire=x", None, "failed session lookup"), (500, "PUT", "kv/a?release=", None, "missing"),
        (500, "PUT", "kv/a?acquire=" + UNKNOWN, None, f'invalid session "{UNKNOWN}"'),
        (400, "PUT", "kv/a?acquire=x&cas=0", None, "Conflicting flags"),
        (400, "PUT", "kv/a?acquire=x&release=x", None, "Conflicting flags"),
        (405, "GET", "txn", None, "method"), (400, "PUT", "txn", "", ""), (400, "PUT", "txn", {}, ""),
        (400, "PUT", "txn", '[{"KV": {"Verb": "get", "Key": "a", "X": 1}}]', ""),
        (400, "PUT", "txn", '[{"KV": {"Verb": "set", "Key": "a", "Value": "!"}}]', ""),
        (400, "PUT", "txn", '[{"KV": {"Verb": "set", "Key": "a", "Value": "YQ"}}]', ""),
        (400, "PUT", "txn?stale&consistent", json.dumps([operation("get", "a")]), "Cannot specify"),
        (413, "PUT", "txn", json.dumps([operation("get", "a")] * 65), "Transaction contains too many operations"),
        (413, "PUT", "txn", json.dumps([operation("set", "a", bytes(385 << 10))]), "Request body"),
    ]:
        response = api.call(method, path, body)
        assert response.status == status and response.body.decode().startswith(text), (path, response)


if __name__ == "__main__":
    run_contract(sessions, locks, checks, brief_failures, external_nodes, transactions, errors)
