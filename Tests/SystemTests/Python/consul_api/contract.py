"""Requests that Consul and kvagent must answer alike.

Usage: contract.py martlet PROGRAMS | contract.py consul PROGRAM
"""

import base64
import json
import urllib.parse

from consul_api.servers import run_contract
from harness.processes import wait_for


def pick(value, *names):
    return tuple(value[name] for name in names)


def ids(api, path):
    return [entry["Service"]["ID"] for entry in api.get(path).json]


def registration(api):
    api.register(Name="web", Port=80, Tags=["b", "A"], Meta={"env": "prod", "empty": ""}, Check={"TTL": "10m"})
    api.register(name="web", id="pg/p1 #@:", address="10.0.0.1", port=81, tags=None, Check={},
                 Weights={"Passing": 3, "Warning": 2}, EnableTagOverride=True, Kind="", Checks=None)
    other, web = api.get("health/service/WEB").json
    assert pick(web["Node"], "Node", "Address", "Datacenter") == ("n1", "127.0.0.1", "dc1")
    assert len(web["Node"]["ID"]) == 36
    names = "ID", "Service", "Tags", "Address", "Port", "Weights", "EnableTagOverride"
    assert pick(web["Service"], *names) == ("web", "web", ["b", "A"], "", 80, {"Passing": 1, "Warning": 1}, False)
    assert pick(other["Service"], *names) == (
        "pg/p1 #@:", "web", [], "10.0.0.1", 81, {"Passing": 3, "Warning": 2}, True)
    assert web["Service"]["Meta"] == {"env": "prod", "empty": ""}
    assert [pick(c, "CheckID", "Name", "Status", "ServiceID", "ServiceTags", "Type") for c in web["Checks"]] == [
        ("serfHealth", "Serf Health Status", "passing", "", [], ""),
        ("service:web", "Service 'web' check", "critical", "web", ["b", "A"], "ttl")]

    assert sorted(api.get("catalog/services").json["web"]) == ["A", "b"]
    [entry] = api.get("catalog/service/web?tag=a&tag=b").json
    assert pick(entry, "Node", "ServiceID", "ServiceName", "ServicePort", "ServiceAddress") == (
        "n1", "web", "web", 80, "")
    assert api.get("catalog/service/web?tag=a&tag=c").json == api.get("health/service/none").json == []
    assert api.get("health/service/web?node-meta=rack:1").json == []
    assert api.get("catalog/node/n1").json["Services"]["web"]["Port"] == 80
    assert api.get("catalog/node/none").json is None
    assert set(api.get("agent/services").json) == {"web", "pg/p1 #@:"}
    assert api.get("agent/service/web").json["Service"] == "web"

    # Clients that serialize every field send Go's zero values, and durations in nanoseconds.
    for defaults, types in [
        ({"Check": {"TLSSkipVerify": False, "Interval": "0s", "Timeout": 0}}, []),
        ({"Connect": {"Native": False}, "Kind": "typical"}, []),
        ({"Proxy": {"LocalServicePort": 0, "MeshGateway": {}}}, []),
        ({"Check": {"TTL": 600_000_000_000, "Interval": 0, "GRPCUseTLS": False}}, ["ttl"]),
    ]:
        api.register(Name="plain", **defaults)
        assert [c["Type"] for c in api.get("agent/checks?filter=ServiceID==plain").json.values()] == types, defaults
        api.put("agent/service/deregister/plain")


