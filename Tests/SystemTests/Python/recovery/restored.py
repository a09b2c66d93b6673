"""What running clients, operators and tokens find after a restore.

    restored.py SCENARIO PROGRAMS
"""

import base64
import functools
import hashlib
import hmac
import json
import shutil
import time
from pathlib import Path

from harness import HANG_SECONDS
from harness.api import Api
from harness.martlet import KVCTL_TIMEOUTS, Martlet, run_scenario
from harness.processes import wait_for

ROOT = "--user=root:secret"
SECRET = b"the key of all members"
JWT = "--auth-token=jwt,sign-method=HS256,ttl=1h,priv-key="


def cluster_of(martlet, *names):
    return "--initial-cluster=" + ",".join(f"{name}={martlet.members[name].peer_url}" for name in names)


def start_alone(martlet, name, *flags):
    martlet.start_member(name, cluster_of(martlet, name), "--initial-cluster-wait=false", *flags)
    assert wait_for(lambda: Api(martlet.members[name].port).get("/readyz").status == 200)
    martlet.endpoint = martlet.members[name].url


def restore(martlet, name, *flags):
    return martlet.kvctl("snapshot", "restore", "backup", f"--name={name}", f"--data-dir={name}", *flags)


def enable_passwords(martlet):
    for line in "user add root:secret", "user add app:old", "auth enable":
        martlet.kvctl(*line.split())


def call(martlet, member, path, token="", **body):
    headers = {"Authorization": token} if token else {}
    return Api(martlet.members[member].port).call("POST", "/v3/" + path, body, headers)


def write_profile(martlet, name):
    Path("next").touch(0o600)
    Path("next").write_text(f"endpoints: {martlet.members[name].url}\nuser: root:secret\n")
    Path("next").rename("client.conf")


def await_log(martlet, name, text):
    assert wait_for(lambda: text in martlet.log(name)), martlet.log(name)


def joined_members(martlet):
    """n2 is restored from n1. n3 joins it empty, and must report the origin even when it is alone."""
    def origin(name):
        response = call(martlet, name, "maintenance/status")
        if response.status != 200:
            return None
        status = response.json
        return status.get("sourceClusterID"), status.get("supersededClusterID"), "restoreAgeMicroseconds" in status

    start_alone(martlet, "n1")
    assert origin("n1") == (None, None, False)
    source = call(martlet, "n1", "maintenance/status").json["header"]["cluster_id"]
    martlet.kvctl("snapshot", "save", "backup")
    martlet.kill("n1")
    members = cluster_of(martlet, "n2", "n3")
    restore(martlet, "n2", members, "--wait-for-majority", "--fence")
    for name in "n2", "n3":
        martlet.start_member(name, members, "--initial-cluster-state=existing")
    assert wait_for(lambda: origin("n3") == (source, source, True))
    for name in "n2", "n3":
        martlet.kill(name)
    martlet.start_member("n3", members, "--initial-cluster-state=existing")
    assert wait_for(lambda: origin("n3")) == (source, source, True)


def edited_profile(martlet):
    """n2 is unrelated to n1, as after a restore from etcd's format."""
    for name in "n2", "n1":
        start_alone(martlet, name)
        martlet.kvctl("put", "/app/db", name)
        enable_passwords(martlet)
    write_profile(martlet, "n1")
    martlet.start("client", [
        martlet.programs / "kvctl", "--profile=./client.conf", *KVCTL_TIMEOUTS, "run", "/app/", "--put=/up=1", "--",
        "sh", "-c", "echo runs with $DB; exec sleep 600"])
    await_log(martlet, "client", "runs with n1")
    martlet.kill("n1")
    write_profile(martlet, "n2")
    await_log(martlet, "client", "runs with n2")
    martlet.endpoint = martlet.members["n2"].url
    assert wait_for(lambda: martlet.kvctl(ROOT, "get", "/up", check=False).stdout)


