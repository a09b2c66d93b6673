"""Recovery commands in situations that they could misjudge. Arguments: SCENARIO PROGRAMS."""

import contextlib
import os
import resource
import shutil
import socket
import subprocess
import sys
from pathlib import Path

from harness import HANG_SECONDS, pki
from harness.gateway import Gateway, span
from harness.martlet import Martlet
from harness.ports import HOST
from harness.processes import wait_for

THREE = "n1", "n2", "n3"


def refusal(martlet, line):
    result = martlet.kvctl(*line.split(), check=False)
    assert result.returncode == 1, result
    return result.stderr


def diagnosis(martlet, text, *flags, before=lambda: None):
    def report():
        before()
        Path("doctor.log").write_text(output := martlet.kvctl("doctor", *flags, check=False).stdout)
        return text in output and output
    assert (output := wait_for(report)), text
    return output


def startup_check(martlet, name):
    program, *flags = martlet.processes[name].args
    return subprocess.run([program, "check", *flags], capture_output=True, text=True, check=False)


def truncated_record(programs):
    with Martlet(programs) as martlet:
        martlet.start_store()
        store, values = Gateway(martlet.members["store"]), dict.fromkeys("abcd", "v")
        martlet.kvctl("put", "unrelated", "typo")
        for prefix in "/all/", "/half/", "/none/":
            store.write(prefix, values)
        before = store.write("/cache/", dict.fromkeys(map(str, range(99_994)), "v"), at_once=10_000)
        # On a slow machine, the deletion outlasts the server's request timeout.
        assert wait_for(lambda: martlet.kvctl("del", "--prefix", "/", "--all", check=False).returncode == 0)
        martlet.kvctl("snapshot", "save", "backup")
        assert store.call("memory/changes", limit=1)["truncated_revisions"] == [str(int(before) + 1)]
        for prefix in "/half/", "/none/":
            martlet.kvctl("undo", prefix, "--yes")
            assert store.read(prefix) == values
        martlet.kvctl("undo", "unrelated", "--yes")
        martlet.kvctl("undo", "/all/", "--yes")
        assert store.read("/all/") == values and not store.call("lease/leases").get("leases")

        # A restore compacts all revisions, and loads the change history from a snapshot.
        martlet.kill("store")
        martlet.restore("backup")
        martlet.start_store()
        assert "only a backup" in refusal(martlet, "undo /half/ --yes")
        for line in f"rollback /none/ --to {before}", f"diff /half/ --from {before}", "history /half/ --prefix":
            assert "only the first 100000 keys" in martlet.kvctl(*line.split()).stderr, line


def other_clients(programs):
    with Martlet(programs) as martlet:
        martlet.start_store()
        store, hint = Gateway(martlet.members["store"]), "kvctl history app/ --prefix"
        before = store.write("app/", {"a/1": "v"})
        assert hint in refusal(martlet, "undo app/")
        martlet.kvctl("put", "app/b", "v")
        assert hint not in martlet.kvctl("undo", "app/", "--dry-run").stderr
        deletion = store.call("kv/deleterange", **span("app/a/"))["header"]["revision"]
        assert hint in martlet.kvctl("undo", "app/", "--dry-run").stderr
        martlet.kvctl("compaction", deletion)
        errors = martlet.kvctl("rollback", "app/a/", "--to", before).stderr
        assert "not known whether" in errors and "differs" not in errors, errors


def omitted_member_list(programs):
    with Martlet(programs, THREE) as martlet:
        alone = "--initial-cluster", f"n1={martlet.members['n1'].peer_url}"

        def serves(*flags):
            martlet.start_member("n1", "--initial-cluster-wait=false", *flags)
            assert wait_for(lambda: martlet.kvctl("snapshot", "save", "backup", check=False).returncode == 0)
            martlet.stop("n1")

        def restore(*flags):
            shutil.rmtree("n1")
            martlet.kvctl("snapshot", "restore", "backup", "--name=n1", "--data-dir=n1", "--no-fence", *flags)

        serves(*alone)
        for flags in [], ["--initial-cluster", ""]:
            restore(*flags)
            for _ in range(2):
                assert martlet.start_member("n1").wait(HANG_SECONDS) == 64
            for text in martlet.log("n1"), startup_check(martlet, "n1").stdout:
                assert "restore again" in text and "To run this member alone" in text, text
        serves(*alone)
        serves()
        restore(*alone)
        serves()


