"""The audit log's record of membership changes.

Usage: authors.py SCENARIO PROGRAMS
"""

import functools
import json

from harness.gateway import Gateway
from harness.martlet import Martlet, Member, run_scenario
from harness.ports import HOST
from harness.processes import wait_for


def is_leader(member):
    status = Gateway(member).call("maintenance/status")
    return status["leader"] == status["header"]["member_id"]


def changes(store, name):
    lines = (store.directory / name / "audit.jsonl").read_text().split("\n")[:-1]
    return [line for line in map(json.loads, lines) if line["change"] == "member"]


def members(store):
    """Each kind of change goes through the leader, and through the follower."""
    voters = dict(sorted(store.members.items(), key=lambda item: is_leader(item[1])))
    store.kvctl("user", "add", "root:made-up")
    store.kvctl("auth", "enable")
    for name, voter in voters.items():
        store.endpoint = voter.url
        change = functools.partial(store.kvctl, "--user", "root:made-up", "member")
        extra = f"beside-{name}"
        store.members[extra] = Member("http", HOST)
        url = store.members[extra].peer_url
        added = json.loads(change("add", extra, "--learner", "--peer-urls", url, "-w", "json").stdout)
        identifier = f"{added['member']['ID']:x}"
        change("update", identifier, "--peer-urls", url)
        store.start_member(extra, "--initial-cluster-state=existing")
        assert wait_for(lambda c=change, i=identifier: c("promote", i, check=False).returncode == 0)
        assert wait_for(lambda c=change, i=identifier: c("remove", i, check=False).returncode == 0)
        del store.members[extra]
    for name in voters:
        assert wait_for(lambda n=name: len(changes(store, n)) >= 8), changes(store, name)
        for line in changes(store, name):
            assert line["user"] == "root" and line["from"] and line["time"] > "2020", line


if __name__ == "__main__":
    run_scenario(members, kind=functools.partial(Martlet, members=("a", "b")))
