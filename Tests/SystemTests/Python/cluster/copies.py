"""Copies of a cluster must not disturb it or its clients, and a stale directory must still not vote.

    copies.py SCENARIO PROGRAMS
"""

import functools
import shutil
import signal
from pathlib import Path
from types import SimpleNamespace

from harness import HANG_SECONDS, mock
from harness.balancer import balance
from harness.martlet import KVCTL_TIMEOUTS, Martlet, Member, run_scenario
from harness.ports import HOST
from harness.processes import wait_for
from wire import field


def start_alone(martlet, name):
    member = martlet.members[name]
    martlet.start_member(name, f"--initial-cluster={name}={member.peer_url}", "--initial-cluster-wait=false")
    martlet.endpoint = member.url
    martlet.kvctl("endpoint", "health", f"--wait={HANG_SECONDS}s")


def write_profile(*members):
    Path("next").touch(0o600)
    Path("next").write_text(f"endpoints: {','.join(member.url for member in members)}\nuser: root:secret\n")
    Path("next").rename("client.conf")


def start_client(martlet):
    martlet.start("client", [
        martlet.programs / "kvctl", "--profile=./client.conf", *KVCTL_TIMEOUTS, "run", "/app/", "--put=/up=1", "--",
        "sh", "-c", "echo runs with $DB; exec sleep 600"])


def await_log(martlet, name, text):
    assert wait_for(lambda: text in martlet.log(name)), martlet.log(name)


def staging(martlet):
    """n1 is production. n2 has its password, and n3 has another."""
    root = "--user=root:secret"
    for name, password in ("n3", "other"), ("n2", "secret"), ("n1", "secret"):
        start_alone(martlet, name)
        martlet.kvctl("put", "/app/db", name)
        martlet.kvctl("user", "add", f"root:{password}")
        martlet.kvctl("auth", "enable")
    martlet.kvctl(root, "snapshot", "save", "backup")
    first, second, third = martlet.members.values()
    write_profile(first, third, second)
    start_client(martlet)
    await_log(martlet, "client", "runs with n1")
    martlet.stop("n1")
    await_log(martlet, "client", "staying with cluster")

    shutil.rmtree("n1")
    martlet.kvctl(
        "snapshot", "restore", "backup", "--name=n1", "--data-dir=n1", "--no-fence",
        f"--initial-cluster=n1={first.peer_url}")
    martlet.start_member("n1", f"--initial-cluster=n1={first.peer_url}")
    await_log(martlet, "client", "moving to cluster")
    martlet.kvctl(root, "put", "/app/db", "restored")
    await_log(martlet, "client", "runs with restored")
    assert wait_for(lambda: martlet.kvctl(root, "get", "/up", check=False).stdout)
    assert "runs with n2" not in martlet.log("client")
    martlet.endpoint = second.url
    assert not martlet.kvctl(root, "get", "/up", check=False).stdout


def restore_elsewhere(martlet):
    """n1 is production. n2 is restored before its outage, and starts during it. n3 is restored during it."""
    root = "--user=root:secret"

    def restore(name):
        martlet.kvctl(
            "snapshot", "restore", f"{name}.snap", f"--name={name}", f"--data-dir={name}", "--no-fence",
            f"--initial-cluster={name}={martlet.members[name].peer_url}")

    start_alone(martlet, "n1")
    martlet.kvctl("user", "add", "root:secret")
    martlet.kvctl("auth", "enable")
    for name in "n3", "n2", "n1":
        martlet.kvctl(root, "put", "/app/db", name)
        martlet.kvctl(root, "snapshot", "save", f"{name}.snap")
    restore("n2")
    write_profile(*martlet.members.values())
    start_client(martlet)
    await_log(martlet, "client", "runs with n1")
    martlet.kill("n1")
    martlet.start_member("n2", f"--initial-cluster=n2={martlet.members['n2'].peer_url}")
    await_log(martlet, "client", "staying with cluster")
    restore("n3")
    martlet.start_member("n3", f"--initial-cluster=n3={martlet.members['n3'].peer_url}")
    assert wait_for(lambda: martlet.log("client").count("runs with n") > 1), martlet.log("client")
    assert "runs with n3" in martlet.log("client") and "runs with n2" not in martlet.log("client")