def health(api):
    assert ids(api, "health/service/web?passing") == ["pg/p1 #@:"]
    for action, status in ("pass", "passing"), ("fail", "critical"), ("warn", "warning"):
        assert api.call("PUT", f"agent/check/{action}/service:web?note=a+b")[::2] == (200, b"")
        assert [pick(c, "Status", "Output") for c in api.get("health/checks/web").json] == [(status, "a b")]
        assert "service:web" in [c["CheckID"] for c in api.get(f"health/state/{status}").json]
    assert len(ids(api, "health/service/web?passing=1")) == 1
    assert len(ids(api, "health/service/web?passing=false")) == 2
    assert api.put("agent/check/update/service:web", {"Status": "passing", "Output": "fine"}) == b""
    unknown = api.call("PUT", "agent/check/pass/none")
    assert unknown.status == 500 and unknown.body.startswith(b'CheckID "none" does not have associated TTL')
    assert pick(api.get("agent/checks").json["service:web"], "Status", "Output") == ("passing", "fine")

    # Registering again keeps the states, and the checks that it does not name.
    api.put("agent/check/register", {"Name": "extra", "ServiceID": "web", "TTL": "10m", "Status": "passing"})
    web = {"Name": "web", "Port": 80, "Tags": ["b", "A"], "Meta": {"env": "prod"}, "Check": {"TTL": "10m"}}
    api.register(**web)
    assert {c["CheckID"]: c["Status"] for c in api.get("health/node/n1").json} == {
        "serfHealth": "passing", "service:web": "passing", "extra": "passing"}
    api.put("agent/service/register?replace-existing-checks=true", web)
    assert list(api.get("agent/checks").json) == ["service:web"]
    api.register(Name="db", Checks=[{"TTL": "10m"}, {"TTL": "10m", "Name": "x", "Notes": "n"}])
    api.put("agent/check/deregister/service:db:1")
    assert [pick(c, "CheckID", "Name", "Notes") for c in api.get("health/checks/db").json] == [
        ("service:db:2", "x", "n")]

    for path, check, name, left in [
        ("service/maintenance/web", "_service_maintenance:web", "Service Maintenance Mode", 1),
        ("maintenance", "_node_maintenance", "Node Maintenance Mode", 0),
    ]:
        api.put(f"agent/{path}?enable=True&reason=disk")
        assert pick(api.get("agent/checks").json[check], "Name", "Status", "Notes") == (name, "critical", "disk")
        assert [c["CheckID"] for c in api.get("health/state/critical").json].count(check) == 1
        assert len(ids(api, "health/service/web?passing")) == left
        api.put(f"agent/{path}?enable=false")
        assert len(ids(api, "health/service/web?passing")) == 2


def node_checks(api):
    """They are listed once for the node, with or without services, and count for every service."""
    def listed(path):
        return {c["CheckID"]: pick(c, "Status", "ServiceID") for c in api.get(path).json}

    alive = {"serfHealth": ("passing", "")}
    api.put("agent/maintenance?enable=true")
    assert listed("health/state/critical") == {"_node_maintenance": ("critical", "")}
    api.put("agent/maintenance?enable=false")
    api.put("agent/check/register", {"Name": "disk", "TTL": "10m", "Notes": "n"})
    assert listed("health/node/n1") == {**alive, "disk": ("critical", "")}
    api.put("agent/check/pass/disk")
    api.register(Name="app")
    assert ids(api, "health/service/app?passing") == ["app"] and api.get("health/checks/app").json == []
    waiting = api.block("health/service/app", api.get("health/service/app").index)
    api.put("agent/check/fail/disk?note=full")
    [entry] = waiting.result().json
    assert {c["CheckID"]: pick(c, "Status", "ServiceID") for c in entry["Checks"]} == {
        **alive, "disk": ("critical", "")}
    assert ids(api, "health/service/app?passing") == []
    assert [pick(c, "Name", "Output", "Notes", "ServiceID", "Type") for c in api.get("agent/checks").json.values()] == [
        ("disk", "full", "n", "", "ttl")]
    api.put("agent/check/deregister/disk")
    assert listed("health/node/n1") == alive and ids(api, "health/service/app?passing") == ["app"]
    api.put("agent/service/deregister/app")


