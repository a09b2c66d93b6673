"""Commands under run, lease run, lock and elect, compared with env and timeout.

Usage: trees.py SCENARIO PROGRAMS
"""

import os
import pty
import resource
import signal
import subprocess
import sys
from pathlib import Path

from harness import HANG_SECONDS
from harness.martlet import Martlet, run_scenario
from harness.processes import wait_for
from harness.terminal import Terminal

WORKER: str = """#!/bin/sh
trap 'echo TERM >>got; exit' TERM
echo $$ >worker.pid
while [ -e worker ]; do sleep 0.05; done
"""
SHAPES: dict[str, str] = {
    "direct": "exec ./worker", "nested": "sh -c './worker; :'; :", "pipeline": "./worker | cat",
    "background": "./worker & wait", "new group": "setsid ./worker & wait",
}


def wrappers(martlet: Martlet) -> dict[str, list[str]]:
    martlet.kvctl("put", "app/v", "1")
    Path("worker").write_text(WORKER)
    Path("worker").chmod(0o755)
    kvctl = [str(martlet.programs / "kvctl"), "--endpoints", martlet.endpoint]
    commands = ("run app/ --grace 1h", "lease run --put svc=1", "lock job --grace 1h", "elect seat me --grace 1h")
    return {command.split()[0]: [*kvctl, *command.split(), "--"] for command in commands}


def take(name: str) -> str:
    """Waits for a file's content, and removes the file."""
    text = wait_for(Path(name).read_text)
    assert text, name
    Path(name).unlink()
    return text.strip()


def is_gone(pid: str) -> bool:
    try:
        return "State:\tZ" in Path(f"/proc/{pid}/status").read_text()
    except OSError:
        return True


def like_env(martlet: Martlet) -> None:
    def prepare() -> None:
        for number in (signal.SIGCHLD, signal.SIGPIPE, signal.SIGXFSZ):
            signal.signal(number, signal.SIG_IGN)
        for number in (signal.SIGHUP, signal.SIGINT, signal.SIGQUIT):
            signal.signal(number, signal.SIG_DFL)
        resource.setrlimit(resource.RLIMIT_NOFILE, (333, 444))
        os.umask(0o27)

    def observe(command: list[str]) -> tuple[int, bytes]:
        with open("worker") as file:
            result = subprocess.run(
                command, input=b"input", capture_output=True, pass_fds=[file.fileno()], preexec_fn=prepare,
                timeout=HANG_SECONDS)
        return result.returncode if result.returncode >= 0 else 128 - result.returncode, result.stdout

    ours = wrappers(martlet)
    scripts = [
        "cat; ulimit -Sn; ulimit -Hn; umask; ls /proc/self/fd; kill -PIPE $$; exit 7", "kill -USR1 $$", "kill $$"]
    for command in [["./missing"], ["/dev/null"], *(["sh", "-c", script] for script in scripts)]:
        expected = observe(["env", *command])
        for wrapper in [["timeout", str(HANG_SECONDS)], *ours.values()]:
            assert (seen := observe(wrapper + command)) == expected, (wrapper, command, seen, expected)
    launcher = ["sh", "-c", 'LISTEN_PID=$$ WATCHDOG_PID=$$ SYSTEMD_EXEC_PID=1 exec "$@"', "sh"]
    for wrapper in [["env"], *ours.values()]:
        test = '[ "$LISTEN_PID $WATCHDOG_PID $SYSTEMD_EXEC_PID" = "$$ $$ 1" ]'
        assert observe([*launcher, *wrapper, "sh", "-c", test])[0] == 0, wrapper
        assert observe([*wrapper, "sh", "-c", "./worker >/dev/null 2>&1 &"])[0] == 0
        assert not is_gone(daemon := take("worker.pid")), wrapper
        os.kill(int(daemon), signal.SIGKILL)


