"""Input that must cost kvagent no more than the definition that holds it.

Usage: bad_input.py SCENARIO PROGRAMS
"""

import re
import subprocess

from harness import HANG_SECONDS
from harness.martlet import Martlet, run_scenario
from harness.ports import HOST
from harness.processes import wait_for


def keys(martlet: Martlet, prefix: str) -> list[str]:
    return martlet.kvctl("get", "--prefix", prefix, "--keys-only").stdout.split()


def invalid(martlet: Martlet) -> None:
    flags = "--consul-api", "--consul-kv-prefix", ""
    result = subprocess.run(martlet.agent_command("a", *flags), capture_output=True, timeout=HANG_SECONDS, check=False)
    assert result.returncode != 0 and b"--consul-kv-prefix is empty" in result.stderr, result

    api = martlet.start_agent("a", "--consul-api")
    url = f"{martlet.endpoint}/health"
    for check, cause in [
        ({"HTTP": f"http://{HOST}:80800/?token=sesame"}, b"port"),
        ({"HTTP": url, "Method": "GET / HTTP/1.1\r\nX: sesame"}, b"method"),
        ({"HTTP": url, "Header": {"Authorization": ["Bearer sesame\n"]}}, b"line break"),
        ({"HTTP": url, "Header": {"Schl\u00fcssel": ["sesame"]}}, b"invalid name"),
    ]:
        response = api.call("PUT", "agent/service/register", {"Name": "x", "Check": {**check, "Interval": "1s"}})
        assert response.status == 400 and cause in response.body and b"sesame" not in response.body, response

    # The longest durations that can be written.
    longest = dict.fromkeys(["Interval", "Timeout", "DeregisterCriticalServiceAfter"], "2562047h")
    address = martlet.endpoint.removeprefix("http://")
    probes = [{"HTTP": url}, {"TCP": address}, {"GRPC": address}, {"H2PING": address, "H2PingUseTLS": False}]
    api.register(Name="slow", Checks=[{**probe, **longest} for probe in probes])
    api.register(Name="ttl", Check={"CheckID": 'a\r\n"\u0301\\', "TTL": "2562047h"})
    assert wait_for(lambda: api.get("health/service/slow?passing").json)
    lines = api.get("/metrics").body.decode().split("\n")
    label = r'[a-z]+="([^"\\]|\\["\\n])*"'
    assert all(re.fullmatch(rf"(#.*|[a-z_]+(\{{{label}(,{label})*\}})? \d+)?", line) for line in lines), lines
    assert any('check="a\r\\n\\"\u0301\\\\"' in line for line in lines), lines


def rejected(martlet: Martlet) -> None:
    """Records that the store rejects are reported, and hold up nothing else."""
    for prefix in "/services/api/", "/services/.critical/db/":
        martlet.kvctl("rules", "set", prefix, "pattern", "owner")
    api = martlet.start_agent("a", "--consul-api")
    for name in "api", "db", "web":
        api.register(Name=name, Port=1, Check={"TTL": "10m", "Status": "passing"})
    assert wait_for(lambda: keys(martlet, "/services/db/") and keys(martlet, "/services/web/"))
    (fault,) = api.get("/status").json["faults"]
    assert fault.startswith("/services/api/a: the store rejects"), fault
    assert api.get("/health").status == 200

    # A failed instance leaves service even if its own critical record is rejected.
    for name in "db", "web":
        api.put(f"agent/check/fail/service:{name}")
        assert wait_for(lambda name=name: not keys(martlet, f"/services/{name}/")), name
    assert keys(martlet, "/services/.critical/") == ["/services/.critical/web/a"]

    martlet.kvctl("rules", "del", "/services/api/")
    assert wait_for(lambda: keys(martlet, "/services/api/"))
    api.put("agent/service/deregister/db")
    assert wait_for(lambda: not api.get("/status").json["faults"])
    assert martlet.log("a").count("/services/api/a: the store rejects") == 1


if __name__ == "__main__":
    run_scenario(invalid, rejected)
