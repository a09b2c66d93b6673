"""What systemd and container engines expect of the programs. Tests/Deployment runs the real ones.

Usage: platforms.py SCENARIO PROGRAMS
"""

import os
import signal
import socket
import subprocess
import sys
from pathlib import Path

from harness import HANG_SECONDS
from harness.martlet import KVCTL_TIMEOUTS, Martlet, run_scenario
from harness.processes import wait_for

SENDER = """import os, signal, socket, sys
name = os.environ["NOTIFY_SOCKET"]
channel = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
channel.connect(name)
def send(text, *descriptors): socket.send_fds(channel, [text.encode()], descriptors)
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
"""


def kvctl(martlet: Martlet, arguments: str) -> list:
    return [martlet.programs / "kvctl", "--endpoints", martlet.endpoint, *KVCTL_TIMEOUTS, *arguments.split()]


class Manager:
    """systemd's socket, which hears only the unit's main process."""

    def __init__(self, martlet: Martlet) -> None:
        self.martlet, self.descriptors = martlet, []
        self.socket = martlet.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
        self.socket.bind("")
        self.socket.settimeout(HANG_SECONDS)
        martlet.kvctl("put", "app/v", "1")

    def start(self, wrapper: str, program: str, *variables: str) -> None:
        self.main = self.martlet.start("unit", [
            "env", f"NOTIFY_SOCKET=@{self.socket.getsockname()[1:].decode()}", *variables,
            *kvctl(self.martlet, wrapper), "--", sys.executable, "-Sc", SENDER + program])

    def receive(self) -> str:
        text, control, _, _ = self.socket.recvmsg(8192, 1024)
        numbers = {kind: memoryview(data).cast("i").tolist() for _, kind, data in control}
        assert numbers[socket.SCM_CREDENTIALS][0] == self.main.pid, text
        self.descriptors += numbers.get(socket.SCM_RIGHTS, [])
        return text.decode()

    def expect(self, *messages: str) -> None:
        for message in messages:
            assert (seen := self.receive()) == message, (seen, message)


def notifications(martlet: Martlet) -> None:
    manager = Manager(martlet)
    program = r"""if True:
        send(f"READY=1\nMAINPID={os.getpid()}\nMAINPIDFD=1\nSTATUS=MAINPID=1", 1)
        reader, writer = os.pipe()
        send("BARRIER=1", writer)
        os.close(writer)
        os.read(reader, 1)
        for text in "", "STATUS=" + "x" * 5000, "STOPPING=1", "NOTIFYACCESS=none", "STOPPING=1\nSTATUS=last":
            send(text)"""
    for wrapper in "run app/", "lease run --put svc=1", "lock job", "elect seat me", "watch app/v --rev 1":
        manager.start(wrapper, program)
        manager.expect("READY=1\nSTATUS=MAINPID=1", "BARRIER=1")
        os.close(manager.descriptors.pop())
        manager.expect("STATUS=last")
        assert not manager.descriptors
        manager.main.terminate()
        manager.main.wait(HANG_SECONDS)

    manager.start("run app/ --grace 1h", "send('READY=1'); signal.sigwait([15]); send('STOPPING=1')", "WATCHDOG_USEC=7")
    manager.expect("READY=1")
    martlet.kvctl("put", "app/v", "2")
    manager.expect("WATCHDOG_USEC=0", "WATCHDOG_USEC=90000007", "WATCHDOG_USEC=7", "READY=1")
    martlet.stop("unit")

    manager = Manager(martlet)
    manager.start("lock job", """if True:
        worker = os.posix_spawnp("sleep", ["sleep", "200"], os.environ, setsigmask=[])
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGABRT])
        send(str(worker))
        signal.sigwait([signal.SIGABRT])
        os._exit(7)""")
    worker = Path("/proc", manager.receive())
    manager.main.send_signal(signal.SIGABRT)
    assert manager.main.wait(HANG_SECONDS) == 7 and not worker.exists()

    manager.start("run app/ --once", "send(name)")
    relay = Path(manager.receive())
    assert manager.main.wait(HANG_SECONDS) == 0 and relay.is_absolute() and not relay.exists()

    manager.start("run app/ --once", "p = os.spawnlp(os.P_NOWAIT, 'sleep', 'sleep', '200'); send(f'MAINPID={p}')")
    os.kill(int(manager.receive().removeprefix("MAINPID=")), signal.SIGKILL)


