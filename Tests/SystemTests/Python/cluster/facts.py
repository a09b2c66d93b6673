"""Members and kvctl must decide by what is so now, not by old settings or by what one machine reaches.

    facts.py SCENARIO PROGRAMS
"""

import contextlib
import functools
import json
import re
import shutil
import signal
import socket
import ssl
import threading
import urllib.request
from pathlib import Path

from harness import HANG_SECONDS, pki
from harness.gateway import Gateway, encoded
from harness.martlet import Martlet, run_scenario
from harness.ports import HOST, free_ports
from harness.processes import wait_for

OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))
GATE = "endpoint", "health", "--cluster"


def found(martlet, name):
    """Starts a member as a cluster of its own, to which kvctl then connects."""
    member = martlet.members[name]
    martlet.endpoint = member.url
    return martlet.start_member(name, "--initial-cluster", f"{name}={member.peer_url}")


def await_service(martlet, *flags):
    martlet.kvctl("endpoint", "health", f"--wait={HANG_SECONDS}s", *flags)


def expect_problem(martlet, name, label, text):
    """The metric, the gate and doctor agree."""
    martlet.endpoint = martlet.members[name].url
    sample = f'martlet_health_problem{{problem="{label}"}} 1'.encode()
    assert wait_for(lambda: sample in OPENER.open(f"{martlet.endpoint}/metrics", timeout=HANG_SECONDS).read())
    gate = martlet.kvctl(*GATE, check=False)
    assert gate.returncode == 1 and text in gate.stderr, gate
    assert wait_for(lambda: text in martlet.kvctl("doctor", check=False).stdout)


def rebuilt_founder(martlet):
    first, second, _ = martlet.members.values()
    found(martlet, "n1")
    await_service(martlet)
    old = martlet.kvctl("member", "list").stdout.split(",")[0]
    martlet.kvctl("member", "add", "n2", "--peer-urls", second.peer_url)
    survivor = martlet.start_member("n2", "--initial-cluster-state=existing")
    await_service(martlet, "--cluster")
    martlet.endpoint = second.url
    martlet.kvctl("member", "remove", old)
    martlet.kill("n1")
    shutil.rmtree("n1")
    assert wait_for(lambda: "unstarted" in martlet.kvctl("member", "list").stdout or not martlet.kvctl(
        "member", "add", "n1", "--peer-urls", first.peer_url, check=False).returncode)

    survivor.send_signal(signal.SIGSTOP)
    try:
        founder = found(martlet, "n1")
        await_service(martlet)
        martlet.kvctl("put", "stranded", "write")
    finally:
        survivor.send_signal(signal.SIGCONT)
    assert founder.wait(HANG_SECONDS) == 65 and "but keep it" in martlet.log("n1")

    martlet.stop("n2")
    assert found(martlet, "n1").wait(HANG_SECONDS) == 65 and "stays stopped" in martlet.log("n1")
    Path("n1/second-cluster").unlink()
    found(martlet, "n1")
    await_service(martlet)
    assert martlet.kvctl("get", "stranded", "--raw").stdout == "write"


def wrong_address(martlet):
    for name in "n1", "n2":
        found(martlet, name)
        await_service(martlet)
        martlet.kvctl("put", "key", name)
    martlet.kvctl("member", "add", "typo", "--peer-urls", martlet.members["n1"].peer_url)
    expect_problem(martlet, "n1", "duplicate_bootstrap", "possible duplicate bootstrap")
    assert wait_for(lambda: "possible duplicate bootstrap" in martlet.log("n1"))
    martlet.kvctl("put", "still", "served")


def missing_tls(martlet):
    found(martlet, "n1")
    await_service(martlet)
    member = martlet.members["n1"]

    martlet.endpoint = member.peer_url.replace("http:", "https:")
    martlet.kvctl("get", "key", check=False)
    assert wait_for(lambda: "it needs the client port" in martlet.log("n1"))
    assert "the peer uses TLS" not in martlet.log("n1")

    martlet.endpoint = member.url
    is_over = threading.Event()

    def probe():
        while not is_over.wait(0.2):
            with socket.create_connection((member.host, member.peer_port)) as link, contextlib.suppress(OSError):
                ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).wrap_socket(link, server_hostname=member.host)

    martlet.callback(is_over.set)
    threading.Thread(target=probe, daemon=True).start()
    assert wait_for(lambda: "monitoring probe" in martlet.kvctl("doctor", check=False).stdout)
    martlet.kvctl(*GATE)