def external(api):
    def change(action, **body):
        assert api.put(f"catalog/{action}", {"Node": "ext", **body}) == b"true"

    def checks():
        return sorted(pick(c, "CheckID", "Status", "ServiceID") for c in api.get("health/node/ext").json)

    node = {"ID": "40e4a748-2192-161a-0510-9bf59fe950b5", "Address": "10.1.1.1", "TaggedAddresses": {"wan": "1.2.3.4"}}
    definition = {"TCP": "10.1.1.1:5", "Interval": "5s", "TLSSkipVerify": True}
    change("register", **node, NodeMeta={"a": "b"}, Service={"Service": "sql", "Port": 5, "Tags": ["x"]},
           Check={"Name": "c", "ServiceID": "sql", "Definition": definition},
           Checks=[{"CheckID": "n", "Name": "N", "Status": "passing", "Output": "o", "Notes": "text"}])
    [entry] = api.get("health/service/sql?node-meta=a:b").json
    assert pick(entry["Node"], "Node", *node) == ("ext", *node.values())
    assert pick(entry["Service"], "ID", "Address", "Port", "Tags") == ("sql", "", 5, ["x"])
    assert [pick(c, "CheckID", "Name", "Status", "Output", "Notes", "ServiceID", "Type", "Definition")
            for c in entry["Checks"]] == [
        ("n", "N", "passing", "o", "text", "", "", {}), ("c", "c", "critical", "", "", "sql", "tcp", definition)]
    assert ids(api, "health/service/sql?passing") == [] and len(api.get("agent/members").json) == 1

    change("register", Address="10.1.1.2", Service={"Service": "sql", "Port": 6})
    change("register", SkipNodeUpdate=True, Check={"CheckID": "c", "ServiceID": "sql", "Status": "passing"})
    assert checks() == [("c", "passing", "sql"), ("n", "passing", "")]
    passing = api.get("health/service/sql?passing")
    assert [(e["Node"]["Address"], e["Service"]["Port"]) for e in passing.json] == [("10.1.1.2", 6)]
    change("register", Address="10.1.1.2", Service={"Service": "sql", "Port": 6})
    assert api.get("health/service/sql").index == passing.index

    # Concurrent changes of one node, and then changes of more services than one transaction holds.
    list(api.pool.map(lambda n: change("register", Address="10.1.1.2", Service={"Service": "many", "ID": f"m/{n}"}),
                      range(66)))
    assert len(ids(api, "health/service/many?passing")) == 66
    change("register", SkipNodeUpdate=True, Check={"CheckID": "n"})
    assert ids(api, "health/service/many?passing") == ids(api, "health/service/sql?passing") == []
    change("deregister", CheckID="n")
    assert len(ids(api, "health/service/many?passing")) == 66 and checks() == [("c", "passing", "sql")]
    change("deregister", ServiceID="sql")
    assert checks() == ids(api, "health/service/sql") == []

    known = {"Node": "ext", "Address": "10.1.1.2"}
    for status, text, body in [
        (500, b"Must provide node", {"Address": "a"}), (500, b"Must provide address", {"Node": "ext"}),
        (400, b"Request decode failed", {**known, "Foo": 1}), (500, b"Bad node ID", {**known, "ID": "x"}),
        (500, b"Must provide service name", {**known, "Service": {"ID": "q"}}),
        (500, b"No path to datacenter", {**known, "Datacenter": "x"}),
        (500, b"failed inserting check: Missing service", {**known, "Check": {"Name": "z", "ServiceID": "no"}}),
        (500, b'check node "other" does not match', {**known, "Check": {"Name": "z", "Node": "other"}}),
        (500, b'check node "EXT" does not match', {**known, "Check": {"Name": "z", "Node": "EXT"}}),
    ]:
        response = api.call("PUT", "catalog/register", body)
        assert response.status == status and response.body.startswith(text), (body, response)
    timed = {"TCP": "10.1.1.1:5", "Interval": 90 * 10**9, "Timeout": "1500ms"}
    change("register", SkipNodeUpdate=True, Check={"Name": "timed", "Definition": timed})
    [stored] = [c["Definition"] for c in api.get("health/node/ext").json if c["CheckID"] == "timed"]
    assert stored == {**timed, "Interval": "1m30s", "Timeout": "1.5s"}, stored
    invalid = {"Node": "ext", "SkipNodeUpdate": True, "Check": {"Name": "z", "Definition": {"Interval": "soon"}}}
    assert api.call("PUT", "catalog/register", invalid).status == 400
    for name in "EXT", "ext":
        change("deregister", Node=name)
        assert api.get("catalog/node/ext").json is None and ids(api, "health/service/many") == []