def staging_behind_balancer(martlet):
    """n1 is production. After the client's first connection, the balancer chooses n2 twice."""
    for name in "n2", "n1":
        start_alone(martlet, name)
        martlet.kvctl("put", "db", f"of {name}")
        martlet.kvctl("user", "add", "root:secret")
        martlet.kvctl("auth", "enable")
    choices = iter(["n1", "n2", "n2"])
    balance(martlet, lambda: next(choices, "n1"), lambda *_: False)
    client = martlet.start("client", [
        martlet.programs / "kvctl", f"--endpoints={martlet.endpoint}", "--user=root:secret", *KVCTL_TIMEOUTS,
        "watch", "db", "--rev=1"])
    await_log(martlet, "client", "of n1")

    # The client loses its connection, but never finds production down.
    client.send_signal(signal.SIGSTOP)
    martlet.kill("n1")
    martlet.start_member("n1")
    martlet.endpoint = martlet.members["n1"].url
    assert wait_for(lambda: martlet.kvctl("--user=root:secret", "put", "db", "changed", check=False).stdout)
    client.send_signal(signal.SIGCONT)
    assert wait_for(lambda: any(value in martlet.log("client") for value in ("changed", "of n2")))
    assert "of n2" not in martlet.log("client")


def outage_behind_balancer(martlet):
    """While production is down, the balancer chooses n2, and then n3, which has another password."""
    for name, password in ("n3", "other"), ("n2", "secret"), ("n1", "secret"):
        start_alone(martlet, name)
        martlet.kvctl("put", "/app/db", name)
        martlet.kvctl("user", "add", f"root:{password}")
        martlet.kvctl("auth", "enable")
    choices = ["n1"]
    balance(martlet, lambda: choices[-1], lambda *_: False)
    write_profile(SimpleNamespace(url=martlet.endpoint))
    start_client(martlet)
    await_log(martlet, "client", "runs with n1")
    choices.append("n2")
    martlet.kill("n1")
    await_log(martlet, "client", "staying with cluster")
    choices.append("n3")
    await_log(martlet, "client", "authentication failed")
    martlet.start_member("n1")
    choices.append("n1")
    assert wait_for(lambda: martlet.kvctl("--user=root:secret", "put", "/app/db", "changed", check=False).stdout)
    await_log(martlet, "client", "runs with changed")
    assert "runs with n2" not in martlet.log("client")


def silent_member(martlet):
    """A waiter outlasts a silent connection, and the dials that time out after it."""
    start_alone(martlet, "n1")
    lock = [martlet.programs / "kvctl", "lock", f"--ttl={10 * HANG_SECONDS:.0f}", "l"]
    holder = martlet.start("holder", [*lock, f"--endpoints={martlet.endpoint}", *KVCTL_TIMEOUTS])
    await_log(martlet, "holder", "l/")
    dials = []
    balance(martlet, lambda: dials.append(True) or "n1", lambda *_: False)
    waiter = martlet.start("waiter", [*lock, f"--endpoints={martlet.endpoint}", "--dial-timeout=4s", "--", "true"])
    assert wait_for(lambda: len(martlet.kvctl("get", "l/", "--prefix", "--keys-only").stdout.split()) == 2)
    dials.clear()
    martlet.processes["n1"].send_signal(signal.SIGSTOP)
    # Two dials look for another server before the waiter gives up its connection. The third must time out.
    assert wait_for(lambda: len(dials) > 3 or waiter.poll() is not None)
    martlet.processes["n1"].send_signal(signal.SIGCONT)
    holder.terminate()
    assert waiter.wait(HANG_SECONDS) == 0, martlet.log("waiter")


def rejected_token(martlet):
    """A mock: cluster 1 creates a watch. Cluster 2 rejects its token until just after the client has moved."""
    created, canceled = b"\x18\x01", b"\x20\x01"
    first, second = (field(1, bytes([8, cluster, 0x18, 1])) for cluster in (1, 2))
    watches = []

    def response(head):
        if b"Watch/Watch" not in head:
            return [second if watches else first], 0
        watches.append("moving to cluster" in martlet.log("client"))
        if len(watches) == 1:
            return [first + created, second], None
        if watches.count(True) > 1:
            return [second + created], None
        return [second + created + canceled + field(6, b"etcdserver: invalid auth token")], None

    address, _ = mock.serve(martlet, response)
    martlet.start("client", [
        martlet.programs / "kvctl", f"--endpoints={address}", "--user=root:secret", *KVCTL_TIMEOUTS, "watch", "k"])
    assert wait_for(lambda: any(text in martlet.log("client") for text in ("resumed", "was rebuilt")))
    assert "was rebuilt" in martlet.log("client")