def other_users(martlet: Martlet) -> None:
    """Of another user's processes, only those of the command are heard."""
    manager = Manager(martlet)
    wait = "signal.sigwait([signal.SIGTERM])"
    manager.start("run app/", f"os.setuid(65534); send(name); {wait}; send('READY=1'); {wait}")
    stranger = [sys.executable, "-Sc", SENDER + "os.setuid(65534); send('STATUS=stranger')"]
    subprocess.run(stranger, env={**os.environ, "NOTIFY_SOCKET": manager.receive()}, check=True)
    manager.main.terminate()
    manager.expect("READY=1")
    martlet.stop("unit")


def first_process(martlet: Martlet) -> None:
    def check(command: list, has_started) -> None:
        for number in signal.SIGTERM, signal.SIGINT:
            process = martlet.start("first", ["env", "--default-signal", "unshare", "--pid", "--kill-child", *command])
            assert wait_for(has_started), command
            [child] = [pid for pid in filter(str.isdigit, os.listdir("/proc")) if parent(pid) == process.pid]
            os.kill(int(child), number)
            assert process.wait(HANG_SECONDS) == 128 + number, command

    def parent(pid: str) -> int | None:
        try:
            return int(Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()[1])
        except OSError:
            return None

    martlet.kvctl("put", "key", "value")
    lease = martlet.kvctl("lease", "grant", "3600").stdout.split()[1]
    martlet.start("leader", kvctl(martlet, "elect seat me"))
    for arguments in "watch key --rev 1", f"lease keep-alive {lease}", "elect --listen seat":
        check(kvctl(martlet, arguments), lambda: martlet.log("first"))
    with socket.create_server(("127.0.0.1", 0)) as silent:
        silent.settimeout(HANG_SECONDS)
        flags = f"--endpoints=127.0.0.1:{silent.getsockname()[1]}", "--dial-timeout=1h", "--command-timeout=1h"
        Path("template").write_text('{{key "a"}}')
        for program, *arguments in ("kvctl", "get", "key"), ("kvagent", "render", "template"):
            check([martlet.programs / program, *arguments, *flags], lambda: martlet.enter_context(silent.accept()[0]))


def journal(martlet: Martlet) -> None:
    def launcher(stream: str) -> list[str]:
        return ["sh", "-c", f'JOURNAL_STREAM=$(stat -Lc %d:%i {stream}) exec "$@"', "sh"]

    for program in "kvserver", "kvctl", "kvagent":
        for stream, is_journal in ("/dev/stderr", True), ("/dev/null", False):
            martlet.start("failure", [*launcher(stream), martlet.programs / program, "--unknown"]).wait(HANG_SECONDS)
            assert {line.startswith("<3>") for line in martlet.log("failure").splitlines()} == {is_journal}, program
    martlet.start_agent("agent", "--log-format=json", launcher=launcher("/dev/stderr"))
    assert any(line.startswith("<5>{") and "agent started" in line for line in martlet.log("agent").splitlines())
    martlet.kvctl("put", "app/v", "first")
    martlet.start("app", [*launcher("/dev/stderr"), *kvctl(martlet, "run app/ -- sh -c"), "echo $V; exec sleep 200"])
    assert wait_for(lambda: "first" in martlet.log("app"))
    martlet.kvctl("put", "app/v", "second")
    assert wait_for(lambda: "<5>kvctl: restarting" in martlet.log("app"))
    martlet.kill("app")
    martlet.kill("store")
    martlet.start("run", [*launcher("/dev/stderr"), *kvctl(martlet, "run app/ --command-timeout=100ms -- true")])
    assert wait_for(lambda: "<4>kvctl: " in martlet.log("run"))


def thread_priorities(martlet: Martlet) -> None:
    """With privileges, Dispatch would change its threads' nice values. Without them, it would complain."""
    martlet.stop("store")
    launcher = ["env", "LIBDISPATCH_LOG=stderr", "nice", "-n", "2"]
    martlet.start("store", [*launcher, *martlet.processes["store"].args])
    martlet.await_health()
    martlet.start_agent("agent", launcher=launcher)
    martlet.start("lock", [*launcher, *kvctl(martlet, "lock job")])
    assert wait_for(lambda: "job/" in martlet.log("lock"))
    for name, process in martlet.processes.items():
        threads = Path(f"/proc/{process.pid}/task")
        values = wait_for(lambda t=threads: {os.getpriority(os.PRIO_PROCESS, int(each.name)) for each in t.iterdir()})
        assert min(values) == min(os.nice(0) + 2, 19), (name, values)
        assert "thread priority" not in martlet.log(name)


if __name__ == "__main__":
    # The Swift thread that starts this script blocks most signals.
    signal.pthread_sigmask(signal.SIG_SETMASK, [])
    run_scenario(notifications, other_users, first_process, journal, thread_priorities)
