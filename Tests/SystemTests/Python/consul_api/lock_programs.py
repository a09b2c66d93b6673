"""Runs programs that need Consul's locks, unmodified, against agents on three members whose leader is killed.

Usage: lock_programs.py PROGRAMS CONSUL TOOLS [PART...]
TOOLS is a directory with vault, tofu and PostgreSQL's programs. The interpreter needs Patroni and psycopg.
"""

import contextlib
import json
import os
import subprocess
import sys
import time

import psycopg

from harness import HANG_SECONDS
from harness.api import Api
from harness.ports import HOST, free_ports
from harness.processes import wait_for
from harness.relays import Cluster


class Setup:
    def __init__(self, cluster, consul, tools):
        self.cluster, self.consul, self.tools, self.directory = cluster, consul, tools, cluster.directory
        cluster.start_store()
        self.apis = [cluster.start_relayed_agent("n0", "--consul-api"), cluster.start_agent("n1", "--consul-api")]
        self.addresses = [f"{HOST}:{api.port}" for api in self.apis]

    def isolated(self, *command):
        """No program gets this user's credentials or settings, or checks for updates."""
        return ["env", "-i", f"PATH={self.tools}:/usr/bin:/bin", f"HOME={self.directory}", "CHECKPOINT_DISABLE=1",
                *command]

    def write(self, name, content):
        path = self.directory / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(content if isinstance(content, str) else json.dumps(content))
        return path

    def holder(self, key):
        """The node whose session holds a key."""
        api = self.apis[1]
        response = api.get("kv/" + key)
        session = response.status == 200 and response.json[0].get("Session")
        return session and next((entry["Node"] for entry in api.get("session/info/" + session).json), None)

    @contextlib.contextmanager
    def leader_killed(self, key):
        """Checks that the key's holder keeps its session for longer than a query waits without a leader."""
        session = self.apis[1].get("kv/" + key).json[0]["Session"]
        member = self.cluster.kill_leader()
        time.sleep(8)
        assert self.apis[1].get("kv/" + key).json[0].get("Session") == session
        yield
        self.cluster.start_member(member)
        self.cluster.await_health()


def consul_lock(setup):
    """Each holder's command appends its number to one file, ten times a second."""
    turns = setup.write("turns", "")

    def writers():
        lines = turns.read_text().split()
        return [line for position, line in enumerate(lines) if lines[position - 1:position] != [line]]

    def lock(number, agent):
        script = f"while echo {number} >>{turns}; do sleep 0.1; done"
        setup.cluster.start(f"lock{number}", setup.isolated(
            setup.consul, "lock", f"-http-addr={setup.addresses[agent]}", "job", script))

    lock(0, agent=0)
    assert wait_for(lambda: writers() == ["0"])
    lock(1, agent=1)
    # A write in flight can fail with the leader, and `consul lock` does not retry its session's creation.
    assert wait_for(lambda: setup.apis[1].get("session/node/n1").json)
    with setup.leader_killed("job/.lock"):
        assert writers() == ["0"] and setup.cluster.processes["lock0"].poll() is None
    setup.cluster.cut()
    assert wait_for(lambda: "1" in writers())
    setup.cluster.heal()
    assert wait_for(lambda: setup.apis[0].call("PUT", "session/create").status == 200)
    lock(2, agent=0)
    setup.cluster.processes["lock1"].terminate()
    assert wait_for(lambda: "2" in writers())
    for name in "lock0", "lock1", "lock2":
        setup.cluster.processes[name].terminate()
        setup.cluster.processes[name].wait(HANG_SECONDS)
    assert writers() == ["0", "1", "2"], writers()


