"""Uses cluster.sh without a login, after authentication was enabled.

    cluster_login.py SCRIPTS PROGRAMS FIRST-OF-30-PORTS [--tls]
"""

import re
import subprocess
import sys
from pathlib import Path

from harness.processes import scratch_directory, wait_for

scripts, programs, port, *flags = sys.argv[1:]


def shell(command, code=0):
    prelude = 'cluster() { "$scripts/cluster.sh" "$@" --dir . --bin "$programs"; }; scripts=$0 programs=$1; '
    result = subprocess.run(
        ["bash", "-ec", prelude + command, scripts, programs],
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    assert result.returncode == code, result
    return result.stdout


with scratch_directory():
    try:
        shell(f"cluster up --base-port {port} {' '.join(flags)}")
        shell("""eval "$(cluster env | grep ^export)"
            for command in 'put a b' 'user add root:secret' 'user grant-role root root' 'auth enable'; do
                kvctl --command-timeout 120s $command
            done""")
        assert re.match(r"n\d killed", shell("cluster kill leader"))
        table = shell("cluster up")
        rows = re.findall(r"^n\d +\d+ +(?:leader|follower) +(\d+) +2 +\d+ ", table, re.MULTILINE)
        assert len(rows) == 3 and all(int(term) > 1 for term in rows), table

        for login in "", "MARTLET_USER=root:secret":
            assert "agent cannot log in" in shell(f"{login} cluster up --agent", code=1)
        assert "keeps its data" in shell("cluster replace 2", code=1)
        assert any(Path("n2").iterdir()) and "stopped" not in shell("cluster status")

        shell("cluster kill 2 3")
        read = 'eval "$(cluster env | grep ^export)"; kvctl --user root:secret --command-timeout 2s get a'
        assert wait_for(lambda: "leader" in shell(read, code=1))
    finally:
        shell("cluster down")