def fenced_login(martlet):
    start_alone(martlet, "n1")
    enable_passwords(martlet)
    lease = martlet.kvctl(ROOT, "lease", "grant", "600").stdout.split()[1]
    martlet.kvctl(ROOT, "put", "key", "1", f"--lease={lease}")
    assert "read permission on the keys of all" in martlet.kvctl("--user=app:old", "lease", "list", check=False).stderr
    martlet.kvctl(ROOT, "snapshot", "save", "backup")
    warning = restore(martlet, "n2", cluster_of(martlet, "n2"), "--fence").stderr
    assert f"stops n1 ({martlet.members['n1'].peer_url})" in warning, warning
    martlet.start_member("n2", cluster_of(martlet, "n2"))
    assert wait_for(lambda: b"fenced" in Api(martlet.members["n1"].port).get("/readyz").body)
    assert call(martlet, "n1", "auth/authenticate", name="root", password="secret").status == 503

    def names_fence(line):
        result = martlet.kvctl("--command-timeout=1s", *line.split(), check=False)
        text = result.stdout + result.stderr
        return result.returncode == 1 and "To lift the fence" in text and "restore --help" not in text and text

    for line in "doctor", "get key", f"{ROOT} doctor", f"{ROOT} get key", f"{ROOT} put key 2", f"{ROOT} member list":
        assert wait_for(functools.partial(names_fence, line)), line
    assert "keep its data directory" in wait_for(lambda: names_fence(f"{ROOT} snapshot save lost --allow-fenced"))


def signed(**claims):
    """A token of another issuer, such as etcd or an earlier release."""
    def encode(content):
        return base64.urlsafe_b64encode(content).rstrip(b"=")

    content = b".".join(encode(json.dumps(part).encode()) for part in ({"alg": "HS256"}, claims))
    return (content + b"." + encode(hmac.digest(SECRET, content, hashlib.sha256))).decode()


def web_tokens(martlet):
    """The source's auth revision passes the backup's. n2 is a copy, and has the same key."""
    def log_in(name, password):
        return call(martlet, name, "auth/authenticate", name="app", password=password).json["token"]

    def is_valid(name, token):
        return call(martlet, name, "maintenance/status", token).status == 200

    Path("key").write_bytes(SECRET)
    start_alone(martlet, "n1", JWT + "key")
    enable_passwords(martlet)
    martlet.kvctl(ROOT, "snapshot", "save", "backup")
    for role in "abc":
        martlet.kvctl(ROOT, "role", "add", role)
    revision = int(call(martlet, "n1", "auth/status").json["authRevision"])
    own = log_in("n1", "old")
    foreign = signed(username="app", revision=revision, exp=int(time.time()) + 10 * HANG_SECONDS)
    restore(martlet, "n2", cluster_of(martlet, "n2"), "--bump-revision=0", "--no-fence")
    start_alone(martlet, "n2", JWT + "key")
    assert is_valid("n1", own) and not is_valid("n2", own) and not is_valid("n1", log_in("n2", "old"))
    assert is_valid("n2", foreign)
    root = call(martlet, "n2", "auth/authenticate", name="root", password="secret").json["token"]
    assert call(martlet, "n2", "auth/user/changepw", root, name="app", password="new").status == 200
    assert not is_valid("n2", foreign) and is_valid("n2", log_in("n2", "new"))


def token_keys(martlet):
    def differing():
        lines = martlet.kvctl("doctor", check=False).stdout.splitlines()
        return [line.split()[2] for line in lines if "JWT key" in line]

    for name in martlet.members:
        Path(f"{name}.key").write_bytes(b"another key" if name == "n2" else SECRET)
        martlet.start_member(name, f"{JWT}{name}.key")
    martlet.await_health()
    assert wait_for(lambda: differing() == ["n2:"]), differing()
    martlet.stop("n2")
    shutil.copy("n1.key", "n2.key")
    martlet.start_member("n2", JWT + "n2.key")
    martlet.await_health()
    assert not differing()


run_scenario(
    joined_members, edited_profile, fenced_login, web_tokens, token_keys,
    kind=functools.partial(Martlet, members=("n1", "n2", "n3")), starts_store=False)
