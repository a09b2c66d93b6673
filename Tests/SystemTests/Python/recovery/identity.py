"""What counts as one change, and what `undo --revision` does with it. Arguments: SCENARIO PROGRAMS."""

import json
import os
import urllib.error
import urllib.request
from pathlib import Path

from harness import HANG_SECONDS
from harness.gateway import Gateway, encoded
from harness.martlet import run_scenario

NAMES = [f"{team}/k{number}" for team in "abc" for number in range(50)]


def kvctl(martlet, line, status=0):
    result = martlet.kvctl(*line.split(), check=False)
    assert result.returncode == status, result
    return result.stdout + result.stderr


def start(martlet, *flags):
    martlet.start_store(*flags)
    return Gateway(martlet.members["store"])


def import_in_batches(martlet, store):
    """Returns the first revision. The keys of team b are in two batches."""
    before = store.write("app/", dict.fromkeys(NAMES, "old"))
    for name in NAMES:
        Path("new", name).parent.mkdir(parents=True, exist_ok=True)
        Path("new", name).write_text("new")
    kvctl(martlet, "import new --prefix app/ -m deploy --no-atomic")
    return int(before) + 1


def values(store):
    return [sorted(set(store.read(f"app/{team}/").values())) for team in "abc"]


def batches(martlet):
    store = start(martlet, "--max-txn-ops=128")
    first = import_in_batches(martlet, store)
    kvctl(martlet, "snapshot save backup")
    martlet.kill("store")
    martlet.restore("backup")
    martlet.start_store()
    history = kvctl(martlet, "history app --prefix")
    assert f"revisions {first} to {first + 2}: one change of 150 keys" in history and history.count("deploy") == 1
    kvctl(martlet, "undo app/b")
    assert values(store) == [["new"], ["old"], ["new"]]

    kvctl(martlet, "put app/c/k1 third")
    assert "app/c/k1 has changed since" in kvctl(martlet, f"undo --revision {first}", 1)
    assert values(store) == [["new"], ["old"], ["new", "third"]]
    # Any revision names the change, also one without a key under the prefix.
    for revision in range(first, first + 3):
        kvctl(martlet, f"undo --revision {revision} app/a")
        assert values(store) == [["old"], ["old"], ["new", "third"]]
    kvctl(martlet, "undo app/c")
    kvctl(martlet, f"undo --revision {first + 1}")
    assert values(store) == [["old"], ["old"], ["old"]]


def unidentified(martlet):
    store = start(martlet)
    for key in "app/a", "app/b":
        store.api.call("POST", "/v3/kv/put", {"key": encoded(key), "value": encoded("1")},
                       {"Grpc-Metadata-martlet-reason": "why"})
    assert "may be partial" in kvctl(martlet, "undo --yes")
    assert store.read("app/") == {"a": "1"}


def applications(martlet):
    store = start(martlet)
    kvctl(martlet, "compaction " + store.write("app/", {"a": "1", "b": "1"}))
    written = store.write("", {"app/a": "2", "app/c": "2", "other/a": "2"})
    deleted = store.call("kv/deleterange", key=encoded("app/b"))["header"]["revision"]
    kvctl(martlet, f"undo --revision {written} app")
    kvctl(martlet, f"undo --revision {deleted}")
    assert store.read("app/") == {"a": "1", "b": "1"} and store.read("other/") == {"a": "2"}
    assert "no known change of none" in kvctl(martlet, f"undo --revision {written} none", 1)
    assert "in the future" in kvctl(martlet, "undo --revision 1000", 1)

    # After a compaction, only a manual change's value is known.
    written = store.write("", {"app/a": "3", "other/a": "3"})
    kvctl(martlet, f"compaction {written}")
    assert "other/a is not retained" in kvctl(martlet, f"undo --revision {written}", 1)
    kvctl(martlet, f"undo --revision {written} app")
    assert store.read("app/")["a"] == "1"


def borrowed_id(martlet):
    def put(user, key, identity):
        token = store.call("auth/authenticate", name=user, password="secret")["token"]
        headers = {"Authorization": token, "Grpc-Metadata-martlet-reason": "why", "Content-Type": "application/json",
                   "Grpc-Metadata-martlet-change": identity}
        body = json.dumps({"key": encoded(key), "value": encoded("v")}).encode()
        request = urllib.request.Request(martlet.endpoint + "/v3/kv/put", body, headers)
        try:
            with urllib.request.urlopen(request, timeout=HANG_SECONDS) as response:
                return response.status
        except urllib.error.HTTPError as error:
            return error.code

    store = start(martlet)
    for line in "user add root:secret", "user add ann:secret", "user grant-role ann root", "auth enable":
        kvctl(martlet, line)
    for user, key in ("root", "app/a"), ("ann", "app/b"), ("root", "app/c"):
        assert put(user, key, "id=5;after=1;unknown=1") == 200
    for malformed in "5", "id=0", "id=5;after=-1", "id=" + "9" * 20:
        assert put("root", "app/d", malformed) == 400
    kvctl(martlet, "auth disable --user root:secret")
    kvctl(martlet, "undo --yes")
    assert store.read("app/") == {"b": "v"}


# Without a terminal, no command asks.
os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
run_scenario(batches, unidentified, applications, borrowed_id, starts_store=False)