def consul_semaphore(setup):
    """One holder stays. The other is cut off, first with the default retries and then with more."""
    turns = setup.write("turns", "")

    def lock(name, agent, *flags):
        return setup.cluster.start(name, setup.isolated(
            setup.consul, "lock", f"-http-addr={setup.addresses[agent]}", "-n=2", *flags, "slots",
            f"while echo {name} >>{turns}; do sleep 0.1; done"))

    def runs(name):
        return wait_for(lambda: name in turns.read_text().split())

    steady = lock("steady", 1)
    assert runs("steady")
    for retries in 3, 10:
        old, new = f"old{retries}", f"new{retries}"
        former = lock(old, 0, f"-monitor-retry={retries}")
        assert runs(old)
        successor = lock(new, 1)
        setup.cluster.cut()
        assert runs(new)
        setup.cluster.heal()
        former.wait(HANG_SECONDS)
        successor.terminate()
        successor.wait(HANG_SECONDS)
        lines = turns.read_text().split()
        assert old not in lines[lines.index(new):] and steady.poll() is None
        assert wait_for(lambda: setup.apis[0].call("PUT", "session/create").status == 200)
    steady.terminate()
    steady.wait(HANG_SECONDS)


def vault(setup):
    servers = []
    for number, address in enumerate(setup.addresses):
        port, cluster_port = free_ports(2)
        settings = setup.write(f"vault{number}.json", {
            "storage": {"consul": {"address": address, "path": "vault/"}}, "disable_mlock": True,
            "listener": {"tcp": {"address": f"{HOST}:{port}", "cluster_address": f"{HOST}:{cluster_port}",
                                 "tls_disable": True}},
            "api_addr": f"http://{HOST}:{port}", "cluster_addr": f"https://{HOST}:{cluster_port}"})
        setup.cluster.start(f"vault{number}", setup.isolated("vault", "server", f"-config={settings}"))
        servers.append(Api(port))
        assert wait_for(lambda: servers[-1].get("sys/seal-status").status == 200)
    secrets = json.loads(servers[0].put("sys/init", {"secret_shares": 1, "secret_threshold": 1}))
    # Vault's health route gives 200 on the active server, and 429 on a standby.
    for server, status in zip(servers, (200, 429), strict=True):
        server.put("sys/unseal", {"key": secrets["keys"][0]})
        assert wait_for(lambda server=server, status=status: server.get("sys/health").status == status)

    def call(server, method, path, body=None):
        return servers[server].call(method, path, body, {"X-Vault-Token": secrets["root_token"]})

    assert wait_for(lambda: call(0, "POST", "sys/mounts/secret", {"type": "kv"}).status == 204)
    assert call(0, "PUT", "secret/before", {"value": "1"}).status == 204
    with setup.leader_killed("vault/core/lock"):
        assert wait_for(lambda: call(1, "PUT", "secret/after", {"value": "2"}).status == 204)
        assert [server.get("sys/health").status for server in servers] == [200, 429]
    setup.cluster.kill("vault0")
    assert wait_for(lambda: servers[1].get("sys/health").status == 200)
    assert setup.holder("vault/core/lock") == "n1"
    assert [call(1, "GET", f"secret/{name}").json["data"]["value"] for name in ("before", "after")] == ["1", "2"]
    assert call(1, "DELETE", "secret/before").status == 204
    assert call(1, "LIST", "secret/").json["data"]["keys"] == ["after"]
    assert wait_for(lambda: len(setup.apis[1].get("health/service/vault?tag=active&passing").json) == 1)
    setup.cluster.stop("vault1")


def opentofu(setup):
    """The first apply lasts until a file appears. Its resource is built in, so nothing is downloaded."""
    started, proceed = setup.directory / "started", setup.directory / "proceed"
    step = {"local-exec": {"command": f"touch {started}; until [ -e {proceed} ]; do sleep 0.1; done"}}

    def tofu(number, *words):
        return setup.isolated("tofu", f"-chdir={setup.directory}/tofu{number}", *words, "-no-color")

    def run(number, *words):
        return subprocess.run(tofu(number, *words), capture_output=True, text=True, timeout=HANG_SECONDS)

    for number, address in enumerate(setup.addresses):
        setup.write(f"tofu{number}/main.tf.json", {
            "terraform": {"backend": {"consul": {"address": address, "path": "tofu/state"}}},
            "resource": {"terraform_data": {"step": {"input": "applied", "provisioner": [step]}}},
            "output": {"result": {"value": "${terraform_data.step.output}"}}})
        assert (result := run(number, "init", "-input=false")).returncode == 0, result
    setup.cluster.start("apply", tofu(0, "apply", "-auto-approve"))
    setup.cluster.callback(proceed.touch)
    assert wait_for(started.exists)
    with setup.leader_killed("tofu/state/.lock"):
        refused = run(1, "apply", "-auto-approve")
        assert refused.returncode == 1 and "Error acquiring the state lock" in refused.stderr, refused
        proceed.touch()
        assert setup.cluster.processes["apply"].wait(HANG_SECONDS) == 0
    assert run(1, "output", "-json").stdout.count('"applied"') == 1
    assert (result := run(1, "plan", "-detailed-exitcode")).returncode == 0, result
    assert not setup.holder("tofu/state/.lock")