def separate_authorities(martlet):
    """Each member trusts only the others' CAs, and so would reject its own certificate."""
    authorities = {name: pki.ca() for name in martlet.members}
    for member in martlet.members.values():
        member.peer_url = member.peer_url.replace("http:", "https:")
    for name, ca in authorities.items():
        own = pki.leaf(ca)
        pki.bundle(f"{name}.ca", [other for other in authorities.values() if other is not ca])
        martlet.start_member(
            name, "--peer-cert-file", own.path, "--peer-key-file", own.key, "--peer-trusted-ca-file", f"{name}.ca")
    await_service(martlet, "--cluster")
    pki.install(own.path, b"")
    expect_problem(martlet, name, "tls_file", "a restart would fail")
    pki.install(own.path, Path(pki.leaf(ca, key=own).path).read_bytes())
    await_service(martlet, "--cluster")
    pki.install(own.path, Path(pki.leaf(pki.ca(), key=own).path).read_bytes())
    expect_problem(martlet, name, "peer_certificate", "will reject its next connection")

    # The member trusts its new CA, but the others do not yet.
    renewed = pki.ca()
    pki.bundle(f"{name}.ca", [*authorities.values(), renewed])
    pki.install(own.path, Path(pki.leaf(renewed, key=own).path).read_bytes())
    assert wait_for(lambda: "does not trust this side's" in martlet.kvctl(*GATE, check=False).stderr)
    martlet.kvctl("endpoint", "health")
    for other in authorities:
        pki.bundle(f"{other}.ca", [*authorities.values(), renewed])
    await_service(martlet, "--cluster")


def restore_alone(martlet):
    martlet.start_store()
    await_service(martlet, "--cluster")
    martlet.kvctl("put", "key", "value")
    martlet.kvctl("snapshot", "save", "backup")
    for name in martlet.members:
        martlet.kill(name)
    shutil.rmtree("n1")
    martlet.kvctl(
        "snapshot", "restore", "backup", "--name=n1", "--data-dir=n1", "--no-fence",
        f"--initial-cluster=n1={martlet.members['n1'].peer_url}")
    found(martlet, "n1")
    await_service(martlet)


def used_restore(martlet):
    restore_alone(martlet)
    martlet.kvctl("put", "key", "newer")
    martlet.kill("n1")
    found(martlet, "n1")
    for name in "n2", "n3":
        martlet.start_member(name)
    expect_problem(martlet, "n1", "duplicate_bootstrap", "two clusters")
    assert martlet.kvctl("get", "key", "--raw").stdout == "newer"


def restarted_restore(martlet):
    restore_alone(martlet)
    martlet.kill("n1")
    restored = found(martlet, "n1")
    for name in "n2", "n3":
        martlet.start_member(name)
    assert restored.wait(HANG_SECONDS) == 65 and "duplicate bootstrap" in martlet.log("n1")


def unhealthy_members(martlet):
    martlet.start_store()
    martlet.kvctl("snapshot", "save", "backup")
    await_service(martlet, "--cluster")
    # A member stops once it needs a new file, and it prepares its spare segment in the background.
    assert wait_for(lambda: Path("n1/log-0000000000000002").read_bytes().startswith(b"MARTLOG"))
    Path("n1").rename("moved")
    expect_problem(martlet, "n1", "data_directory_missing", "was deleted or moved")
    for name in martlet.members:
        martlet.kill(name)

    martlet.kvctl("snapshot", "restore", "backup", *martlet.identity("n1"), "--no-wait-for-majority")
    with socket.create_server((martlet.members["n1"].host, martlet.members["n1"].peer_port)):
        assert martlet.start_member("n1").wait(HANG_SECONDS) == 1
    assert not Path("n1/starts").exists()
    martlet.start_member("n1")
    await_service(martlet)
    expect_problem(martlet, "n1", "restore_minority", "only 1 of 3 initial members")
    assert wait_for(lambda: "only 1 of 3 initial members" in martlet.log("n1"))


