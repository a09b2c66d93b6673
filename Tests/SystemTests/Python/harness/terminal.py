"""Runs a program at a pseudo-terminal."""

import os
import pty
import select
import signal
import time

from harness import HANG_SECONDS


class Terminal:
    def __init__(self, *command, **environment):
        self.seen = ""
        self.pid, self.master = pty.fork()
        if self.pid == 0:
            # A suite that runs as a background job inherits an ignored SIGINT.
            signal.signal(signal.SIGINT, signal.SIG_DFL)
            os.environ.update(environment)
            os.execvp(command[0], command)

    def read(self, seconds):
        if not select.select([self.master], [], [], seconds)[0]:
            return False
        try:
            piece = os.read(self.master, 65536)
        except OSError:  # The last one on the other side has gone.
            return False
        self.seen += piece.decode(errors="replace")
        return bool(piece)

    def wait_for(self, text):
        end = time.monotonic() + HANG_SECONDS
        while text not in self.seen:
            assert time.monotonic() < end, "no %r in %r" % (text, self.seen)
            self.read(0.1)

    def type(self, text):
        os.write(self.master, text.encode())

    def end(self):
        """The exit code as a shell tells it; the rest of the output is in `seen`."""
        end = time.monotonic() + HANG_SECONDS
        while True:
            self.read(0.05)
            pid, status = os.waitpid(self.pid, os.WNOHANG)
            if pid:
                while self.read(0):
                    pass
                os.close(self.master)
                if os.WIFSIGNALED(status):
                    return 128 + os.WTERMSIG(status)
                return os.WEXITSTATUS(status)
            if time.monotonic() > end:
                os.kill(self.pid, signal.SIGKILL)
                raise AssertionError("it goes on: %r" % self.seen)
