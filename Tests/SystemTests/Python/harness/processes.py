"""Processes and directories that end with the test."""

import contextlib
import subprocess
import tempfile
import time
from pathlib import Path

from harness import HANG_SECONDS


def wait_for(condition):
    """Returns the first true result, or None after the hang limit. Connection errors are retried."""
    deadline = time.monotonic() + HANG_SECONDS
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            if result := condition():
                return result
        time.sleep(0.05)
    return None


@contextlib.contextmanager
def running(command, log):
    with open(log, "w") as output, subprocess.Popen(command, stdout=output, stderr=output) as child:
        try:
            yield child
        finally:
            child.kill()


@contextlib.contextmanager
def scratch_directory():
    """A temporary working directory. A failure prints the end of each log in it."""
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory):
        try:
            yield directory
        except BaseException:
            for log in sorted(Path().glob("*.log")):
                print(f"--- {log}\n{log.read_text(errors='replace')[-3000:]}")
            raise
