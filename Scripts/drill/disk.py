"""A small file system for one member, without root and invisible to the rest of the machine."""

import contextlib
import errno
import subprocess
from pathlib import Path

from . import Skipped
from .system import spawn

BLOCK = bytes(1 << 20)


class SmallDisk:
    """A tmpfs in a private mount namespace, reached through the process that holds it."""

    def __init__(self, mount_point: Path, size_bytes: int, stack: contextlib.ExitStack) -> None:
        mount_point.mkdir()
        script = 'mount -t tmpfs -o "size=$1" drill "$2" && cd "$2" && echo mounted && exec sleep infinity'
        command = ["unshare", "--user", "--map-root-user", "--mount", "sh", "-c", script, "sh"]
        try:
            holder = stack.enter_context(spawn([*command, str(size_bytes), str(mount_point)], subprocess.PIPE))
        except FileNotFoundError as error:
            raise Skipped("unshare is missing; install util-linux") from error
        stack.callback(holder.kill)
        assert holder.stdout and holder.stderr
        if holder.stdout.readline() != b"mounted\n":
            cause = " ".join(holder.stderr.read().decode(errors="replace").split())
            raise Skipped(f"cannot mount a tmpfs ({cause}); allow unprivileged user namespaces")
        self.path = Path(f"/proc/{holder.pid}/cwd")
        self._size_bytes = size_bytes

    def fill(self) -> None:
        with (self.path / "filler").open("ab", buffering=0) as filler:
            try:
                for _ in range(self._size_bytes // len(BLOCK) + 1):
                    filler.write(BLOCK)
            except OSError as error:
                if error.errno != errno.ENOSPC:
                    raise

    def free(self) -> None:
        (self.path / "filler").unlink(missing_ok=True)