def one_address(martlet):
    hidden = {
        name: f"--advertise-client-urls=http://127.0.0.1:{port}"
        for name, port in zip(martlet.members, free_ports(3), strict=True)}
    for name, flag in hidden.items():
        martlet.start_member(name, flag, "--election-timeout=4000")
    martlet.await_health()
    # Two of them are followers.
    for member in martlet.members.values():
        martlet.endpoint = member.url
        assert wait_for(lambda: "tolerates 1 more failure" in martlet.kvctl("doctor", check=False).stdout)
    before = martlet.kvctl("member", "list").stdout
    assert "member replace" not in martlet.kvctl("doctor", check=False).stdout
    refusal = martlet.kvctl("member", "replace", "n1", check=False)
    assert refusal.returncode == 1 and "n1 is still running" in refusal.stderr, refusal
    assert martlet.kvctl("member", "list").stdout == before

    martlet.kill("n1")
    shutil.rmtree("n1")
    assert wait_for(lambda: "kvctl member replace n1" in martlet.kvctl("doctor", check=False).stdout)
    martlet.start_member("n1", hidden["n1"], "--election-timeout=4000")
    assert "is a voter" in martlet.kvctl("member", "replace", "n1").stderr


def quiet_watch(martlet):
    """One member stops gracefully, and the last one loses its leader."""
    martlet.start_store("--election-timeout=2000")
    body = json.dumps({"create_request": {"key": encoded("quiet")}}).encode()
    streams = []
    for name, headers in ("n1", {}), ("n3", {"Grpc-Metadata-Hasleader": "true"}):
        request = urllib.request.Request(f"{martlet.members[name].url}/v3/watch", body, headers)
        streams.append(OPENER.open(request, timeout=HANG_SECONDS))
        assert json.loads(streams[-1].readline())["result"]["created"]
    for _ in range(4):
        martlet.kvctl("put", "other", "value")
    martlet.kvctl("compaction", "4")
    await_service(martlet)
    martlet.stop("n1")
    martlet.kill("n2")
    for stream in streams:
        progress, end = map(json.loads, stream)
        assert progress["result"]["header"]["revision"] == "5" and "error" in end, (progress, end)


def deleted_lock_key(martlet):
    found(martlet, "n1")
    await_service(martlet)
    gateway = Gateway(martlet.members["n1"])
    held = gateway.call("lock/lock", name=encoded("job"), lease=gateway.call("lease/grant", ID=1, TTL=600)["ID"])
    waiter = martlet.start(
        "waiter", [martlet.programs / "kvctl", "--endpoints", martlet.endpoint, "lock", "job", "--ttl=600s", "true"])

    def waiting():
        return set(martlet.kvctl("get", "--prefix", "job/", "--keys-only").stdout.split()) - {"job/1"}

    (key,) = wait_for(waiting)
    martlet.kvctl("del", key)
    assert wait_for(waiting) == {key}
    gateway.call("lock/unlock", key=held["key"])
    assert waiter.wait(HANG_SECONDS) == 0, martlet.log("waiter")


def chosen_ports(martlet):
    anywhere = f"http://{HOST}:0"
    for start in range(2):
        martlet.start("n1", [martlet.programs / "kvserver", "--data-dir=n1", "--log-format=json",
                             "--listen-client-urls", anywhere, "--listen-peer-urls", anywhere])
        serving = json.loads(wait_for(lambda: re.search('.*"serving".*', martlet.log("n1")))[0])
        assert len({anywhere, serving["clients"], serving["peers"]}) == 3, serving
        martlet.endpoint = serving["clients"]
        martlet.kvctl("put", f"start/{start}", "1")
        assert wait_for(lambda: martlet.endpoint in martlet.kvctl("member", "list").stdout)
        assert martlet.kvctl("get", "--prefix", "--count-only", "start/").stdout == f"{start + 1}\n"
        martlet.stop("n1")


run_scenario(
    rebuilt_founder, wrong_address, missing_tls, separate_authorities, unhealthy_members, one_address, quiet_watch,
    deleted_lock_key, restarted_restore, used_restore, chosen_ports,
    kind=functools.partial(Martlet, members=("n1", "n2", "n3")), starts_store=False)