def local_health(api):
    api.register(Name="app", ID="app-1", Check={"TTL": "10m", "Status": "passing"})
    api.put("agent/check/register", {"Name": "disk", "TTL": "10m"})
    for change, status, word in [
        ("check/pass/disk", 200, "passing"), ("check/warn/disk", 429, "warning"),
        ("check/fail/service:app-1", 503, "critical"), ("service/maintenance/app-1?enable=true", 503, "maintenance"),
    ]:
        api.put("agent/" + change)
        one, named = api.get("agent/health/service/id/app-1"), api.get("agent/health/service/name/app")
        for entry in json.loads(one.body), *json.loads(named.body):
            assert (entry["AggregatedStatus"], entry["Service"]["ID"]) == (word, "app-1")
            assert {c["CheckID"] for c in entry["Checks"]} - {"_service_maintenance:app-1"} == {"service:app-1", "disk"}
        assert one.status == named.status == status
        assert api.get("agent/health/service/name/app?format=text")[::2] == (status, word.encode())
        assert api.get("agent/health/service/id/app-1", Accept="text/plain")[::2] == (status, word.encode())
    for path, body in ("id/none", {"AggregatedStatus": "critical", "Service": None, "Checks": None}), ("name/none", []):
        response = api.get("agent/health/service/" + path)
        assert (response.status, json.loads(response.body)) == (404, body)
    listed = api.get("catalog/node-services/n1?filter=Service==app").json
    assert (listed["Node"]["Node"], [service["ID"] for service in listed["Services"]]) == ("n1", ["app-1"])
    assert api.get("catalog/node-services/none").json == {"Node": None, "Services": None}
    api.put("agent/check/deregister/disk")
    api.put("agent/service/deregister/app-1")


def filters(api):
    both, web, other = ["pg/p1 #@:", "web"], ["web"], ["pg/p1 #@:"]
    for expression, expected in [
        ("Service.Port == 80", web), ("Service.ID==web", web), ("Service.Port != 80", other),
        ('Service.Meta.env == "prod"', web), ('Service.Meta["env"] != `prod`', other),
        ('"A" in Service.Tags', web), ("a in Service.Tags", []), ("A not in Service.Tags", other),
        ("Service.Tags contains b", web), ("env in Service.Meta", web), ("Service.Tags is empty", other),
        ("Service.Tags is not empty", web), ("Service.EnableTagOverride == true", other),
        ('Checks.CheckID == "service:web"', web), ('Checks.CheckID != "serfHealth"', web),
        ("not (Service.Port == 80 or Service.Port == 81)", []),
        ("Service.Port == 80 or Service.Port == 81 and Node.Node == n1", both),
        ("Service.Port == 80 or Service.Port == 81 and Node.Node == n2", web),
    ]:
        assert ids(api, "health/service/web?filter=" + urllib.parse.quote(expression)) == expected, expression
    assert list(api.get("agent/services?filter=Service%3D%3Ddb").json) == ["db"]
    assert list(api.get("agent/checks?filter=ServiceID+%3D%3D+db").json) == ["service:db:2"]
    assert len(api.get("catalog/service/web?filter=ServicePort==81").json) == 1
    assert api.get("catalog/nodes?filter=Meta.env==x").json == []


def cluster(api):
    assert api.get("catalog/datacenters").json == ["dc1"]
    assert [node["Node"] for node in api.get("catalog/nodes?dc=dc1&stale=&near=_agent").json] == ["n1"]
    assert [pick(m, "Name", "Addr", "Status") for m in api.get("agent/members").json] == [("n1", "127.0.0.1", 1)]
    own = api.get("agent/self").json
    assert pick(own["Config"], "Datacenter", "NodeName") == ("dc1", "n1")
    assert all(isinstance(value, dict) for value in own.values())
    assert own["Stats"]["consul"]["leader_addr"] == api.get("status/leader").json
    assert [api.get("status/leader").json] == api.get("status/peers").json


