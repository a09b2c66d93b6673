"""A running member repairs its files, and reports those that it cannot write.

    own_files.py SCENARIO PROGRAMS
"""

import shutil
import urllib.request
from pathlib import Path

from harness import HANG_SECONDS
from harness.gateway import Gateway
from harness.martlet import run_scenario
from harness.processes import wait_for

OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))
STORE = Path("store")


def metrics(martlet):
    return OPENER.open(f"{martlet.endpoint}/metrics", timeout=HANG_SECONDS).read().decode()


def problem(martlet, label):
    return f'martlet_health_problem{{problem="{label}"}} 1' in metrics(martlet)


def deleted_files(martlet):
    values = {f"{number:02}": "v" for number in range(30)}
    martlet.start_store("--snapshot-count=20", "--snapshot-catchup-entries=1")
    Gateway(martlet.members["store"]).write("k/", values, at_once=1)
    assert wait_for(lambda: list(STORE.glob("snap-*")))
    martlet.stop("store")
    martlet.start_store()
    for patterns in ["snap-*"], ["log-*"], ["identity", "starts", "lock"]:
        for path in [path for pattern in patterns for path in STORE.glob(pattern)]:
            path.unlink(missing_ok=True)
        assert wait_for(lambda: "repaired the data directory" in martlet.log("store")), patterns
        assert "martlet_repairs_total 0" not in metrics(martlet)
        # A check that ran during the deletion has seen only a part of it.
        assert wait_for(lambda p=patterns: all(list(STORE.glob(name)) for name in p))
        assert wait_for(lambda: not problem(martlet, "files_damaged"))
        martlet.kill("store")
        martlet.start_store()
        assert Gateway(martlet.members["store"]).read("k/") == values


def replaced_segment(martlet):
    """A tool copies and renames the active segment, and the member is stopped soon after."""
    martlet.start_store()
    store = Gateway(martlet.members["store"])
    active = STORE / "log-0000000000000001"
    shutil.copy(active, "copy")
    Path("copy").rename(active)
    store.write("k/", {"later": "1"})
    martlet.stop("store")
    assert "repaired the data directory" in martlet.log("store")
    martlet.start_store()
    assert Gateway(martlet.members["store"]).read("k/") == {"later": "1"}


def emptied_directory(martlet):
    """Whoever empties the whole directory means it, and may restore into it."""
    martlet.start_store()
    assert wait_for(lambda: (STORE / "log-0000000000000002").read_bytes().startswith(b"MARTLOG"))
    for path in STORE.iterdir():
        path.unlink()
    assert wait_for(lambda: problem(martlet, "data_directory_missing"))
    martlet.kvctl("snapshot", "save", "backup")
    assert "martlet_repairs_total 0" in metrics(martlet) and not (STORE / "identity").exists()


def audit_log(martlet):
    Path("audit").mkdir()
    martlet.start_store("--audit-file=audit/log")
    martlet.kvctl("user", "add", "root:r")
    martlet.kvctl("auth", "enable")
    assert wait_for(Path("audit/log").exists)
    shutil.rmtree("audit")
    martlet.kvctl("--user=root:r", "put", "a", "1")
    assert wait_for(lambda: problem(martlet, "audit_log_unwritable"))
    for command in "endpoint health", "doctor":
        result = martlet.kvctl("--user=root:r", *command.split(), check=False)
        assert result.returncode == 1 and "cannot write its audit log" in result.stdout + result.stderr, result
    Path("audit").mkdir()
    martlet.kvctl("--user=root:r", "put", "a", "2")
    assert wait_for(lambda: not problem(martlet, "audit_log_unwritable"))


run_scenario(deleted_files, replaced_segment, emptied_directory, audit_log, starts_store=False)
