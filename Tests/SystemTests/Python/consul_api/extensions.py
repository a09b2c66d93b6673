"""What kvagent's Consul API adds to Consul's contract: etcd clients, access control and outages.

Usage: extensions.py SCENARIO PROGRAMS
"""

import base64
import json
import subprocess

from harness import HANG_SECONDS
from harness.api import Api
from harness.martlet import Martlet, run_scenario
from harness.processes import wait_for


def instances(api, name="web"):
    return [(e["Node"]["Node"], e["Service"]["ID"], e["Service"]["Port"])
            for e in api.get(f"health/service/{name}?passing&consistent").json]


def sharing(martlet):
    """Agents and etcd clients see each other's services and keys."""
    a = martlet.start_agent("a", "--consul-api", "--labels", "rack=1")
    b = martlet.start_agent("b", "--consul-api")
    assert wait_for(lambda: [n["Node"] for n in b.get("catalog/nodes?node-meta=rack:1").json] == ["a"])
    for api, port in (a, 81), (b, 82):
        api.register(Name="web", ID="web", Port=port)
    martlet.kvctl("put", "/services/web/x", "10.0.0.9:83")
    assert wait_for(lambda: len(instances(a)) == 3)
    assert instances(a) == instances(b) == [("10.0.0.9", "x", 83), ("a", "web", 81), ("b", "web", 82)]
    assert [e["Node"]["Node"] for e in b.get("health/service/web?near=_agent").json] == ["b", "10.0.0.9", "a"]
    assert a.get("agent/self").json["Config"]["Version"] == "1.8.0"
    for query, status in ("ns=default&partition=default", 200), ("partition=a", 400), ("peer=a", 400):
        assert a.get("health/service/web?" + query).status == status, query
    for action in "register", "deregister":
        assert a.call("PUT", f"catalog/{action}", {"Node": "b", "Address": "10.0.0.1"}).status == 409
    a.put("catalog/register", {"Node": "ext", "Address": "10.0.0.7", "Service": {"Service": "sql", "Port": 5}})
    assert instances(b, "sql") == [("ext", "sql", 5)]
    assert "10.0.0.7:5" in martlet.kvctl("get", "/services/sql/sql@ext").stdout
    martlet.kvctl("put", "/services/sql/w@ext", "10.0.0.8:6")
    assert a.call("PUT", "catalog/register", {
        "Node": "ext", "Address": "10.0.0.7", "Service": {"Service": "sql", "ID": "w"}}).status == 409
    assert "10.0.0.8:6" in martlet.kvctl("del", "--prev-kv", "/services/sql/w@ext").stdout
    assert a.call("PUT", "agent/service/register", {"Name": "mesh", "Connect": {"SidecarService": {}}}).status == 501
    assert a.get("agent/members?wan=1").status == 501
    assert "127.0.0.1:81" in martlet.kvctl("get", "/services/web/web").stdout

    # An index is valid on another agent, and across a compaction.
    for path, key in ("health/service/web", "/services/web/x"), ("kv/app/?recurse", "app/x"):
        martlet.kvctl("put", "app/x", "1")
        index = max(api.get(path).index for api in (a, b))
        martlet.kvctl("compaction", str(a.get("kv/none" + key).index))
        waiting = [api.block(path, index) for api in (a, b)]
        assert b.block(path, index, "200ms").result().index == index
        martlet.kvctl("del", key)
        for response in (future.result() for future in waiting):
            assert response.index > index and b'"x"' not in response.body and b"app/x" not in response.body

    a.put("kv/app/y?flags=7", "1")
    assert martlet.kvctl("get", "app/y", "--print-value-only").stdout == "1\n"
    martlet.kvctl("put", "app/y", "2")
    assert b.get("kv/app/y").json[0]["Flags"] == 0
    martlet.kvctl("rules", "set", "app/", "json")
    assert a.call("PUT", "kv/app/y", "{").status == 400

    for method, path in ("GET", "acl/tokens"), ("GET", "agent/connect/ca/roots"), ("GET", "health/connect/web"):
        assert a.call(method, path).status == 501, path
    assert a.call("PUT", "agent/service/register", {"Name": "x", "Connect": {"Native": True}}).status == 501
    assert a.get("kv/" + "k" * (16 << 10)).status == 414
    assert a.call("PUT", "kv/large", b"x" * ((512 << 10) + 1)).status == 413
    for pairs in 50, 51:
        text = "e" + "\u0301\u0316" * pairs
        for response in (
                a.get("catalog/services?x=" + "%CC%81%CC%96" * pairs),
                a.call("PUT", "agent/service/register", {"Name": "accents", "Tags": [text]})):
            assert (response.status, b"combining marks" in response.body) == (
                (400, True) if pairs > 50 else (200, False)), response.body
        a.put("txn", json.dumps([{"KV": {"Verb": "get-tree", "Key": text}}]))