def keys(api):
    missing = api.get("kv/a")
    assert (missing.status, missing.body, missing.headers["X-Consul-KnownLeader"]) == (404, b"", "true")
    assert missing.index > 0 and api.get("kv/?keys").json == []
    assert api.put("kv/a?flags=16210313421097356768&cas=0", b"\0\xff") == b"true"
    response = api.get("kv/a")
    [entry] = response.json
    assert pick(entry, "Key", "Flags", "LockIndex") == ("a", 16210313421097356768, 0)
    assert base64.b64decode(entry["Value"]) == api.get("kv/a?raw").body == b"\0\xff"
    assert entry["ModifyIndex"] == entry["CreateIndex"] == response.index
    assert api.get("kv/?recurse").json == [entry]
    assert api.put("kv/a?cas=0", "x") == api.put(f"kv/a?cas={response.index + 1}", "x") == b"false"
    assert api.put(f"kv/a?cas={response.index}", "") == b"true"
    [entry] = api.get("kv/a").json
    assert pick(entry, "Value", "Flags") == (None, 0)
    assert api.put("kv/a", "") == b"true" and api.get("kv/a").json == [entry]

    for key in "ab", "a/b/c", "a/b/d", "a/e", "b+%C3%A9%20%2541":
        api.put("kv/" + key, "1")
    assert [e["Key"] for e in api.get("kv/a?recurse").json] == ["a", "a/b/c", "a/b/d", "a/e", "ab"]
    assert api.get("kv/a/?keys&recurse&separator=/").json == ["a/b/", "a/e"]
    assert api.get("kv/b?keys").json == ["b+\u00e9 %41"]
    assert api.get("kv/a//e").headers["Location"] == "/v1/kv/a/e"
    for path, result in ("a?cas=0", b"false"), ("none?cas=5", b"true"), ("none", b"true"), ("a/?recurse", b"true"), (
            f"a?cas={entry['ModifyIndex']}", b"true"):
        assert api.call("DELETE", "kv/" + path).body.strip() == result, path
    assert api.get("kv/a?keys").json == ["ab"]
    api.put("kv/large", b"x" * (512 << 10))


def large_listing(api):
    """Its index moves with every key, although the agent reads only the first of each large subtree."""
    names = [f"deep/{group}/{number:03}" for group in "abc" for number in range(300)]
    for start in range(0, len(names), 60):
        api.put("txn", json.dumps([{"KV": {"Verb": "set", "Key": name}} for name in names[start:start + 60]]))
    path = "kv/deep/?keys&separator=/"
    last = api.get(path)
    assert last.json == ["deep/a/", "deep/b/", "deep/c/"] and api.get("kv/deep/?keys").json == names
    for method, key in ("PUT", "b/200"), ("DELETE", "b/200"), ("DELETE", "a/250"), ("PUT", "c/299"):
        api.put("kv/unrelated", key)
        assert api.get(path).index == last.index, key
        waiting = api.block(path, last.index)
        assert api.call(method, "kv/deep/" + key, method).status == 200
        changed = waiting.result()
        assert changed.index > last.index and changed.json == last.json, key
        last = changed
    api.call("DELETE", "kv/deep/?recurse")


def content(path, response):
    """Consul lists a service's tags in random order."""
    if path == "catalog/services":
        return {name: sorted(tags) for name, tags in response.json.items()}
    return response.status, response.body


