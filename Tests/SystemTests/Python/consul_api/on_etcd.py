"""`?consistent` on etcd, which may report a watch's progress ahead of its events.

Usage: on_etcd.py PROGRAMS ETCD
"""

import os
import sys

from consul_api.extensions import consistency
from harness.martlet import Martlet

if __name__ == "__main__":
    etcd: str = os.path.abspath(sys.argv[2])
    with Martlet(sys.argv[1]) as martlet:
        martlet.start_store(program=etcd)
        consistency(martlet, is_etcd=True)
