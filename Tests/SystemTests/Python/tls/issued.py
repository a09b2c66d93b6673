"""The certificates of `kvctl tls`, as other programs and members judge them.

    issued.py SCENARIO PROGRAMS
"""

import functools
import json
import os
import shutil
import socket
import ssl
import subprocess
import time
from pathlib import Path

from harness import HANG_SECONDS
from harness.martlet import KVCTL_TIMEOUTS, Martlet, run_scenario
from harness.pki import openssl
from harness.ports import HOST
from harness.processes import wait_for

CA = "tls/ca.pem"
DAY = 86_400


def run(*command, code=0, **variables):
    result = subprocess.run(
        command, capture_output=True, text=True, errors="replace", timeout=HANG_SECONDS, start_new_session=True,
        env={**os.environ, "ETCDCTL_API": "3", "XDG_CONFIG_HOME": str(Path.cwd()), "MARTLET_ENDPOINTS": "",
             **variables})
    assert result.returncode == code, result
    return result.stdout + result.stderr


def tls(martlet, *arguments, code=0, **variables):
    return run(martlet.programs / "kvctl", "tls", *arguments, code=code, **variables)


def as_user(martlet, user, *arguments, code=0):
    profile = f"--profile=tls/clients/{user}/default.conf"
    return run(martlet.programs / "kvctl", profile, *KVCTL_TIMEOUTS, *arguments, code=code)


def verify(path, purpose, ca=CA, code=0):
    run("openssl", "verify", "-x509_strict", "-purpose", purpose, "-CAfile", ca, path, code=code)


def files():
    return {path: path.read_bytes() for path in Path("tls").rglob("*") if path.is_file()}


def strict_context(identity):
    context = ssl.create_default_context(cafile=CA)
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    context.load_cert_chain(f"{identity}.pem", f"{identity}.key")
    return context


def start_member(martlet):
    """Its name is root, and it requires client certificates."""
    tls(martlet, "ca")
    printed = json.loads(tls(martlet, "member", "root", HOST, "localhost", "::1", "*.a.example", "-w", "json"))
    settings = [f"--{name}={value.replace('/etc/martlet/tls', printed['directory'])}"
                for name, value in printed["settings"].items()]
    tls(martlet, "client", "root", "--endpoints", martlet.endpoint)
    martlet.start_member("store", *settings, f"--trusted-ca-file={CA}", "--client-cert-auth")
    martlet.await_health(strict_context("tls/clients/root/client"))
    as_user(martlet, "root", "user", "add", "root", "--no-password")
    as_user(martlet, "root", "auth", "enable")


def clients(martlet):
    start_member(martlet)
    client = "tls/clients/root/client"
    for purpose in "sslserver", "sslclient":
        verify("tls/members/root/member.pem", purpose)
    verify(f"{client}.pem", "sslclient")
    for key in Path("tls").rglob("*.key"):
        assert key.stat().st_mode & 0o777 == 0o600 and b"P-256" in openssl(f"pkey -in {key} -text_pub -noout"), key
    identity = "--cacert", CA, "--cert", f"{client}.pem", "--key", f"{client}.key"
    assert "root" in run("etcdctl", "--endpoints", martlet.endpoint, *KVCTL_TIMEOUTS, *identity, "user", "list")
    assert "true" in run("curl", "-fsS", *identity, f"{martlet.endpoint}/health")
    for name in "localhost", "::1", "b.a.example":
        with socket.create_connection((HOST, martlet.members["store"].port)) as link:
            strict_context(client).wrap_socket(link, server_hostname=name).close()

    # A profile keeps every character of the login, and works after a move.
    user, password = "é x:y", """ '"a: #b"' """
    as_user(martlet, "root", "user", "add", user, "--new-user-password", password)
    tls(martlet, "client", user, "--endpoints", martlet.endpoint, "--password", password)
    shutil.move(f"tls/clients/{user}", "martlet")
    assert user in run(martlet.programs / "kvctl", *KVCTL_TIMEOUTS, "user", "get", user)


def roles(martlet):
    start_member(martlet)
    member, client = "tls/members/root/member", "tls/clients/root/client"
    identity = "--cacert", CA, "--cert", f"{member}.pem", "--key", f"{member}.key"
    for command in ("get", "k"), ("put", "k", "v"), ("user", "list"):
        assert "permission denied" in martlet.kvctl(*identity, *command, check=False).stderr, command
    verify(f"{client}.pem", "sslserver", code=2)
    with socket.create_connection((HOST, martlet.members["store"].peer_port)) as link:
        with strict_context(client).wrap_socket(link, server_hostname=HOST):
            assert wait_for(lambda: "peer-cert-allowed-cn" in martlet.log("store").partition("CN=root")[2])
    assert "reserved" in tls(martlet, "client", "martlet-member", "--endpoints", martlet.endpoint, code=2)