def trees(martlet: Martlet) -> None:
    ours = wrappers(martlet)
    for name, wrapper in ours.items():
        for shape, script in SHAPES.items():
            process = martlet.start(name, [*wrapper, "sh", "-c", script])
            worker = take("worker.pid")
            process.terminate()
            assert process.wait(HANG_SECONDS) in ((0, 143) if shape == "direct" else (143,)), (name, shape)
            assert is_gone(worker) and take("got") == "TERM", (name, shape)
    # More children than one read of /proc returns.
    crowd = "for i in $(seq 800); do sleep 200 & done; kill -9 $$"
    assert martlet.start("crowd", [*ours["lock"], "sh", "-c", crowd]).wait(HANG_SECONDS) == 137
    # The registration ends with the command, and the lock with the tree.
    Path("worker").write_text(WORKER.replace("; exit", ""))
    for name, key, count in (("lease", "svc", "0"), ("lock", "job/", "1")):
        process = martlet.start(name, [*ours[name], "sh", "-c", SHAPES["nested"]])
        worker = take("worker.pid")
        process.terminate()
        assert take("got") == "TERM"
        assert wait_for(lambda k=key, c=count: martlet.kvctl("get", "--prefix", k, "--count-only").stdout.strip() == c)
        assert process.poll() is None and not Path("got").exists()
        os.kill(int(worker), signal.SIGKILL)
        assert process.wait(HANG_SECONDS) == 143


def terminals(martlet: Martlet) -> None:
    program = """if True:
        import os, pathlib, signal, sys, time
        signal.signal(signal.SIGINT, signal.SIG_DFL)
        pathlib.Path("typed").write_text(input() + str(os.tcgetpgrp(0) == os.getpgrp()))
        if sys.argv[1] == "group" and os.getpid() != os.getsid(0):
            os.setpgrp()
        pathlib.Path("up").write_text("up")
        time.sleep(200)"""
    for wrapper in [["env"], *wrappers(martlet).values()]:
        for action, number in (("interrupt", signal.SIGINT), ("group", signal.SIGINT), ("close", signal.SIGHUP)):
            pid, terminal = pty.fork()
            if pid == 0:
                signal.signal(signal.SIGHUP, signal.SIG_DFL)
                os.execvp(wrapper[0], [*wrapper, sys.executable, "-Sc", program, action])
            with open(terminal, "wb", buffering=0) as keyboard:
                keyboard.write(b"text\n")
                assert take("typed") == "textTrue" and take("up")
                if action == "close":
                    keyboard.close()
                else:
                    keyboard.write(b"\3")
                code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
            assert code in (-number, 128 + number), (wrapper, action, code)


def groups(martlet: Martlet) -> None:
    ours = wrappers(martlet)
    ours["watch"] = [*ours["run"][:3], "watch", "app/", "--prefix", "--on-error=stop", "--"]
    # setsid leaves any terminal that the tests have.
    for name, wrapper in ours.items():
        cases = {"TERM": [7]}
        if name in ("run", "watch"):
            cases |= {"ALRM": [7], "KILL": [137]}
            command = ["setsid", *wrapper, "sh", "-c", "trap 'exit 7' TERM; kill -TERM -$$; exit 1"]
            assert martlet.start(name, command).wait(HANG_SECONDS) == 7, name
        for number, codes in cases.items():
            command = ["setsid", *wrapper, "sh", "-c", f"trap : TERM ALRM; kill -{number} 0; exit 7"]
            assert martlet.start(name, command).wait(HANG_SECONDS) in codes, (name, number)

    # A supervisor that kills kvctl's group leaves nothing running.
    process = martlet.start("run", ["setsid", *ours["run"], "sh", "-c", SHAPES["nested"]])
    worker = take("worker.pid")
    os.killpg(process.pid, signal.SIGKILL)
    assert take("got") == "TERM" and wait_for(lambda: is_gone(worker))

    # As `timeout` does, this reaches a job's current step, although the shell defers its own trap.
    jobs = ours | {"run": [*ours["run"][:-1], "--once", "--"]}
    for name, wrapper in jobs.items():
        process = martlet.start(name, ["setsid", *wrapper, "sh", "-c", "trap : TERM; ./worker; :"])
        take("worker.pid")
        os.killpg(process.pid, signal.SIGTERM)
        assert take("got") == "TERM", name
        process.wait(HANG_SECONDS)
    process = martlet.start("lock", ["setsid", *ours["lock"], "sh", "-c", "trap '' TERM; echo $$ >pid; sleep 200"])
    holder = take("pid")
    os.killpg(process.pid, signal.SIGKILL)
    assert wait_for(lambda: is_gone(holder))

    script = "trap 'trap \"\" TERM; kill 0; exit' TERM; echo $V >value; sleep 200 & wait"
    for wrapping in 'exec "$@"', '"$@"; :':
        command = [*ours["run"], "sh", "-c", wrapping, "sh", "sh", "-c", script]
        terminal = Terminal(*command)
        for value in "2", "1":
            take("value")
            martlet.kvctl("put", "app/v", value)
        assert take("value") == "1"
        terminal.type("\3")
        assert terminal.end() == 130, terminal.seen


