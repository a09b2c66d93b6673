"""Hangs a process's disk without root: a seccomp filter hands its syncs to the drill, which may hold them."""

import contextlib
import ctypes
import errno
import fcntl
import os
import platform
import select
import socket
import struct
import subprocess
import threading
from dataclasses import dataclass

from . import Skipped
from .system import spawn

# From <linux/seccomp.h>, <linux/filter.h> and <linux/prctl.h>.
PR_SET_NO_NEW_PRIVS, SET_MODE_FILTER, FLAG_NEW_LISTENER, FLAG_CONTINUE = 38, 1, 8, 1
RETURN_ALLOW, RETURN_ERRNO, RETURN_NOTIFY = 0x7FFF_0000, 0x0005_0000, 0x7FC0_0000
IOCTL_RECEIVE, IOCTL_SEND, NOTIFICATION_BYTES = 0xC050_2100, 0xC018_2101, 80
LOAD_WORD, JUMP_IF_EQUAL, RETURN = 0x20, 0x15, 0x06
POLL_MILLISECONDS = 20
_libc = ctypes.CDLL(None)


@dataclass(frozen=True)
class _SystemCalls:
    seccomp: int
    io_setup: int
    fsync: int
    fdatasync: int


SYSTEM_CALLS = {"x86_64": _SystemCalls(317, 206, 74, 75), "aarch64": _SystemCalls(277, 0, 82, 83)}


def _program(calls: _SystemCalls) -> list[tuple[int, int, int, int]]:
    # Asynchronous writes would be synced out of the filter's sight. Without them, Martlet calls fdatasync.
    verdicts = {calls.io_setup: RETURN_ERRNO | errno.ENOSYS, calls.fsync: RETURN_NOTIFY, calls.fdatasync: RETURN_NOTIFY}
    program = [(LOAD_WORD, 0, 0, 0)]
    for number, verdict in verdicts.items():
        program += [(JUMP_IF_EQUAL, 0, 1, number), (RETURN, 0, 0, verdict)]
    return [*program, (RETURN, 0, 0, RETURN_ALLOW)]


class SyncGate:
    """Passes on the syncs of the processes that call `attach`, except while `is_hung`."""

    def __init__(self, stack: contextlib.ExitStack) -> None:
        if platform.machine() not in SYSTEM_CALLS:
            raise Skipped(f"the system call numbers of {platform.machine()} are unknown; use x86-64 or arm64")
        self.is_hung = False
        self.held_count = 0
        self._calls = SYSTEM_CALLS[platform.machine()]
        self._receiver, self._sender = map(stack.enter_context, socket.socketpair())
        self._is_closed = False
        # A thread, so that the workload's event loop does not slow down the healthy disk.
        thread = threading.Thread(target=self._serve)
        thread.start()
        stack.callback(thread.join)
        stack.callback(setattr, self, "_is_closed", True)
        self._probe()

    def _probe(self) -> None:
        reason = "cannot intercept syncs; it needs Linux 5.5 and permission to install seccomp filters"
        try:
            with spawn(["sync", "/"], subprocess.DEVNULL, self.attach) as probe:
                try:
                    probe.wait(timeout=10)
                finally:
                    probe.kill()
        except (OSError, subprocess.SubprocessError) as error:
            raise Skipped(reason) from error
        if probe.returncode != 0:
            raise Skipped(reason)

    def attach(self) -> None:
        """Runs in the child, between fork and exec."""
        program = _program(self._calls)
        code = ctypes.create_string_buffer(b"".join(struct.pack("=HBBI", *step) for step in program))
        _libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
        description = struct.pack("HP", len(program), ctypes.addressof(code))
        listener = _libc.syscall(self._calls.seccomp, SET_MODE_FILTER, FLAG_NEW_LISTENER, description)
        if listener < 0:
            raise OSError("seccomp failed")
        socket.send_fds(self._sender, [b"\0"], [listener])

    def _serve(self) -> None:
        poll = select.poll()
        poll.register(self._receiver, select.POLLIN)
        listeners: list[int] = []
        held: list[tuple[int, bytes]] = []
        while not self._is_closed:
            for descriptor, events in poll.poll(POLL_MILLISECONDS):
                if descriptor == self._receiver.fileno():
                    listeners += socket.recv_fds(self._receiver, 1, 1)[1]
                    poll.register(listeners[-1], select.POLLIN)
                elif events & select.POLLIN:
                    # A call vanishes if a signal interrupts it.
                    with contextlib.suppress(OSError):
                        held.append((descriptor, fcntl.ioctl(descriptor, IOCTL_RECEIVE, bytes(NOTIFICATION_BYTES))))
                        self.held_count += self.is_hung
                elif events & select.POLLHUP:
                    poll.unregister(descriptor)
            while held and not self.is_hung:
                descriptor, notification = held.pop(0)
                with contextlib.suppress(OSError):
                    fcntl.ioctl(descriptor, IOCTL_SEND, notification[:8] + struct.pack("=qiI", 0, 0, FLAG_CONTINUE))
        for descriptor in listeners:
            os.close(descriptor)
