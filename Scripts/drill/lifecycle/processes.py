"""Client processes, the programs under them, and the files that they read."""

import asyncio
import contextlib
import os
import signal
import subprocess
from pathlib import Path
from typing import NamedTuple

from .. import Unavailable
from ..cluster import eventually
from ..system import spawn


def replace_file(path: Path, text: str) -> None:
    """No reader sees a part of it, and only its owner can read it."""
    path.parent.mkdir(parents=True, exist_ok=True)
    staged = path.with_name(".staged")
    staged.touch(0o600)
    staged.write_text(text)
    staged.rename(path)


def read_file(path: Path) -> str:
    try:
        return path.read_text(errors="replace")
    except (FileNotFoundError, ProcessLookupError):
        return ""


class Process:
    def __init__(self, log: Path, *command: str | Path) -> None:
        self.log = log
        with log.open("ab") as output:
            self._log_offset = output.tell()
            # A client must not read the user's profile.
            self.child: subprocess.Popen[bytes] = spawn(["env", f"HOME={log.parent}", *map(str, command)], output)

    def has_only_failed_to_connect(self) -> bool:
        """kvctl exits if its first connection fails, as when the drill resets it during the handshake."""
        lines = self.log.read_bytes()[self._log_offset:].splitlines()
        return len(lines) == 1 and b"cannot connect" in lines[0] and b"lost" not in lines[0]

    async def wait(self) -> int:
        async def exit_code() -> int | None:
            return self.child.poll()

        try:
            return await eventually(f"{self.log.stem} to exit", exit_code)
        except (Unavailable, asyncio.CancelledError):
            self.kill()
            raise

    async def succeed(self) -> None:
        if await self.wait():
            raise Unavailable(f"a command failed; see {self.log}")

    def kill(self) -> None:
        self.child.kill()
        self.child.wait()


class Start(NamedTuple):
    machine: str
    pid: int
    value: str
    is_running: bool

    def end(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.kill(self.pid, signal.SIGTERM)


class Journal:
    """A file in which programs note their starts, in order."""

    SCRIPT = (
        'read -r stat </proc/$$/stat; echo "$0 $FAULT${%s:-none} $stat" >>"$1"; '
        'case $FAULT in crash*) exit 3 ;; esac; exec sleep 86400')
    STATE, START_TIME = 2, 21

    def __init__(self, path: Path) -> None:
        self._path = path

    def command(self, machine: str, variable: str) -> list[str | Path]:
        """A program that notes this variable's value, and then waits."""
        return ["--", "sh", "-c", self.SCRIPT % variable, machine, self._path]

    def starts(self, *machines: str) -> list[Start]:
        """By default, those of all machines."""
        starts = []
        for line in read_file(self._path).split("\n")[:-1]:
            machine, value, *then = line.split()
            if machines and machine not in machines:
                continue
            now = read_file(Path(f"/proc/{then[0]}/stat")).split()
            # Process IDs are used again.
            is_running = bool(now) and now[self.START_TIME] == then[self.START_TIME] and now[self.STATE] != "Z"
            starts.append(Start(machine, int(then[0]), value, is_running))
        return starts

    def running(self, *machines: str) -> list[Start]:
        return [start for start in self.starts(*machines) if start.is_running]
