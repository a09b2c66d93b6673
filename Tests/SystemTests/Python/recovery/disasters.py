"""Backups, restores and the checks that should prevent their need. Arguments: SCENARIO PROGRAMS."""

import asyncio
import json
import os
import shutil
import sys
import threading
from pathlib import Path

from drill.network import Network
from drill.system import connection_owner
from harness.gateway import Gateway
from harness.martlet import Martlet
from harness.ports import HOST, free_ports
from harness.processes import wait_for

THREE = "n1", "n2", "n3"


def run(martlet, line, status=0):
    result = martlet.kvctl(*line.split(), check=False)
    assert result.returncode == status, result
    return result.stdout + result.stderr


def findings(martlet, check):
    report = json.loads(martlet.kvctl("doctor", "-w", "json", check=False).stdout)
    return " ".join(f"{each['result']} {each['text']}" for each in report["findings"] if each["check"] == check)


def emptied_members(programs):
    with Martlet(programs, THREE) as martlet:
        def back_up(name):
            """Returns the new file's name, and the warnings."""
            run(martlet, "put counter 1")
            line = "snapshot", "save", "--dir=backups", "--keep=2", "-w", "json"
            result = martlet.kvctl(*line, "--endpoints", martlet.members[name].url)
            return Path(json.loads(result.stdout)["path"]).name, result.stderr

        martlet.start_store()
        assert findings(martlet, "backups") == "unknown no backup is recorded"
        saved = [back_up(name) for name in THREE]
        run(martlet, "snapshot save nightly.snap")
        # The store stays the same through the replacement of a member, and a restart of all.
        martlet.kill("n1")
        shutil.rmtree("n1")
        assert wait_for(lambda: martlet.kvctl("member", "remove", "n1", check=False).returncode == 0)
        assert wait_for(lambda: martlet.kvctl("member", "add", "n1", "--peer-urls", martlet.members["n1"].peer_url,
                                              check=False).returncode == 0)
        martlet.start_member("n1", "--initial-cluster-state=existing")
        run(martlet, "endpoint health --cluster --wait 10m")
        saved.append(back_up("n1"))
        for name in THREE:
            martlet.stop(name)
        martlet.start_store()
        assert findings(martlet, "backups").startswith("ok the last backup is")
        saved.append(back_up("n2"))
        run(martlet, "snapshot save nightly.snap")
        nightly = Path("nightly.snap").read_bytes()
        real = {name for name, _ in saved[-2:]}
        assert set(os.listdir("backups")) == real and not any("another store" in text for _, text in saved), saved

        for name in THREE:
            martlet.stop(name)
            for file in Path(name).iterdir():
                if file.name not in ("store-id", "last-backup"):
                    file.unlink()
        martlet.start_store()
        assert findings(martlet, "backups") == "unknown no backup is recorded"
        Gateway(martlet.members["n1"]).write("/services/", dict.fromkeys(map(str, range(20)), ""), at_once=1)
        empty = [back_up(name) for name in THREE]
        assert set(os.listdir("backups")) == real | {name for name, _ in empty[-2:]}
        assert all(f"2 backups of another store, up to {saved[-1][0]}" in text for _, text in empty), empty
        assert "another store" in run(martlet, "snapshot save nightly.snap", 1)
        assert Path("nightly.snap").read_bytes() == nightly

        for name in THREE:
            martlet.stop(name)
        martlet.restore("nightly.snap")
        martlet.start_store()
        run(martlet, "snapshot save nightly.snap")
        assert " and ".join(sorted([saved[-1][0], empty[-1][0]])) in back_up("n1")[1]
        for file in Path("n3").glob("log-*"):
            file.unlink()
        assert wait_for(lambda: "repaired the data directory" in martlet.log("n3"))


def lost_prefix(programs):
    with Martlet(programs) as martlet:
        martlet.start_store()
        store, old = Gateway(martlet.members["store"]), {"a": "1", "db/password": "old", "empty": ""}
        store.write("shop/", old)
        store.write("", {"shop": "own", "shop2/a": "1"})
        run(martlet, "put shop/instance up --ttl 1h")
        run(martlet, "rules set shop/a integer")
        run(martlet, "snapshot save martlet.snap")
        run(martlet, "snapshot export etcd.db")
        store.write("", {"shop": "newer", "shop2/a": "2"})
        for file in "martlet.snap", "etcd.db":
            run(martlet, "del --prefix shop/")
            store.write("shop/", now := {"db/password": "new", "added": "1"})
            content, command = Path(file).read_bytes(), f"import --prefix shop/ --from-backup {file}"
            for damaged in content[:-32 - 512], content[:-1] + bytes([content[-1] ^ 1]):
                Path("damaged").write_bytes(damaged)
                run(martlet, command.replace(file, "damaged"), 1)
            assert "no key to import" in run(martlet, f"import --prefix shpo/ --from-backup {file} --prune --force", 1)
            assert "+ old" in run(martlet, f"{command} --dry-run --diff") and store.read("shop/") == now
            assert "1 skipped" in run(martlet, f"{command} --exclude db/")
            assert store.read("shop/") == old | now
            run(martlet, f"{command} --prune")
            assert store.read("shop/") == old
            run(martlet, "undo shop/ --yes")
            assert store.read("shop/") == old | now and store.read("shop2/") == {"a": "2"}
            assert store.read("shop")[""] == "newer"
        command = "import --from-backup martlet.snap"
        run(martlet, f"{command} --from-prefix shop/ --prefix copy/")
        run(martlet, f"{command} --prefix shop/db/password")
        assert store.read("copy/") == old and store.read("shop/db/") == {"password": "old"}
        run(martlet, "rules del shop/a")
        run(martlet, command, 2)
        run(martlet, f"{command} --all")
        assert store.read("shop2/") == {"a": "1"} and not store.read("martlet/rules/")
        assert "--from-backup" in run(martlet, "import martlet.snap --prefix shop/", 1)