def watch_without_quorum(martlet):
    """A mock ends a watch. It then creates others, but rejects reads until it has a quorum again."""
    header, created, unavailable = field(1, bytes([8, 1, 0x18, 1])), b"\x18\x01", 14
    member = SimpleNamespace(watches=0, has_quorum=False)

    def response(head):
        if b"Watch/Watch" in head:
            member.watches += 1
            return [header + created], unavailable if member.watches == 1 else None
        if b"KV/Range" in head and member.watches and not member.has_quorum:
            return [], unavailable
        return [header], 0

    address, _ = mock.serve(martlet, response)
    martlet.start("client", [
        martlet.programs / "kvctl", f"--endpoints={address}", "--command-timeout=1s", "watch", "k"])
    assert wait_for(lambda: member.watches > 2 or "resumed" in martlet.log("client"))
    assert "resumed" not in martlet.log("client")
    member.has_quorum = True
    await_log(martlet, "client", "resumed")


def new_endpoints(martlet):
    martlet.start_store()
    martlet.kvctl("put", "/app/db", "first")
    write_profile(martlet.members["n1"])
    start_client(martlet)
    await_log(martlet, "client", "runs with first")
    write_profile(martlet.members["n2"])
    martlet.stop("n1")
    martlet.kvctl("put", "/app/db", "second")
    await_log(martlet, "client", "runs with second")


def restart(martlet, *names):
    """Waits until these members have applied the reports of their starts."""
    for name in names:
        martlet.start_member(name)
    martlet.endpoint = ",".join(martlet.members[name].url for name in names)
    martlet.kvctl("endpoint", "health", f"--wait={HANG_SECONDS}s")

    def is_logged(name):
        start = Path(name, "starts").read_bytes()[-12:-4]
        return any(start in segment.read_bytes() for segment in Path(name).glob("log-*"))

    assert wait_for(lambda: all(map(is_logged, names)))
    martlet.kvctl("put", "after", "reports")
    martlet.kvctl("endpoint", "health")


def copy_stopped_cluster(martlet):
    martlet.start_store()
    martlet.kvctl("endpoint", "health", "--cluster", f"--wait={HANG_SECONDS}s")
    for name in martlet.members:
        martlet.kill(name)
        shutil.copytree(name, f"{name}.early")


def roll_back(martlet, name):
    martlet.kill(name)
    Path(name).rename(f"{name}.late")
    Path(f"{name}.early").rename(name)


def rehearsal(martlet):
    copy_stopped_cluster(martlet)
    restart(martlet, *martlet.members)
    for name in martlet.members:
        roll_back(martlet, name)
    restart(martlet, "n2", "n3")
    elsewhere = Member("http", HOST)
    martlet.start_member(
        "n1", "--data-dir=n1.late", f"--listen-peer-urls={elsewhere.peer_url}", f"--listen-client-urls={elsewhere.url}")
    for name in "n2", "n3":
        await_log(martlet, name, "remembers a history")
    martlet.kvctl("put", "still", "served")


def unreachable_witness(martlet):
    """n1 is stale, n2 cannot know that, and n1 cannot dial n3."""
    copy_stopped_cluster(martlet)
    restart(martlet, "n1", "n3")
    martlet.kill("n3")
    roll_back(martlet, "n1")
    martlet.start_member("n3", f"--listen-peer-urls={Member('http', HOST).peer_url}")
    stale = martlet.start_member("n1")
    await_log(martlet, "n1", "does not vote")
    martlet.kill("n3")
    martlet.start_member("n2")
    martlet.endpoint = martlet.members["n2"].url
    assert martlet.kvctl("endpoint", "health", "--wait=5s", "--command-timeout=1s", check=False).returncode
    martlet.start_member("n3")
    assert stale.wait(HANG_SECONDS) == 65 and "older copy: this member" in martlet.log("n1")
    assert wait_for(lambda: martlet.kvctl("get", "after", "--raw", check=False).stdout == "reports")


run_scenario(
    staging, restore_elsewhere, staging_behind_balancer, outage_behind_balancer, silent_member,
    rejected_token, watch_without_quorum, new_endpoints, rehearsal, unreachable_witness,
    kind=functools.partial(Martlet, members=("n1", "n2", "n3")), starts_store=False)