def wrong_peer_urls(programs):
    with Martlet(programs, THREE) as martlet:
        def restore(name, url):
            shutil.rmtree(name)
            peers = ",".join(f"{other}={url(member)}" for other, member in martlet.members.items())
            martlet.kvctl("snapshot", "restore", "backup", "--name", name, "--data-dir", name, "--no-fence",
                          "--initial-cluster", peers)

        martlet.start_store()
        martlet.kvctl("snapshot", "save", "backup")
        for name in THREE:
            martlet.stop(name)
        for url in lambda m: m.peer_url.replace("http:", "https:"), lambda m: f"http://{HOST}:{m.port}":
            restore("n1", url)
            assert martlet.start_member("n1").wait(HANG_SECONDS) == 64
            for text in martlet.log("n1"), startup_check(martlet, "n1").stdout:
                assert f"--initial-cluster n1={martlet.members['n1'].peer_url}," in text, text

        restore("n1", lambda member: member.peer_url)
        shutil.rmtree("n2")
        shutil.copytree("n1", "n2")
        assert martlet.start_member("n2").wait(HANG_SECONDS) == 64 and "with --name n2" in martlet.log("n2")

        # A wrong host looks like a firewall.
        for name in THREE:
            restore(name, lambda member: member.peer_url.replace(HOST, "127.0.0.2"))
            martlet.start_member(name)
        assert wait_for(lambda: all("waiting for a majority" in martlet.log(name) for name in THREE))
        assert "choose one" not in diagnosis(martlet, "at http://127.0.0.2:")


def refusing_member(programs):
    with Martlet(programs, THREE) as martlet:
        os.environ["STARTED_BY_CLUSTER_SH"] = "1"
        resource.setrlimit(resource.RLIMIT_NOFILE, (256, 256))
        martlet.start_store()
        martlet.kvctl("user", "add", "root:secret")
        martlet.kvctl("auth", "enable")
        login = "--user=root:secret"
        with contextlib.ExitStack() as links:
            def connect():
                link = links.enter_context(socket.create_connection((HOST, martlet.members["n3"].port)))
                link.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0")

            for _ in range(200):
                connect()
            assert "n3 is still running" in refusal(martlet, f"member replace n3 {login}")
            # Each file or link that the member has closed since makes room for one more client.
            report = diagnosis(martlet, "connection limit", login, before=connect)
            assert "TLS" not in report and "replace n3" not in report, report
        martlet.kill("n3")
        diagnosis(martlet, f"Scripts/cluster.sh start 3 --dir {martlet.directory}", login)
        martlet.kill("n2")
        report = diagnosis(martlet, "is not part of a quorum", login)
        assert "login" not in report and "systemctl" not in report, report


def renewed_certificate(programs):
    with Martlet(programs, THREE, scheme="https") as martlet:
        def renew(name, certificate):
            pki.install(f"{name}.pem", Path(certificate.path).read_bytes())

        good = pki.leaf(ca := pki.ca())
        os.environ["MARTLET_CACERT"] = ca.path
        for name in THREE:
            renew(name, good)
            martlet.start_member(
                name, "--cert-file", good.path, "--key-file", good.key, "--peer-cert-file", f"{name}.pem",
                "--peer-key-file", good.key, "--peer-trusted-ca-file", ca.path)
        diagnosis(martlet, "all members respond")
        faults = {
            "lacks clientAuth": pki.leaf(ca, key=good, extendedKeyUsage="serverAuth"),
            "lacks serverAuth": pki.leaf(ca, key=good, extendedKeyUsage="clientAuth"),
            "is not in": pki.leaf(pki.ca(), key=good),
            "not for 127.0.0.1": pki.leaf(ca, "DNS:other.test", key=good),
        }
        martlet.stop("n3")
        for text, certificate in faults.items():
            for name in "n2", "n3":
                renew(name, certificate)
            assert "WRONG    tls       n2" in diagnosis(martlet, text)
            for name in "n2", "n3":
                assert (result := startup_check(martlet, name)).returncode and text in result.stdout, result
        for name in "n2", "n3":
            renew(name, good)
            assert startup_check(martlet, name).returncode == 0
        diagnosis(martlet, "ok       tls")

        # A member that waits with an empty directory answers over TLS too, and can still be replaced.
        shutil.rmtree("n3")
        martlet.start("n3", martlet.processes["n3"].args)
        diagnosis(martlet, "still starting")
        martlet.kvctl("member", "replace", "n3")


globals()[sys.argv[1]](sys.argv[2])