def blocking(api):
    for path, change, undo in [
        ("health/service/new", lambda: api.register(Name="new"), lambda: api.put("agent/service/deregister/new")),
        ("catalog/services", lambda: api.register(Name="new"), lambda: api.put("agent/service/deregister/new")),
        ("kv/new", lambda: api.put("kv/new", "1"), lambda: api.call("DELETE", "kv/new")),
        ("kv/new/?recurse", lambda: api.put("kv/new/a", "1"), lambda: api.call("DELETE", "kv/new/a")),
    ]:
        first = api.get(path)
        waiting = api.block(path, first.index)
        assert api.block(path, first.index, "200ms").result().index == first.index and not waiting.done(), path
        change()
        changed = waiting.result()
        assert changed.index > first.index and changed.body != first.body, path

        # Other keys and repeated heartbeats leave the index alone.
        api.put("kv/unrelated", path)
        api.put("agent/check/update/service:web", {"Status": "passing", "Output": "fine"})
        assert api.get(path).index == changed.index, path
        waiting = api.block(path, changed.index)
        undo()
        undone = waiting.result()
        assert undone.index > changed.index and content(path, undone) == content(path, first), path
        assert api.block(path, 1 << 62, "200ms").result().index == undone.index, path


def errors(api):
    register = "agent/service/register"
    for status, method, path, body in [
        (400, "GET", "catalog/services?index=x", None), (400, "GET", "catalog/services?index=1&wait=5", None),
        (400, "GET", "catalog/services?stale&consistent", None), (500, "GET", "catalog/services?dc=x", None),
        (400, "GET", "health/service/web?passing=x", None), (400, "GET", "health/service/", None),
        (500, "GET", "health/service/web?filter=Foo==1", None), (500, "GET", "agent/services?filter=(", None),
        (500, "GET", "agent/services?filter=Tags==a", None), (404, "GET", "agent/service/none", None),
        (405, "GET", register, None), (405, "PUT", "catalog/services", None), (405, "POST", "kv/a", None),
        (400, "PUT", register, ""), (400, "PUT", register, "name: x"), (400, "PUT", register, {"Port": 1}),
        (400, "PUT", register, {"Name": "x", "Prot": 1}), (400, "PUT", register, {"Name": "x", "Address": "0.0.0.0"}),
        (400, "PUT", register, {"Name": "x", "Check": {"TTL": "soon"}}),
        (400, "PUT", register, {"Name": "x", "Check": {"TCP": "127.0.0.1:1"}}),
        (400, "PUT", register, {"Name": "x", "Weights": {"Passing": 0}}),
        (400, "PUT", register, {"Name": "x", "Meta": {"a b": "c"}}),
        (500, "PUT", register, {"Name": "x", "Check": {"Args": ["true"], "Interval": "1s"}}),
        (400, "PUT", "agent/check/register", {"TTL": "5s"}),
        (500, "PUT", "agent/check/register", {"Name": "c", "TTL": "5s", "ServiceID": "none"}),
        (404, "PUT", "agent/service/maintenance/none?enable=true", None),
        (400, "PUT", "agent/service/maintenance/web", None), (400, "PUT", "agent/maintenance?enable=x", None),
        (400, "GET", "catalog/services?ns=a", None), (400, "PUT", "kv/a?ns=a", "1"),
        (400, "PUT", "agent/check/pass/service:web?ns=a", None),
        (400, "PUT", register, {"Name": "x", "Namespace": "a"}),
        (400, "GET", "kv/", None), (400, "PUT", "kv/", "1"), (400, "DELETE", "kv/", None),
        (500, "PUT", "kv/a?cas=x", "1"), (400, "DELETE", "kv/a?cas=1&recurse", None),
    ]:
        response = api.call(method, path, body)
        assert response.status == status and response.body, (method, path, body, response)
    assert api.get("kv/a", X_Consul_Namespace="a").status == 400
    api.put("agent/service/deregister/none")
    api.put("agent/service/deregister/" + urllib.parse.quote("pg/p1 #@:"))
    assert set(api.get("agent/services").json) == {"web", "db"}
    # This comes last, because a reload makes Consul's development mode forget all registrations.
    assert api.put("agent/reload") == b""


def await_node(martlet):
    """The node's record is a change of the catalog, too."""
    assert wait_for(lambda: martlet.kvctl("get", "/services/.node:n1", check=False).stdout)
    assert martlet.api("n1").get("catalog/nodes?consistent").json


if __name__ == "__main__":
    run_contract(node_checks, external, local_health, registration, health, filters, cluster, keys, large_listing,
                 blocking, errors, settle=await_node)