def restore_choices(programs):
    with Martlet(programs, THREE) as martlet:
        martlet.start_store()
        run(martlet, "user add root:secret")
        run(martlet, "snapshot save open.snap")
        run(martlet, "auth enable")
        run(martlet, "snapshot save secured.snap --user root:secret")
        alone = f"--name n1 --data-dir alone --initial-cluster n1={martlet.members['n1'].peer_url}"
        refusal = run(martlet, f"snapshot restore open.snap {alone}", 2)
        assert "n2 (" in refusal and "n1 (" not in refusal and not Path("alone").exists(), refusal
        assert refusal.index("--no-fence") < refusal.index(" --fence"), refusal
        assert "Authentication is off" in run(martlet, f"snapshot restore open.snap {alone} --no-fence")
        assert not Path("alone/fencing").exists()
        # A move to TLS leaves out no member.
        flags = " ".join(map(str, martlet.identity("n1"))).replace("http:", "https:")
        report = run(martlet, f"snapshot restore secured.snap {flags} --data-dir same")
        assert "deletion or change: root" in report and "Authentication is off" not in report, report
        for name in THREE[1:]:
            martlet.kill(name)
        assert wait_for(lambda: "keep its data directory" in run(martlet, "snapshot save x --user root:secret", 1))


def open_doors(programs):
    with Martlet(programs, scheme="https") as martlet:
        for line in "ca", f"member store {HOST}", "client root --days 1":
            run(martlet, f"tls {line}")
        files, client = "tls/members/store/", "tls/clients/root/"
        os.environ["MARTLET_CACERT"] = "tls/ca.pem"
        martlet.start_member("store", *(f"--{side}{flag}={files}member.{extension}" for side in ("", "peer-")
                                        for flag, extension in (("cert-file", "pem"), ("key-file", "key"))))
        run(martlet, "endpoint health --wait 10m")
        assert "warning its peer port asks for no certificate" in findings(martlet, "tls")
        os.environ.update(MARTLET_CERT=client + "client.pem", MARTLET_KEY=client + "client.key")
        assert "warning this kvctl's client certificate" in findings(martlet, "tls")
        run(martlet, "user add root:secret")
        assert findings(martlet, "users").startswith("wrong authentication is off")
        plain = f"--peer-urls=http://{HOST}:{free_ports(1)[0]}"
        for line in "add n2 --learner", "update store", "replace store":
            assert "all members use TLS" in run(martlet, f"member {line} {plain}", 1)
        run(martlet, f"member add n2 --learner {plain} --force")
        assert "wrong accepts unencrypted connections" in findings(martlet, "tls")


def cut_link(programs):
    with Martlet(programs, THREE) as martlet:
        def owner(port, relay):
            return connection_owner(port, relay, {name: each.pid for name, each in martlet.processes.items()})

        def start(name):
            martlet.start_member(name, f"--listen-peer-urls=http://{HOST}:{ports[name]}", "--election-timeout=4000",
                                 f"--leader-priority={int(name == 'n1')}")

        loop, network = asyncio.new_event_loop(), Network(owner, lambda *_: 0)
        ports = dict(zip(THREE, free_ports(3), strict=True))
        for name, member in martlet.members.items():
            loop.run_until_complete(network.listen(name, member.peer_port, ports[name]))
        threading.Thread(target=loop.run_forever, daemon=True).start()
        for name in THREE:
            start(name)
        assert wait_for(lambda: "n1 is the leader; tolerates 1" in findings(martlet, "quorum"))
        martlet.stop("n3")
        loop.call_soon_threadsafe(network.partition, ["n2"], ["n3"])
        start("n3")
        assert wait_for(lambda: all(f"cannot reach {name}" in findings(martlet, "quorum") for name in ("n2", "n3")))
        assert "tolerates" not in findings(martlet, "quorum")
        assert "cannot reach n3" in run(martlet, "endpoint health --cluster", 1)
        run(martlet, "endpoint health --wait 10m")
        loop.call_soon_threadsafe(network.heal)
        run(martlet, "endpoint health --cluster --wait 10m")


globals()[sys.argv[1]](sys.argv[2])