def renew_profile(martlet):
    profile, certificate = Path("tls/clients/bob/default.conf"), Path("tls/clients/bob/client.pem")
    tls(martlet, "client", "bob", "--endpoints", "https://old:2379", "--password", "first")
    profile.write_text("# Production\n" + profile.read_text())
    settings, issued = profile.read_text(), certificate.read_text()
    renew = "client", "bob", "--overwrite"
    assert "over the old ones" in tls(martlet, *renew, MARTLET_ENDPOINTS="https://other:2379")
    assert profile.read_text() == settings and certificate.read_text() != issued
    for flag, old, new in ("--endpoints", "https://old:2379", "https://new:2379"), ("--password", "first", "second"):
        tls(martlet, *renew, flag, new)
        settings = settings.replace(old, new)
        assert sorted(profile.read_text().splitlines()) == sorted(settings.splitlines()), flag
    assert profile.stat().st_mode & 0o777 == 0o600


def renew_hosts(martlet):
    renew = "member", "n2", "--overwrite"
    assert "nothing to renew" in tls(martlet, *renew, HOST, code=1)
    assert "nothing to renew" in martlet.kvctl("tls", "ca", "--dir", "mistyped", "--overwrite", check=False).stderr
    tls(martlet, "member", "n2", HOST, "::1", "a.b.example", "*.d.example")
    text = tls(martlet, *renew, "0::1", "c.example", "a.d.example")
    assert f"(a.b.example, *.d.example, {HOST}, ::1, c.example)" in text and "martlet.yaml" not in text, text
    assert "c.example" in tls(martlet, *renew)
    assert "default.conf" not in tls(martlet, "client", "bob", "--overwrite")


def renewal(martlet):
    member = "member", "n1", HOST
    client = "client", "alice", "--endpoints", martlet.endpoint
    certificate = "tls/members/n1/member.pem"
    tls(martlet, "ca", "--days", "2")
    assert "expires early" in tls(martlet, *member)
    tls(martlet, *client)
    before = files()
    for command in ("ca",), member, client:
        assert "add --overwrite" in tls(martlet, *command, code=1)
    assert files() == before
    run("openssl", "x509", "-in", certificate, "-checkend", str(3 * DAY), code=1)

    shutil.copy(CA, "old.pem")
    tls(martlet, "ca", "--overwrite")
    verify(certificate, "sslserver")
    start = int(time.time())
    expiry = json.loads(tls(martlet, *member, "--overwrite", "-w", "json"))["not_after"]
    assert start <= expiry - 365 * DAY <= time.time()
    assert ssl.cert_time_to_seconds(openssl(f"x509 -in {certificate} -noout -enddate").decode()[9:-1]) == expiry
    verify(certificate, "sslserver", ca="old.pem")

    renew_profile(martlet)
    renew_hosts(martlet)

    # During a change of the CA, its file has both certificates.
    tls(martlet, "ca", "--dir", "next")
    Path("next/ca.pem").write_text(Path(CA).read_text() + Path("next/ca.pem").read_text())
    tls(martlet, *member, "--dir", "next")
    for issued in certificate, "next/members/n1/member.pem":
        verify(issued, "sslserver", ca="next/members/n1/ca.pem")

    # Without its key, a CA must not be replaced by another.
    Path("tls/ca.key").unlink()
    before = files()
    assert "ca.key" in tls(martlet, "ca", "--overwrite", code=1)
    assert files() == before


def invalid_input(martlet):
    assert "kvctl tls ca" in tls(martlet, "member", "n1", HOST, code=1)
    tls(martlet, "ca")
    before = files()
    for host, remedy in {
        "": "labels", "a..b": "labels", "a-.b": "labels", "a" * 64: "labels", "a." * 127 + "a": "253",
        "bücher.example": "Punycode", "https://a": "scheme", "a:2379": "port", "[::1]": "brackets",
        "fe80::1%eth0": "zone", "a,b": "own argument", "0.0.0.0": "connect to", "::": "connect to",
        "10.0.0.256": "IPv4", "10.0.0.01": "IPv4", "*": "wildcard", "*.com": "wildcard", "a.*.example": "wildcard",
    }.items():
        assert remedy in tls(martlet, "member", "n1", host, code=2), host
    client = "client", "--endpoints", martlet.endpoint
    for name, remedy in {"": "64", "a" * 65: "64", "..": "directory", "a/b": "slash", "a\nb": "control",
                         b"\xff": "UTF-8"}.items():
        assert remedy in tls(martlet, "member", name, HOST, code=2), name
        assert remedy in tls(martlet, *client, name, code=2), name
    assert "--days" in tls(martlet, "member", "n1", HOST, "--days=0", code=2)
    assert "--endpoints" in tls(martlet, "client", "alice", code=2)
    assert "https://" in tls(martlet, "client", "alice", "--endpoints=http://a", code=2)
    assert "--password" in tls(martlet, *client, "alice", "--with-password", code=2)
    assert "line break" in tls(martlet, *client, "alice", "--password", "a\nuser: root", code=2)
    foreign = *client, "alice", "--with-password", "--password", "of-root"
    assert "remove --user" in tls(martlet, *foreign, "--user", "root", code=2)
    assert "remove ETCDCTL_USER" in tls(martlet, *foreign, code=2, ETCDCTL_USER="root")
    assert files() == before
    tls(martlet, *client, "alice", "--user", "alice", "--password", "own")
    tls(martlet, "ca", "--dir", "other")
    shutil.copy("other/ca.key", "tls")
    assert "no certificate matches the key" in tls(martlet, "member", "n1", HOST, code=1)


run_scenario(
    clients, roles, renewal, invalid_input, kind=functools.partial(Martlet, scheme="https"), starts_store=False)
