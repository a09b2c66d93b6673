"""Members that run, but cannot do their job: impaired.py SCENARIO PROGRAMS"""

import base64
import contextlib
import http.client
import json
import os
import shutil
import signal
import socket
import subprocess
import time
from pathlib import Path

from drill.syncs import SyncGate
from harness import HANG_SECONDS, http2, mock
from harness.balancer import balance
from harness.martlet import KVCTL_TIMEOUTS, Martlet, run_scenario
from harness.ports import HOST, free_ports, is_listening
from harness.processes import wait_for
from wire import field


def encoded(text):
    return base64.b64encode(text.encode()).decode()


KEY = encoded("key")
# These scenarios wait out up to ten election timeouts.
HUNG_DISK_FLAGS = "--election-timeout", "2000"


class Cluster(Martlet):
    def __init__(self, programs):
        super().__init__(programs, members=("a", "b", "c"))
        #: Arguments of Popen, by member.
        self.options = {}

    def start(self, name, command):
        with open(f"{name}.log", "w") as log:
            child = self.enter_context(subprocess.Popen(command, **{"stderr": log, **self.options.get(name, {})}))
        self.callback(child.kill)
        self.processes[name] = child

    def freeze(self, member):
        self.processes[member].send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.processes[member].pid, os.WSTOPPED)

    def connect(self, member):
        return http.client.HTTPConnection(HOST, self.members[member].port, timeout=HANG_SECONDS)

    def send(self, member, path, **body):
        connection = self.connect(member)
        self.callback(connection.close)
        connection.request("POST", f"/v3/{path}", json.dumps(body))
        return connection

    def call(self, member, path, **body):
        with contextlib.closing(self.send(member, path, **body)) as connection:
            return json.loads(connection.getresponse().readline())

    def get(self, member, path):
        with contextlib.closing(self.connect(member)) as connection:
            connection.request("GET", path)
            return connection.getresponse().read().decode()

    def put(self, member):
        response = self.call(member, "kv/put", key=KEY)
        assert "header" in response, response

    def status(self, member):
        return self.call(member, "maintenance/status")

    def started(self, *flags):
        """Returns the members, the leader first."""
        # Four times the default, so that the roles last on a slow machine.
        self.start_store("--election-timeout", "4000", *flags)
        self.put("a")
        leader = self.status("a")["leader"]
        return sorted(self.members, key=lambda member: self.status(member)["header"]["member_id"] != leader)


def hung_disk(cluster):
    disks = {member: SyncGate(cluster) for member in cluster.members}
    cluster.options = {member: {"preexec_fn": disk.attach} for member, disk in disks.items()}
    leader, sick, _ = cluster.started(*HUNG_DISK_FLAGS)
    name = encoded("lock")
    holder, waiter = (cluster.call(leader, "lease/grant", TTL=600)["ID"] for _ in range(2))
    held = cluster.call(leader, "lock/lock", name=name, lease=holder)
    waiting = cluster.send(sick, "lock/lock", name=name, lease=waiter)

    def queue(member=sick):
        return cluster.call(member, "kv/range", key=name, range_end=encoded("locl")).get("count")

    assert wait_for(lambda: queue() == "2")
    watch = cluster.send(sick, "watch", create_request={"key": KEY}).getresponse()
    disks[sick].is_hung = True
    for _ in range(20):
        cluster.put(leader)

    assert "may lack recent writes" in str(cluster.call(sick, "maintenance/snapshot"))
    assert b"behind its cluster" in watch.read()
    assert b"behind its cluster" in waiting.getresponse().read()
    assert cluster.status(sick)["behind"]
    assert "its disk is stalled" in cluster.get(sick, "/readyz/linearizable_read")
    for path in "kv/put", "kv/range":
        assert cluster.call(sick, path, key=KEY)["message"] == "there is no connection available"
    assert "header" in cluster.call(sick, "kv/range", key=KEY, serializable=True)
    assert cluster.call(sick, "lease/keepalive", ID=waiter)["result"]["TTL"] == "600"

    began = time.monotonic()
    refusal = cluster.send(sick, "watch", create_request={"key": KEY}).getresponse()
    assert refusal.headers["connection"] == "close" and b"behind its cluster" in refusal.read()
    assert time.monotonic() - began > 0.9, "a client with no other member would spin"

    def seconds_to_connect():
        began = time.monotonic()
        with socket.create_connection((HOST, cluster.members[sick].port), HANG_SECONDS) as link:
            link.sendall(http2.first_call("KV/Range", field(1, b"key")))
            frames = http2.frames(link)
            next(frames)
            seconds = time.monotonic() - began
            assert any(kind == http2.GOAWAY for kind, _, _ in frames)
        return seconds

    assert wait_for(lambda: seconds_to_connect() > 0.9), "a returning client must prefer its other connections"
    assert wait_for(lambda: queue(leader) == "1"), "the failed request blocks the queue"

    cluster.call(leader, "lock/unlock", key=held["key"])
    assert "key" in cluster.call(leader, "lock/lock", name=name, lease=waiter)
    disks[sick].is_hung = False
    cluster.await_health()
    assert queue() == "1"


