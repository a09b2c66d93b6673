"""`?consistent`, `history` and `undo` on etcd, which may report a watch's progress ahead of its events.

Usage: on_etcd.py PROGRAMS ETCD
"""

import json
import os
import sys

from consul_api.extensions import consistency
from harness.martlet import Martlet

if __name__ == "__main__":
    etcd: str = os.path.abspath(sys.argv[2])
    with Martlet(sys.argv[1]) as martlet:
        martlet.start_store(program=etcd)
        consistency(martlet, is_etcd=True)
        martlet.kvctl("put", "undone/key", "first")
        for change in ("put", "undone/key", "second"), ("del", "undone/key"):
            revision = json.loads(martlet.kvctl(*change, "-w", "json").stdout)["header"]["revision"]
            martlet.kvctl("undo", "--revision", str(revision))
            assert martlet.kvctl("get", "undone/key", "--raw").stdout == "first"
        assert "second" in martlet.kvctl("history", "undone/key").stdout
