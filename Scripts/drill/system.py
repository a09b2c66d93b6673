"""What the drill needs from Linux: ports, socket owners, child processes and precise timers."""

import contextlib
import ctypes
import os
import select
import selectors
import signal
import socket
import struct
import subprocess
from collections.abc import Callable, Mapping, Sequence
from typing import IO, Any

PR_SET_PDEATHSIG = 1
NETLINK_SOCK_DIAG, SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST = 4, 20, 1
ALL_STATES, NO_COOKIE, INODE_OFFSET = 0xFFFF_FFFF, -1, 84
SOCKET_TABLE_READS = 3
_libc = ctypes.CDLL(None)


def reserve_port(stack: contextlib.ExitStack) -> int:
    """A free port that stays ours while its server is down, and refuses connections meanwhile."""
    holder = stack.enter_context(socket.socket())
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    return int(holder.getsockname()[1])


def _inode(local_port: int, remote_port: int) -> str | None:
    """Asks sock_diag(7). Reading the whole table takes milliseconds, which would stall the workload."""
    address = socket.inet_aton("127.0.0.1").ljust(16, b"\0")
    request = (
        struct.pack("=BBxxI", socket.AF_INET, socket.IPPROTO_TCP, ALL_STATES)
        + struct.pack("!HH", local_port, remote_port) + address + address + struct.pack("=Iq", 0, NO_COOKIE))
    with contextlib.suppress(OSError), socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_SOCK_DIAG) as kernel:
        kernel.send(struct.pack("=IHHII", 16 + len(request), SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST, 0, 0) + request)
        response = kernel.recv(4096, socket.MSG_DONTWAIT)
        if struct.unpack_from("=H", response, 4)[0] == SOCK_DIAG_BY_FAMILY:
            return str(struct.unpack_from("=I", response, INODE_OFFSET)[0])
    return _inode_in_table(local_port, remote_port)


def _inode_in_table(local_port: int, remote_port: int) -> str | None:
    local, remote = f":{local_port:04X}", f":{remote_port:04X}"
    # The table is not a snapshot, so a read can miss a row.
    for _ in range(SOCKET_TABLE_READS):
        with open("/proc/net/tcp") as table:
            for line in table:
                if local in line and (row := line.split())[1].endswith(local) and row[2].endswith(remote):
                    return row[9]
    return None


def connection_owner(local_port: int, remote_port: int, pids: Mapping[str, int]) -> str | None:
    """Which of these processes holds a loopback connection. This works for any peer protocol."""
    target = f"socket:[{_inode(local_port, remote_port)}]"
    for name, pid in pids.items():
        with contextlib.suppress(OSError):
            for descriptor in os.listdir(f"/proc/{pid}/fd"):
                with contextlib.suppress(OSError):
                    if os.readlink(f"/proc/{pid}/fd/{descriptor}") == target:
                        return name
    return None


def spawn(
    command: Sequence[str], output: IO[bytes] | int, before_exec: Callable[[], None] | None = None
) -> "subprocess.Popen[bytes]":
    """Starts a child that dies with the drill, even if the drill gets SIGKILL."""
    def prepare() -> None:
        _libc.prctl(PR_SET_PDEATHSIG, int(signal.SIGKILL))
        if before_exec:
            before_exec()

    # A variable such as ETCD_CONFIG_FILE would point a member at a real cluster's data.
    environment = {name: os.environ[name] for name in ("PATH", "LD_LIBRARY_PATH", "TMPDIR") if name in os.environ}
    environment["SWIFT_BACKTRACE"] = "enable=yes,symbolicate=off,registers=none,color=no"
    return subprocess.Popen(
        command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=environment, start_new_session=True,
        preexec_fn=prepare)


class PreciseSelector(selectors.EpollSelector):
    """epoll rounds timeouts up to milliseconds, which would double a delay of 1 ms."""

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, Any]]:
        if timeout is None or timeout > 0:
            select.select([self.fileno()], [], [], timeout)
        return super().select(0)