def patroni(setup):
    # PostgreSQL refuses to run as root.
    unprivileged = ["unshare", "--map-user=nobody", "--map-group=nogroup"] if os.getuid() == 0 else []
    ports = []

    def query(number, text):
        with contextlib.suppress(psycopg.Error), psycopg.connect(
                host=HOST, port=ports[number], user="postgres", connect_timeout=5, autocommit=True) as connection:
            cursor = connection.execute(text)
            return cursor.fetchall() if cursor.description else True

    def is_primary(number):
        return query(number, "select pg_is_in_recovery()") == [(False,)]

    def stop_postgres(number):
        command = setup.isolated("pg_ctl", "stop", "-m", "immediate", "-D", setup.directory / f"p{number}")
        subprocess.run([*unprivileged, *command], capture_output=True, timeout=HANG_SECONDS)

    for number, address in enumerate(setup.addresses):
        rest, port = free_ports(2)
        ports.append(port)
        settings = setup.write(f"p{number}.yml", {
            "scope": "pg", "name": f"p{number}", "consul": {"host": address, "register_service": True},
            "restapi": {"listen": f"{HOST}:{rest}", "connect_address": f"{HOST}:{rest}"}, "watchdog": {"mode": "off"},
            "bootstrap": {"dcs": {"ttl": 20, "loop_wait": 2, "retry_timeout": 8,
                                  "postgresql": {"use_pg_rewind": True}}},
            "postgresql": {
                "listen": f"{HOST}:{port}", "connect_address": f"{HOST}:{port}", "bin_dir": setup.tools,
                "data_dir": f"{setup.directory}/p{number}", "pgpass": f"{setup.directory}/p{number}.pgpass",
                "parameters": {"unix_socket_directories": ""},
                "pg_hba": [f"host {database} all {HOST}/32 trust" for database in ("all", "replication")],
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}}}})
        setup.cluster.callback(stop_postgres, number)
        setup.cluster.start(f"p{number}", [*unprivileged, *setup.isolated(sys.executable, "-m", "patroni", settings)])
        assert wait_for(lambda number=number: query(number, "select 1"))
        assert wait_for(lambda: setup.holder("service/pg/leader") == "n0")

    assert query(0, "create table t as select 1 as n")
    with setup.leader_killed("service/pg/leader"):
        assert query(0, "insert into t values (2)")
        assert wait_for(lambda: query(1, "select count(*) from t") == [(2,)]) and not is_primary(1)

    # The primary loses the store, and must demote itself before its replica is promoted.
    setup.cluster.cut()
    assert wait_for(lambda: is_primary(1)) and not is_primary(0)
    setup.cluster.heal()
    assert query(1, "insert into t values (3)")
    assert wait_for(lambda: query(0, "select count(*) from t") == [(3,)])

    setup.cluster.kill("p1")
    stop_postgres(1)
    assert wait_for(lambda: is_primary(0)) and setup.holder("service/pg/leader") == "n0"
    assert wait_for(lambda: [entry["Node"]["Node"] for entry in setup.apis[1].get(
        "health/service/pg?tag=primary&passing").json] == ["n0"])
    setup.cluster.stop("p0")


def main(programs, consul, tools, *selected):
    consul, tools = os.path.abspath(consul), os.path.abspath(tools)
    for part in consul_lock, consul_semaphore, vault, opentofu, patroni:
        if selected and part.__name__ not in selected:
            continue
        with Cluster(programs) as cluster:
            part(Setup(cluster, consul, tools))
        print(part.__name__, "passed", flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