def hung_disk_with_login(cluster):
    disks = {member: SyncGate(cluster) for member in cluster.members}
    cluster.options = {member: {"preexec_fn": disk.attach} for member, disk in disks.items()}
    leader, sick, other = cluster.started(*HUNG_DISK_FLAGS)
    cluster.call(leader, "auth/user/add", name="root", password="secret")
    cluster.call(leader, "auth/user/grant", user="root", role="root")
    cluster.call(leader, "auth/enable")
    assert "token" in cluster.call(sick, "auth/authenticate", name="root", password="secret")

    def kvctl(members, *arguments):
        endpoints = ",".join(cluster.members[member].url for member in members)
        command = [f"{cluster.programs}/kvctl", *arguments, "--user", "root:secret", "--endpoints", endpoints]
        return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True).stdout

    disks[sick].is_hung = True
    for _ in range(10):
        assert "OK" in kvctl([leader], "put", "key", "value")
    assert wait_for(lambda: "behind" in cluster.get(sick, "/readyz/linearizable_read"))
    assert '"version"' in (output := kvctl([sick, leader], "endpoint", "status", "-w", "json")), output
    assert "no connection available" not in output, output
    assert "stalled" in (output := kvctl([leader], "doctor")) and "does not respond" not in output, output
    assert "is still running" in (output := kvctl([leader], "member", "replace", sick)), output
    cluster.processes[other].kill()
    assert "only 1 can store writes" in (output := kvctl([leader], "doctor")), output
    cluster.processes[leader].kill()
    assert wait_for(lambda: "behind" not in cluster.get(sick, "/readyz/linearizable_read"))
    assert "is not part of a quorum" in (output := kvctl([sick], "doctor")), output


def repeated_renewals(cluster):
    leader, *followers = cluster.started("--election-timeout", "20000")
    leases = [cluster.call(leader, "lease/grant", TTL=600)["ID"] for _ in range(2)]
    for follower in followers:
        cluster.processes[follower].send_signal(signal.SIGSTOP)
    streams = [cluster.connect(leader) for _ in range(30)]
    for stream in streams:
        stream.request("POST", "/v3/lease/keepalive", "".join(json.dumps({"ID": lease}) for lease in leases) * 500)

    def metric(name, label=""):
        lines = cluster.get(leader, "/metrics").splitlines()
        return sum(float(line.split()[-1]) for line in lines if line.startswith(name) and label in line)

    assert wait_for(lambda: metric("grpc_server_started_total", "LeaseKeepAlive") == len(streams))
    for follower in followers:
        cluster.processes[follower].send_signal(signal.SIGCONT)
    for stream in streams:
        results = [json.loads(line)["result"] for line in stream.getresponse()]
        assert sorted(result["ID"] for result in results if result["TTL"] == "600") == sorted(leases * 500)
    assert 0 < metric("etcd_debugging_lease_renewed_total") < 10_000


def abandoned(cluster):
    leader, follower, _ = cluster.started()
    lease = cluster.call(follower, "lease/grant", TTL=600)["ID"]
    won = cluster.call(follower, "election/campaign", name=encoded("chief"), lease=lease)
    cluster.freeze(leader)
    requests = [
        cluster.send(follower, "kv/put", key=KEY),
        cluster.send(follower, "lock/lock", name=encoded("lock"), lease=lease),
        cluster.send(follower, "election/proclaim", leader=won["leader"], value=KEY),
        cluster.send(follower, "lock/unlock", key=won["leader"]["key"]),
    ]
    assert wait_for(lambda: "\netcd_server_proposals_pending 4\n" in cluster.get(follower, "/metrics"))
    for request in requests:
        request.close()
    assert wait_for(lambda: "\netcd_server_proposals_pending 0\n" in cluster.get(follower, "/metrics"))
    assert cluster.call(follower, "kv/range", key=KEY)["header"]["revision"] == won["header"]["revision"]


def moved(cluster):
    leader, *followers = cluster.started()
    urls = {member: f"http://{HOST}:{port}" for member, port in zip(followers, free_ports(2), strict=True)}
    for member, url in urls.items():
        identifier = cluster.status(member)["header"]["member_id"]
        assert url in str(cluster.call(member, "cluster/member/update", ID=identifier, peerURLs=[url])["members"])
    for member, url in urls.items():
        cluster.put(leader)
        cluster.stop(member)
        cluster.members[member].peer_url = url
        cluster.start_member(member)
        cluster.await_health()
        cluster.put(member)


