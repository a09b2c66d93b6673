"""Runs one of the project's scripts, and keeps its output."""

import contextlib
import os
import signal
import subprocess
from dataclasses import dataclass
from pathlib import Path

from .tables import CannotRun

ROOT: Path = Path(__file__).resolve().parents[2]
ETCD_PROGRAMS: Path = ROOT / ".build-compare/venv/bin"
BUILD_VARIABLES: tuple[str, ...] = ("MARTLET_COMMIT", "MARTLET_COMPILER_WRAPPERS")


@dataclass
class Workspace:
    #: Has kvserver, kvctl, kvagent and kvload.
    programs: Path
    directory: Path

    def run(self, script: str, *arguments: str | Path, codes: tuple[int, ...] = (0,)) -> str:
        """Returns the standard output. Only the exit codes in `codes` mean that the script has measured."""
        self.directory.mkdir(parents=True, exist_ok=True)
        # After `cluster.sh env`, or with a member's settings, the programs would use the user's cluster.
        environment = {
            name: value for name, value in os.environ.items()
            if name in BUILD_VARIABLES or not name.startswith(("MARTLET_", "ETCD"))
        }
        # The client drills include the etcdctl that they find.
        environment["PATH"] += f":{ETCD_PROGRAMS}"
        output = self.directory / "output.log"
        errors = self.directory / "errors.log"
        with output.open("w") as stdout, errors.open("w") as stderr:
            process = subprocess.Popen(
                [ROOT / script, *arguments], stdin=subprocess.DEVNULL, stdout=stdout, stderr=stderr, env=environment,
                process_group=0)
        try:
            process.wait()
        finally:
            # After an interruption or a crash, this also ends the script's members and load generators.
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGTERM)
            process.wait()
        if process.returncode not in codes:
            cause = (errors.read_text(errors="replace") or output.read_text(errors="replace")).strip().split("\n")[-1]
            raise CannotRun(f"{script} exited with {process.returncode}: {cause} (logs: {self.directory})")
        return output.read_text(errors="replace")
