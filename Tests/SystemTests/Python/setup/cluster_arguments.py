"""Names several members to cluster.sh, from a directory that needs quoting, and loses the quorum.

    cluster_arguments.py SCRIPTS PROGRAMS FIRST-OF-30-PORTS
"""

import re
import subprocess
import sys
from pathlib import Path

from harness.processes import scratch_directory, wait_for

scripts, programs, port = sys.argv[1:]
ROOT = Path("my $work")


def shell(command: str, code: int = 0) -> str:
    result = subprocess.run(["bash", "-ec", command], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    assert result.returncode == code, result
    return result.stdout


def cluster(arguments: str, code: int = 0) -> str:
    return shell(f"'{ROOT}/Scripts/cluster.sh' {arguments}", code)


with scratch_directory():
    ROOT.mkdir()
    (ROOT / "Scripts").symlink_to(scripts)
    (ROOT / "bin").symlink_to(programs)
    try:
        [pasted] = re.findall("eval .*", cluster(f"up --base-port {port} --bin '{ROOT}/bin'"))
        for mistake, code in {"down 2": 64, "remove 1 2": 64, "kill 1 7": 1, "kill": 1}.items():
            cluster(mistake, code)
        assert not re.search("stopped|quorum", cluster("status"))
        cluster("kill 2 n3")
        assert "no quorum: 1 of 3" in cluster("status")
        assert wait_for(lambda: "leader" in shell(f"{pasted}; kvctl get a --command-timeout 2s", 1))
        cluster("stop 1")
        cluster("start 1 n2 3")
        assert wait_for(lambda: "removed" in shell(f"{pasted}; kvctl member remove n3 || true"))
    finally:
        cluster("down")
