"""Backups that age encrypts.

Usage: encrypted.py SCENARIO PROGRAMS
"""

import os
import re
import shlex
import shutil
import subprocess
import urllib.request
from pathlib import Path

from harness.gateway import Gateway
from harness.martlet import run_scenario

VALUE = os.urandom(12).hex()


def kvctl(martlet, line, code=0):
    result = martlet.kvctl(*shlex.split(line), check=False)
    assert result.returncode == code, result
    return result.stdout + result.stderr


def recipient(identity):
    subprocess.run(["age-keygen", "-o", identity], check=True, capture_output=True)
    return subprocess.run(["age-keygen", "-y", identity], check=True, capture_output=True, text=True).stdout.strip()


def backups():
    return sorted(Path("backups").iterdir(), key=lambda path: int(re.search(r"-r(\d+)\.", path.name)[1]))


def round_trip(martlet):
    # Several of age's chunks, and more than a pipe holds.
    Gateway(martlet.members["store"]).write("/bulk/", {str(i): os.urandom(10_000).hex() for i in range(40)}, at_once=8)
    save = f"snapshot save --encrypt-to {recipient('one.key')} --encrypt-to {recipient('two.key')}"
    kvctl(martlet, f"put /shop/password {VALUE}")
    kvctl(martlet, f"{save} single.age")
    with urllib.request.urlopen(f"{martlet.members['store'].url}/metrics") as response:
        assert not re.search(rb"^martlet_backup_timestamp_seconds 0$", response.read(), re.MULTILINE)
    kvctl(martlet, f"{save} single.age")
    kvctl(martlet, "snapshot save --dir backups")
    for step in range(2):
        kvctl(martlet, f"put step {step}")
        kvctl(martlet, f"{save} --dir backups --keep 2")
    assert [path.suffix for path in backups()] == [".age", ".age"]
    newest = backups()[-1]
    assert VALUE.encode() not in newest.read_bytes() and newest.stat().st_mode & 0o77 == 0
    subprocess.run(["age", "-d", "-i", "two.key", "-o", "plain.snap", newest], check=True)
    summary = kvctl(martlet, "snapshot status plain.snap")
    assert summary == kvctl(martlet, f"snapshot status {newest} --identity one.key")

    stream = subprocess.run([martlet.programs / "kvctl", "--endpoints", martlet.endpoint, *save.split(), "-"],
                            check=True, capture_output=True).stdout
    subprocess.run([martlet.programs / "kvctl", "snapshot", "status", "-", "--identity=one.key"], input=stream,
                   check=True)

    kvctl(martlet, "del /shop/password")
    kvctl(martlet, f"import --from-backup {newest} --identity one.key --prefix /shop/")
    assert kvctl(martlet, "get /shop/password --raw") == VALUE
    kvctl(martlet, f"snapshot export etcd.db --from {newest} --identity one.key")
    martlet.stop("store")
    martlet.restore("single.age", "--identity=two.key")
    martlet.start_store()
    assert kvctl(martlet, "get /shop/password --raw") == VALUE
    kvctl(martlet, f"{save} single.age")


def mistakes(martlet):
    public = recipient("one.key")
    recipient("other.key")
    save = "snapshot save --dir backups --keep 1 --encrypt-to"
    kvctl(martlet, f"{save} {public}")
    kvctl(martlet, "put k v")
    [good] = backups()
    assert "unset variable" in kvctl(martlet, f"{save} ''", code=2)
    assert "malformed recipient" in kvctl(martlet, f"{save} {public[:-1]}", code=1)
    private = Path("one.key").read_text().split()[-1]
    assert private not in kvctl(martlet, f"{save} {private}", code=2)
    search_path, os.environ["PATH"] = os.environ["PATH"], "/nonexistent"
    assert "apt install age" in kvctl(martlet, f"{save} {public}", code=1)
    os.environ["PATH"] = search_path
    assert backups() == [good]

    Path("cut.age").write_bytes(good.read_bytes()[:-9])
    assert "--identity" in kvctl(martlet, f"snapshot status {good}", code=1)
    for source, identity in (good, "other.key"), (good, "missing.key"), ("cut.age", "one.key"):
        assert "cannot decrypt" in kvctl(martlet, f"snapshot restore {source} --identity {identity}", code=1)
    assert not Path("default.martlet").exists()

    # A file that was cut does not take the place of a good one.
    cut = good.with_name(re.sub(r"-r\d+", "-r2", good.name))
    shutil.copy("cut.age", cut)
    kvctl(martlet, "put k w")
    assert f"ignoring {cut}" in kvctl(martlet, f"snapshot save --dir backups --keep 2 --encrypt-to {public}")
    assert good.exists()

    shutil.copy(good, "last")
    for line in "snapshot save last", "snapshot save new.age":
        assert "add --encrypt-to" in kvctl(martlet, line, code=2)
    kvctl(martlet, "snapshot export last", code=2)
    martlet.stop("store")
    shutil.rmtree("store")
    martlet.start_store()
    assert "started empty" in kvctl(martlet, f"snapshot save last --encrypt-to {public}", code=1)
    assert Path("last").read_bytes() == good.read_bytes()


run_scenario(round_trip, mistakes)