def overruns(martlet: Martlet) -> None:
    ours = wrappers(martlet)
    stubborn = "trap '' TERM; echo $V >value; sleep 200"
    martlet.start("run", [*ours["run"][:-1], "--grace=100ms", "--", "sh", "-c", stubborn])
    take("value")
    martlet.kvctl("put", "app/v", "2")
    assert take("value") == "2" and martlet.log("run").count("raise --grace") == 1
    martlet.kill("run")
    for script, is_killed in ("trap '' TERM; sleep 200 & kill -9 $$", True), ("kill -9 $$", False):
        process = martlet.start(f"lock-{is_killed}", [*ours["lock"][:-1], "--grace=100ms", "--", "sh", "-c", script])
        assert process.wait(HANG_SECONDS) == 137
        assert ("raise --grace" in martlet.log(f"lock-{is_killed}")) == is_killed


def killed(martlet: Martlet) -> None:
    ours = wrappers(martlet)
    start = "trap '' TERM; echo $PPID >guard.pid; "
    process = martlet.start("lock", [*ours["lock"], "sh", "-c", start + SHAPES["nested"]])
    worker = take("worker.pid")
    os.kill(int(take("guard.pid")), signal.SIGKILL)
    assert process.wait(HANG_SECONDS) == 137 and is_gone(worker)

    process = martlet.start("lock", [*ours["lock"], "sh", "-c", start + SHAPES["direct"]])
    worker = take("worker.pid")
    martlet.kill("lock")
    os.kill(int(take("guard.pid")), signal.SIGKILL)
    assert wait_for(lambda: is_gone(worker))


def restarts(martlet: Martlet) -> None:
    run = wrappers(martlet)["run"][:-1]
    script = "./worker & V=$(cat live/v); until [ $V = 3 -a -e crash ]; do sleep 0.05; done; exit 1"
    process = martlet.start("run", [*run, "--signal=USR1", "--dir=live", "--min-uptime=1h", "--", "sh", "-c", script])
    worker = take("worker.pid")
    for value in ("2", "3", None):
        if value:
            martlet.kvctl("put", "app/v", value)
        else:
            Path("crash").touch()
        former, worker = worker, take("worker.pid")
        assert is_gone(former) and take("got") == "TERM" and Path("live/v").read_text() == (value or "1")
    assert martlet.log("run").count("with exec") == 1
    process.terminate()
    process.wait(HANG_SECONDS)

    # Under nohup, a script neither dies of HUP nor can trap it, but a server can.
    server = """if True:
        import pathlib, signal, time
        signal.signal(signal.SIGHUP, lambda *_: pathlib.Path("seen").write_text("reloaded"))
        pathlib.Path("seen").write_text("started")
        time.sleep(200)"""
    for script, outcome in (('"$@"; :', "started"), ('exec "$@"', "reloaded")):
        command = ["sh", "-c", script, "sh", sys.executable, "-Sc", server]
        process = martlet.start("nohup", ["nohup", *run, "--signal=HUP", "--dir=live", "--", *command])
        take("seen")
        martlet.kvctl("put", "app/v", outcome)
        assert take("seen") == outcome
        process.terminate()
        process.wait(HANG_SECONDS)


def first_process(martlet: Martlet) -> None:
    """The guard adopts the command's orphans, so the orphan here comes from before kvctl's start."""
    launcher = [
        "unshare", "--pid", "--kill-child", "--mount-proc", "sh", "-c", '(sleep 200 & echo $! >orphan); exec "$@"']
    script = "kill $(cat orphan); while [ -e /proc/$(cat orphan) ]; do sleep 0.05; done; exit 7"
    for name, wrapper in wrappers(martlet).items():
        assert martlet.start(name, [*launcher, "sh", *wrapper, "sh", "-c", script]).wait(HANG_SECONDS) == 7


if __name__ == "__main__":
    # The Swift thread that starts this script blocks most signals.
    signal.pthread_sigmask(signal.SIG_SETMASK, [])
    run_scenario(like_env, trees, terminals, killed, restarts, groups, overruns, first_process)
