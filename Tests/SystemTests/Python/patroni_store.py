"""What Patroni, which keeps PostgreSQL clusters, does with its store: its own code against a live
cluster, without a database.

Usage: patroni_store.py PORT. Exits with 0 and prints "ok" when everything held.
"""

import sys
import threading
import time

from patroni.dcs import get_dcs

from harness import HANG_SECONDS
from harness.processes import wait_for


def node(name):
    return get_dcs(
        {
            "scope": "demo",
            "name": name,
            "ttl": 600,
            "loop_wait": 10,
            "retry_timeout": HANG_SECONDS,
            "etcd3": {"hosts": [f"127.0.0.1:{sys.argv[1]}"]},
        }
    )


first, second = node("a"), node("b")
for store in first, second:
    assert store.touch_member({"conn_url": f"postgres://{store._name}", "state": "running"})

# One of them makes the cluster and leads it.
assert first.initialize(create_new=True, sysid="7") and not second.initialize(create_new=True, sysid="8")
assert first.set_config_value('{"ttl":30}')
assert first.attempt_to_acquire_leader() and not second.attempt_to_acquire_leader()
assert wait_for(lambda: first.get_cluster().leader and second.get_cluster().leader)
cluster = second.get_cluster()
assert cluster.initialize == "7" and cluster.leader.name == "a", cluster
assert sorted(member.name for member in cluster.members) == ["a", "b"], cluster
assert cluster.config.data == {"ttl": 30}, cluster
assert first.update_leader(first.get_cluster(), 100)

# The other one hears at once that the leader went, and takes over.
woken = []
waiting = threading.Thread(target=lambda: woken.append(second.watch(cluster.leader.version, 2 * HANG_SECONDS)))
waiting.start()
assert first.delete_leader(first.get_cluster().leader, 100)
waiting.join(HANG_SECONDS)
assert woken == [True], woken
assert second.attempt_to_acquire_leader()
# What a node knows of the cluster comes by a watch of its own.
deadline = time.monotonic() + HANG_SECONDS
while not (leader := first.get_cluster().leader) or leader.name != "b":
    assert time.monotonic() < deadline, leader
    time.sleep(0.01)
assert second.delete_cluster()
print("ok")