def overrides(martlet):
    """A drain or weight stays with its node, in whichever order nodes with one ID register."""
    apis = {node: martlet.start_agent(node, "--consul-api") for node in "abc"}

    def register(nodes):
        for api in apis.values():
            api.put("agent/service/deregister/web")
        for node in nodes:
            apis[node].register(Name="web", ID="web", Port=80)

    def weights():
        entries = apis["a"].get("health/service/web?passing&consistent").json
        return {entry["Node"]["Node"]: entry["Service"]["Weights"]["Passing"] for entry in entries}

    def owners():
        return martlet.kvctl("get", "--prefix", "/services/.owner:", "--print-value-only").stdout.strip()

    register("ab")
    martlet.kvctl("service", "weight", "web", "web@b", "5")
    martlet.kvctl("service", "drain", "web", "web")
    assert wait_for(lambda: owners() == '{"node":"a"}')
    register("cba")
    assert weights() == {"b": 5, "c": 1}
    assert [api.get("agent/health/service/id/web").status for api in apis.values()] == [503, 200, 200]
    for node in "bc":
        apis[node].put("agent/service/deregister/web")
        martlet.stop(node)
    martlet.kvctl("service", "resume", "web", "web")
    assert wait_for(lambda: weights() == {"a": 1} and not owners())
    # After a restart, only the override shows which ID the node had.
    for node in "bc":
        martlet.start_agent(node, "--consul-api")
    register("bca")
    assert weights() == {"a": 1, "b": 5, "c": 1}


def access(martlet):
    # The last run waits for the expiry of the lease that the earlier ones held.
    ttl = "--ttl", "5s"
    api = martlet.start_agent("a", *ttl)
    for path in "kv/a", "catalog/services", "agent/check/register", "agent/self":
        assert api.get(path).status == 501, path
    martlet.stop("a")

    hidden = ["/etc", "martlet/x", "agents/a/templates/t", "agents/b/templates/t", "svc/web/1"]
    for key in [*hidden, "app/a", "other"]:
        martlet.kvctl("put", key, "127.0.0.1:1")
    api = martlet.start_agent("a", *ttl, "--consul-api", "--config-keys", "agents/{node}/", "--instances", "svc/")
    assert api.get("kv/?keys").json == ["app/a", "other"]
    for key in hidden:
        for method in "GET", "PUT", "DELETE":
            assert api.call(method, "kv/" + key.replace("/", "%2F")).status == 403, (method, key)
    assert api.call("DELETE", "kv/?recurse").json is True
    assert set(hidden) <= set(martlet.kvctl("get", "--prefix", "", "--keys-only").stdout.split())
    assert api.get("kv/?keys").json == []
    for check in {"Script": "true"}, {"Command": "true"}, {"args": ["true"]}, {"ScriptArgs": ["true"]}:
        response = api.call("PUT", "agent/service/register", {"Name": "x", "Check": {**check, "Interval": "1s"}})
        assert b"Scripts are disabled" in response.body, response
    for headers, status in [
        ({"Host": "example.com"}, 403), ({"Host": "localhost:1"}, 200), ({"Host": "[::1]:1"}, 200),
        ({"Origin": "http://example.com"}, 403), ({"Origin": "null"}, 403), ({"Sec-Fetch-Site": "cross-site"}, 403),
        ({"Origin": f"http://127.0.0.1:{api.port}"}, 200),
    ]:
        assert api.get("agent/self", **headers).status == status, headers
    martlet.stop("a")

    token = martlet.directory / "token"
    token.write_text("\ufeffsecret\r\n")
    for flags in ["--user", "a:b"], ["--http", "0.0.0.0:1", "--consul-token-file", token]:
        result = subprocess.run(
            martlet.agent_command("a", "--consul-api", *flags), capture_output=True, timeout=HANG_SECONDS)
        assert result.returncode != 0 and b"--consul-kv-prefix" in result.stderr, result
    martlet.kvctl("put", "other", "1")
    for command in ["user add root:r", "user grant-role root root", "user add agent:p", "role add agent",
                    "user grant-role agent agent", "auth enable"]:
        martlet.kvctl(*command.split())
    for prefix in "/services/", "/agents/", "app/", "martlet/consul/flags/app/":
        martlet.kvctl("--user", "root:r", "role", "grant-permission", "agent", "--prefix", "readwrite", prefix)
    api = martlet.start_agent("a", *ttl, "--consul-api", "--user", "agent:p", "--consul-token-file", token,
                              "--consul-kv-prefix", "app/", "--consul-host", "consul.example")
    assert api.get("agent/self").status == api.get("agent/self?token=wrong").status == 403
    assert api.call("PUT", "agent/service/register", {"Name": "x"}).status == 403
    assert api.get("agent/self", X_Consul_Token="secret", Host="consul.example:8500").status == 200
    assert api.get("agent/self", Authorization="Bearer secret").status == 200
    # The previous run's lease holds a key under svc/, so this user cannot renew it, and waits for its expiry.
    assert wait_for(lambda: api.get("/health").status == 200)
    api.put("kv/app/a?token=secret", "0")
    waiting = api.block("kv/app/a?token=secret", api.get("kv/app/a?token=secret").index)
    api.put("kv/app/a?flags=1&token=secret", "1")
    assert waiting.result().json == api.get("kv/?recurse&token=secret").json
    assert api.get("kv/other?token=secret").status == api.get("kv/o?keys&token=secret").status == 403