def deleted_directory(cluster):
    _, deleted, replaced = cluster.started()
    # A member stops if it needs a new file, so let it finish its spare segment. The header comes last.
    for member in deleted, replaced:
        spare = Path(member, f"log-{2:016x}")
        assert wait_for(lambda spare=spare: spare.exists() and spare.read_bytes().startswith(b"MARTLOG"))
    shutil.rmtree(deleted)
    os.rename(replaced, "original")
    shutil.copytree("original", replaced)
    for member in deleted, replaced:
        assert wait_for(lambda member=member: "data_directory failed" in cluster.get(member, "/readyz"))
        assert "DATA DIRECTORY MISSING" in cluster.get(member, "/health")
        assert cluster.status(member)["dataDirectoryMissing"]
        assert cluster.get(member, "/livez") == "ok\n"
    # The advice in that message must work.
    cluster.endpoint = cluster.members[deleted].url
    cluster.kvctl("snapshot", "save", "rescued")
    assert int(json.loads(cluster.kvctl("snapshot", "status", "rescued", "-w", "json").stdout)["revision"]) == 2


def full_stderr(cluster):
    reader, writer = os.pipe2(os.O_NONBLOCK)
    with contextlib.suppress(BlockingIOError):
        while True:
            os.write(writer, b"\n")
    os.set_blocking(writer, True)
    cluster.options = {member: {"stderr": writer} for member in cluster.members}
    cluster.started()
    cluster.stop("a")
    assert wait_for(lambda: b"serving" in os.read(reader, 1 << 20))


def accents(cluster):
    """Comparing a long run of combining marks would occupy a member for minutes."""
    member = cluster.started()[0]
    for pairs in 50, 51:
        text = "e" + "\u0301\u0316" * pairs
        escaped = json.dumps(text)
        values = [
            ("syntax/toml", escaped + "=1"), ("syntax/yaml", "a: " + escaped), ("syntax/yaml", text + ": 1"),
            ("rules", "one-of a," + text), ("rules", 'schema {"enum": [' + escaped + "]}")]
        responses = [
            str(cluster.call(member, "memory/checkvalues", kvs=[pair]))
            for pair in ({"key": encoded(f"martlet/{key}/a"), "value": encoded(value)} for key, value in values)]
        for path, headers in ("/version", {"Origin": text.encode()}), ("/version?" + "%CC%81%CC%96" * pairs, {}):
            with contextlib.closing(cluster.connect(member)) as connection:
                connection.request("GET", path, headers=headers)
                responses.append(connection.getresponse().read().decode())
        assert all(("combining marks" in response) == (pairs > 50) for response in responses), responses


def silent_behind_balancer(cluster):
    leader, silent, _ = cluster.started()
    first = iter([silent])
    balance(cluster, lambda: next(first, leader), lambda member, _: member == silent)
    assert "handshake" not in (report := cluster.kvctl("doctor", check=False).stdout) and "quorum" in report, report


def lock_behind_balancer(cluster):
    """The holder's member falls silent at the first renewal, and the balancer needs four seconds to notice."""
    leader, silent, _ = cluster.started()
    faults = []

    def withholds(member, data):
        if b"LeaseKeepAlive" in data:
            faults.append(time.monotonic())
        return member == silent and bool(faults)

    balance(cluster, lambda: leader if faults and time.monotonic() > faults[0] + 4 else silent, withholds)
    cluster.kvctl("lock", "job", "--ttl=15s", "--dial-timeout=3s", "--", "sleep", "15.5")


def deadlines_behind_balancer(cluster):
    """A member without a leader responds with DEADLINE_EXCEEDED. Only a new connection can reach another."""
    address, links = mock.serve(cluster, lambda _: ([], 4))
    cluster.start("client", [cluster.programs / "kvctl", f"--endpoints={address}", *KVCTL_TIMEOUTS, "watch", "k"])
    assert wait_for(lambda: len(links) > 1)


def stopping(cluster):
    """A put is on the wire when its member stops."""
    leader, stopped, _ = cluster.started()
    server = cluster.processes[stopped]

    def withholds(member, data):
        if is_put := member == stopped and b"on the wire" in data:
            cluster.stop(stopped)
        return is_put

    balance(cluster, lambda: stopped if server.returncode is None else leader, withholds)
    cluster.kvctl("put", "key", "on the wire")
    assert server.returncode == 0
    assert cluster.call(leader, "kv/range", key=KEY)["kvs"][0]["version"] == "2"


def late_preface(cluster):
    """A connection is accepted before its member starts to stop, and sends its first bytes afterwards."""
    leader, stopped, other = cluster.started()
    port = cluster.members[stopped].port
    for member in leader, other:
        cluster.freeze(member)
    link = cluster.enter_context(socket.create_connection((HOST, port), HANG_SECONDS))
    # This put keeps the member from exiting.
    cluster.send(stopped, "kv/put", key=KEY)
    assert wait_for(lambda: "\netcd_server_proposals_pending 1\n" in cluster.get(stopped, "/metrics"))
    cluster.processes[stopped].terminate()
    assert wait_for(lambda: not is_listening(port))
    with contextlib.suppress(ConnectionError):
        link.sendall(http2.first_call("KV/Range", field(1, b"key")))
        assert link.recv(1) == b""


if __name__ == "__main__":
    run_scenario(
        hung_disk, hung_disk_with_login, repeated_renewals, abandoned, moved, deleted_directory, full_stderr,
        accents, silent_behind_balancer, lock_behind_balancer, deadlines_behind_balancer, stopping, late_preface,
        kind=Cluster, starts_store=False)
