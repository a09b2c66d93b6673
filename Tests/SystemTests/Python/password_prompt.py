"""kvctl asks for passwords at a terminal: nothing of them is shown, and the terminal is left as it was.

Usage: password_prompt.py KVCTL ENDPOINT, with a cluster that has no users.
"""

import os
import pty
import select
import sys
import termios
import time

from harness import HANG_SECONDS

KVCTL, ENDPOINT = sys.argv[1:]


class Terminal:
    """A shell that tells when kvctl has ended: the terminal outlives it."""

    def __init__(self, *arguments):
        self.seen = ""
        self.pid, self.master = pty.fork()
        if self.pid == 0:
            command = '"$@"; echo "ended with $?"; read line'
            os.execvp("sh", ["sh", "-c", command, "sh", KVCTL, "--endpoints", ENDPOINT, *arguments])

    def wait_for(self, text):
        end = time.monotonic() + HANG_SECONDS
        while text not in self.seen:
            assert time.monotonic() < end, "no %r in %r" % (text, self.seen)
            if select.select([self.master], [], [], 0.1)[0]:
                self.seen += os.read(self.master, 65536).decode()

    def type(self, text):
        os.write(self.master, text.encode())

    def end(self, code):
        self.wait_for("ended with %d" % code)
        flags = termios.tcgetattr(self.master)[3]
        assert flags & termios.ECHO and flags & termios.ICANON, "the terminal isn't as it was"
        self.type("\n")
        os.waitpid(self.pid, 0)
        os.close(self.master)


# A letter too many, taken back, and one of two bytes.
terminal = Terminal("user", "add", "root")
terminal.wait_for("Password of root: ")
terminal.type("seö\x7fcret\r")
terminal.wait_for("Type password of root again for confirmation: ")
terminal.type("secret\r")
terminal.wait_for("User root created")
assert "cret" not in terminal.seen, terminal.seen
terminal.end(0)

terminal = Terminal("user", "passwd", "root")
terminal.wait_for("Password of root: ")
terminal.type("one\r")
terminal.wait_for("again")
terminal.type("other\r")
terminal.wait_for("the passwords do not match")
terminal.end(2)

terminal = Terminal("auth", "enable")
terminal.end(0)

terminal = Terminal("--user", "root", "put", "a", "b")
terminal.wait_for("Password: ")
terminal.type("secret\r")
terminal.wait_for("OK")
assert "cret" not in terminal.seen, terminal.seen
terminal.end(0)

terminal = Terminal("--user", "root", "get", "a")
terminal.wait_for("Password: ")
terminal.type("sec\x03")
terminal.end(130)
print("ok")
