"""Commands that write to a log of their own, and end with the run."""

import os
import signal
import subprocess
import threading
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

LOGS: Path = Path(".build/test-logs")
GRACE_SECONDS: int = 1
CORES: int = len(os.sched_getaffinity(0))

_running: set[int] = set()
_lock: threading.Lock = threading.Lock()
_stopped: threading.Event = threading.Event()


def log_of(name: str) -> Path:
    return LOGS / f"{name}.log"


def run(name: str, command: Sequence[str], environment: Mapping[str, str] | None = None) -> bool:
    """Runs a command in its own process group, and returns whether it succeeded."""
    with _lock, log_of(name).open("ab") as log:
        if _stopped.is_set():
            raise KeyboardInterrupt
        process = subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, process_group=0,
            env={**os.environ, **(environment or {})},
        )
        _running.add(process.pid)
    code = process.wait()
    with _lock:
        _running.remove(process.pid)
    if _stopped.is_set():
        raise KeyboardInterrupt
    return code == 0


def descendants(pid: int) -> list[int]:
    children: list[int] = []
    for file in Path(f"/proc/{pid}/task").glob("*/children"):
        with suppress(OSError):
            children += map(int, file.read_text().split())
    return [found for child in children for found in (child, *descendants(child))]


def send(number: int, targets: list[int]) -> None:
    for pid in targets:
        with suppress(ProcessLookupError):
            os.kill(pid, number)


def stop_all() -> None:
    """Ends every command, with the servers that it started in other process groups."""
    with _lock:
        _stopped.set()
        targets = [found for leader in _running for found in (-leader, *descendants(leader))]
    if targets:
        send(signal.SIGTERM, targets)
        time.sleep(GRACE_SECONDS)
        # Programs inherit the signal mask of the test that starts them, which can block TERM.
        # They may have started further programs since.
        send(signal.SIGKILL, targets + [found for pid in targets for found in descendants(pid)])