def outages(martlet):
    """Unknown is never empty, and registrations survive everything."""
    backup = martlet.directory / "backup"
    martlet.kvctl("snapshot", "save", backup)
    flags = "--consul-api", "--ttl", "10m", "--labels", "rack=1"
    a, b = (martlet.start_agent(node, *flags) for node in "ab")
    b.register(Name="web", Port=80, Check={"TTL": "10m"})
    b.put("agent/check/pass/service:web")
    b.register(Name="db")
    b.put("agent/service/maintenance/db?enable=true&reason=disk")
    assert wait_for(lambda: instances(a) == [("b", "web", 80)] and a.get("health/checks/db").json)
    before = b.get("agent/checks").json
    martlet.stop("b")
    martlet.start_agent("b", *flags)
    assert wait_for(lambda: b.get("agent/checks").json == before)
    assert (martlet.directory / "b/state/registrations").stat().st_mode & 0o777 == 0o600
    assert instances(a) == [("b", "web", 80)]
    known = a.get("health/service/web")

    for name in "b", "a", "store":
        martlet.stop(name)
    martlet.start_agent("a", "--consul-api")
    cached = a.get("health/service/web")
    assert cached.json == known.json and cached.headers["X-Consul-KnownLeader"] == "false"
    stale = a.get("health/service/web?stale&node-meta=rack:1")
    assert stale.json == known.json and known.headers["X-Consul-LastContact"] == "0"
    assert 0 < int(cached.headers["X-Consul-LastContact"]) <= int(stale.headers["X-Consul-LastContact"])
    for query in "node-meta=rack:2", "tag=new", "filter=Service.Port==81":
        assert a.get("health/service/web?" + query).status == 500, query
    assert a.get("health/service/other").status == a.get("kv/a").status == 500
    assert a.get("/services/other").status == a.get("/prometheus/other").status == 503
    c = martlet.start_agent("c", "--consul-api", healthy=False)
    assert (c.get("catalog/services").status, c.get("/services").status, c.get("/prometheus").status) == (500, 503, 503)
    c.register(Name="late")

    # The backup is older than the registrations, and their agent is still down.
    martlet.restore(backup)
    waiting = a.block("health/service/web", cached.index)
    martlet.start_store()
    restored = waiting.result()
    assert restored.index > 10**9 and restored.json == known.json
    assert wait_for(lambda: "late" in a.get("catalog/services").json)
    martlet.start_agent("b", "--consul-api")
    assert wait_for(lambda: c.get("catalog/services").status == 200)
    assert wait_for(lambda: {"web", "db"} <= set(c.get("catalog/services").json))

    # A second restore of that backup changes the revision only a little.
    for name in "b", "a", "c", "store":
        martlet.stop(name)
    martlet.restore(backup, "--bump-revision", str(restored.index + 1000))
    martlet.start_store()
    martlet.start_agent("a", "--consul-api")
    assert wait_for(lambda: a.get("health/service/web").index >= restored.index + 1000)
    assert [entry["Service"]["Service"] for entry in a.get("health/service/web").json] == ["web"]


def consistency(martlet: Martlet, is_etcd: bool = False) -> None:
    """In a large catalog, `?consistent` reads the history instead of all keys, unless that is compacted."""
    store = Api(martlet.members["store"].port)

    def put(*keys: str, port: int = 1) -> str:
        value = base64.b64encode(b"127.0.0.1:%d" % port).decode()
        puts = [{"request_put": {"key": base64.b64encode(key.encode()).decode(), "value": value}} for key in keys]
        return str(store.call("POST", "/v3/kv/txn", {"success": puts}).json["header"]["revision"])

    def ranges() -> float:
        return sum(float(line.split()[-1]) for line in store.get("/metrics").body.decode().splitlines()
                   if line.startswith("grpc_server_started_total") and '"Range"' in line)

    for service in range(25):
        put(*(f"/services/s{service}/{number}" for number in range(100)))
    a = martlet.start_agent("a", "--consul-api")
    for port in range(1, 501 if is_etcd else 21):
        # The other instances keep the agent busy, so that its view lags.
        put("/services/web/w", *(f"/services/s0/{number}" for number in range(100)), port=port)
        put("other")
        if port % 4 == 0:
            assert store.call("POST", "/v3/kv/compaction", {"revision": put("other")}).status == 200
        assert instances(a) == [("127.0.0.1", "w", port)]
    before, count = ranges(), 100
    for _ in range(count):
        put("other")
        assert instances(a)
    # Each query reads the store's revision. A scan would be a second request.
    assert is_etcd or ranges() - before < 2 * count


if __name__ == "__main__":
    run_scenario(sharing, overrides, access, outages, consistency)
