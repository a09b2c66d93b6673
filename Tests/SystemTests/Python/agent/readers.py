"""What an agent serves after a restart or a restore, and for unusual keys.

Usage: readers.py SCENARIO PROGRAMS
"""

import base64
import json
import signal
import socket
from pathlib import Path
from urllib.parse import quote

from harness import HANG_SECONDS
from harness.api import Api
from harness.martlet import Martlet, run_scenario
from harness.ports import HOST, free_ports
from harness.processes import wait_for

PORTS: str = '{{range service "web"}}{{.Port}} {{end}}'


def template(martlet: Martlet, contents: str) -> Path:
    """Gives the agent `a` a template, and returns its destination."""
    out: Path = martlet.directory / "out"
    directory: Path = martlet.directory / "a/templates"
    directory.mkdir(parents=True, exist_ok=True)
    (directory / "t.json").write_text(
        json.dumps({"template": {"contents": contents, "destination": str(out), "allow_empty": False}}))
    return out


def ports(api: Api) -> list[int]:
    return sorted(entry["Service"]["Port"] for entry in api.get("health/service/web?passing&consistent").json)


def cached_dns(martlet: Martlet) -> None:
    """The first response has the cached instance, while the store is silent."""
    martlet.kvctl("put", "/services/web/1", "127.0.0.2:80")
    martlet.start_agent("a")
    martlet.stop("a")
    martlet.processes["store"].send_signal(signal.SIGSTOP)
    port: int = free_ports(1)[0]
    martlet.start("a", martlet.agent_command("a", "--dns", f"{HOST}:{port}"))

    def resolve() -> bytes:
        with socket.socket(type=socket.SOCK_DGRAM) as client:
            client.settimeout(HANG_SECONDS)
            client.connect((HOST, port))
            client.send(b"\0\1\0\0\0\1\0\0\0\0\0\0\3web\7service\6consul\0\0\1\0\1")
            return client.recv(512)

    response: bytes = wait_for(resolve)
    martlet.processes["store"].send_signal(signal.SIGCONT)
    assert response.endswith(bytes([127, 0, 0, 2])), response


def guarded_file(martlet: Martlet) -> None:
    """The last instances outlast a crash, a restart and an edit of the template."""
    out: Path = template(martlet, PORTS)
    martlet.kvctl("put", "/services/web/1", "127.0.0.1:1")
    martlet.start_agent("a")
    assert wait_for(lambda: list(martlet.directory.glob("a/state/guarded-*")))
    martlet.kill("a")
    martlet.kvctl("del", "/services/web/1")
    template(martlet, PORTS + "crashed")
    martlet.start_agent("a")
    assert wait_for(lambda: out.read_text() == "1 crashed")
    template(martlet, PORTS + "edited")
    assert wait_for(lambda: out.read_text() == "1 edited")
    martlet.kvctl("put", "/services/web/2", "127.0.0.1:2")
    assert wait_for(lambda: out.read_text() == "2 edited")
    martlet.stop("a")
    martlet.kvctl("del", "/services/web/2")
    template(martlet, PORTS)
    martlet.start_agent("a")
    assert wait_for(lambda: out.read_text() == "2 ")


def encodings(martlet: Martlet) -> None:
    """The two encodings of a name are two instances, with checks of their own. Long runs of marks stall nothing."""
    out: Path = template(martlet, PORTS)
    api: Api = martlet.start_agent("a", "--consul-api")
    names: list[str] = ["cafe\u0301", "caf\xe9"]
    marks: str = "e" + "\u0301" * 30_000 + "\u0316" * 30_000
    for key, value in (".node:" + marks, f'nodeAddress = "h" meta {{ "{marks}" = "" }}'), (marks + "/1", "h:9"):
        pair: dict[str, str] = {
            name: base64.b64encode(text.encode()).decode()
            for name, text in (("key", "/services/" + key), ("value", value))}
        assert Api(martlet.members["store"].port).call("POST", "/v3/kv/put", pair).status == 200
    for port, name in enumerate(names, 1):
        api.register(Name="web", ID=name, Port=port, Check={"TTL": "1h", "Status": "passing"})
        martlet.kvctl("put", f"/services/{name}/1", f"127.0.0.1:{port}")
    assert wait_for(lambda: ports(api) == [1, 2] and out.read_text() == "1 2 ")
    assert sorted(api.get("agent/services").json) == names
    for port, name in enumerate(names, 1):
        assert [entry["ServicePort"] for entry in api.get("catalog/service/" + quote(name)).json] == [port]
    api.put("agent/check/fail/service:" + quote(names[0]))
    assert wait_for(lambda: ports(api) == [2])
    api.put("agent/service/deregister/" + quote(names[0]))
    assert list(api.get("agent/services").json) == names[1:] and ports(api) == [2]


def reused_revisions(martlet: Martlet) -> None:
    """After a restore without a bump, files and waiting queries follow the new cluster."""
    out: Path = template(martlet, '{{key "app/x"}}')
    backup: Path = martlet.directory / "backup"
    martlet.kvctl("put", "/services/web/1", "127.0.0.1:1")
    martlet.kvctl("snapshot", "save", backup)
    martlet.kvctl("put", "app/x", "lost")
    api: Api = martlet.start_agent("a", "--consul-api")
    assert wait_for(lambda: out.read_text() == "lost")
    for port in range(1, 21):
        martlet.kvctl("put", "/services/db/1", f"127.0.0.1:{port}")
    waiting = api.block("health/service/web", api.get("health/service/db?consistent").index)
    martlet.stop("store")
    martlet.processes["a"].send_signal(signal.SIGSTOP)
    martlet.restore(backup, "--bump-revision", "0")
    martlet.start_store()
    martlet.kvctl("put", "app/x", "new")
    martlet.kvctl("put", "/services/web/1", "127.0.0.1:2")
    martlet.processes["a"].send_signal(signal.SIGCONT)
    assert waiting.result().status == 200
    assert wait_for(lambda: out.read_text() == "new" and ports(api) == [2])


if __name__ == "__main__":
    run_scenario(cached_dns, guarded_file, encodings, reused_revisions)
