"""Configuration changes to five HTTP servers behind nginx, with and without --max-unavailable."""

import asyncio
import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from pathlib import Path

from . import DrillError, report
from .cluster import POLL_SECONDS, Cluster, Placement, Server, eventually
from .system import reserve_port, spawn

CHANGES, INSTANCES, REQUESTS_PER_SECOND, REQUEST_SECONDS = 20, 5, 50, 5
SECONDS_PER_CHANGE, OTHER_STEPS_SECONDS, MAX_LAG_SECONDS = 40, 600, 4
LIVENESS_SECONDS = 6
# Only "hang" ignores TERM.
BAD_VALUES = ("crash", "hang", "stall")
# Without exec, so that the server is not the command itself. Python rejects the port of "crash".
START = """echo "$RELEASE" >>"$1/starts"
case $RELEASE in crash) set -- "$1" none "$3" ;; hang) trap '' TERM; sleep 600 ;; stall) exec sleep 600 ;; esac
"$3" -S -m http.server --bind 127.0.0.1 --directory "$1/site" "$2" >/dev/null 2>&1
exit $?"""
# nginx does not retry, which would hide a server that is down.
NGINX = """daemon off; pid nginx.pid; events {}
http {
  access_log off; client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp;
  uwsgi_temp_path tmp; scgi_temp_path tmp;
  upstream web {
    server 127.0.0.1:PORT down;
    {{range service "web"}}server {{.Address}}:{{.Port}} max_fails=0;{{end}}
  }
  server { listen 127.0.0.1:PORT; location / { proxy_pass http://web; proxy_next_upstream off; } }
}"""


@dataclass
class Step:
    requests: int = 0
    failed: Counter[str] = field(default_factory=Counter)
    bad_starts: int = 0
    """Starts with a value that crashes or hangs."""
    allowed_bad_starts: int = 1
    seconds: float = 0
    wrong_outcomes: int = 0


async def _get(port: int) -> str | None:
    """Returns why the request failed."""
    try:
        async with asyncio.timeout(REQUEST_SECONDS):
            reader, writer = await asyncio.open_connection("127.0.0.1", port)
            with contextlib.closing(writer):
                writer.write(b"GET / HTTP/1.0\r\n\r\n")
                response = await reader.read()
    except OSError as error:
        return type(error).__name__
    return None if response.endswith(b"\r\n\r\nserved") else repr(response.partition(b"\r")[0])


async def _until(what: str, condition: Callable[[], object]) -> None:
    async def attempt() -> object:
        return condition() or None

    await eventually(what, attempt)


class Shop:
    def __init__(self, cluster: Cluster, programs: Path, limit: int | None) -> None:
        self._cluster, self._programs, self._limit, self._root = cluster, programs, limit, cluster.directory
        self._endpoints = "--endpoints=" + ",".join(f"http://127.0.0.1:{m.client.port}" for m in cluster.members)
        self._front = reserve_port(cluster.resources)
        self._ports = {f"web{number}": reserve_port(cluster.resources) for number in range(INSTANCES)}
        self._instances: dict[str, subprocess.Popen[bytes]] = {}
        self._restarts: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._release = 0
        self._step = Step()

    def _spawn(self, name: str, *command: str | Path) -> "subprocess.Popen[bytes]":
        with (self._root / f"{name}.log").open("ab") as log:
            process = spawn(["env", f"HOME={self._root}", *map(str, command)], log)

        def end() -> None:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait()

        self._cluster.resources.callback(end)
        return process

    def _start_instance(self, name: str) -> None:
        port = self._ports[name]
        rolling = ["--app=web", f"--max-unavailable={self._limit}", f"--ready=http://127.0.0.1:{port}/"]
        self._instances[name] = self._spawn(
            name, self._programs / "kvctl", self._endpoints, "run", "web/", f"--as={name}", "--min-uptime=1s",
            f"--put=/services/web/{name}=127.0.0.1:{port}", *(rolling if self._limit else ["--grace=5s"]),
            "--", "sh", "-c", START, "sh", self._root, str(port), sys.executable)

    def _starts(self, *values: str) -> int:
        return sum(value in values for value in (self._root / "starts").read_text().split())

    def _upstreams(self) -> list[str]:
        file = self._root / "nginx.conf"
        return [name for name, port in self._ports.items() if file.exists() and f":{port} " in file.read_text()]

    async def _put(self, value: str | None = None) -> None:
        self._release += value is None
        leader = await self._cluster.leader()
        await eventually("a change", lambda: leader.client.put("web/release", value or str(self._release)))

    async def _settle(self, exit_code: int = 0) -> None:
        """Waits for the outcome, and until all servers respond with the last good release."""
        if self._limit:
            status = "rollout status --app=web --wait --timeout=90s".split()
            wait = self._spawn("wait", self._programs / "kvctl", self._endpoints, *status)
            while wait.poll() is None:
                await asyncio.sleep(POLL_SECONDS)
            self._step.wrong_outcomes += wait.returncode != exit_code
        await _until("the release", lambda: self._starts(str(self._release)) >= len(self._instances))

        async def are_serving() -> bool | None:
            return not any(await asyncio.gather(*(_get(self._ports[name]) for name in self._instances))) or None

        await eventually("the servers", are_serving)
        if not self._limit:
            # Their minimum uptime, which the other variants wait for too.
            await asyncio.sleep(1)

    async def start(self, nginx: str) -> None:
        for name in ("site", "agent/templates"):
            (self._root / name).mkdir(parents=True)
        (self._root / "site/index.html").write_text("served")
        (self._root / "starts").touch()
        await self._put()
        for name in self._ports:
            self._start_instance(name)
        template = {
            "contents": NGINX.replace("PORT", str(self._front)), "destination": str(self._root / "nginx.conf"),
            "command": 'cd; [ ! -e nginx.pid ] || kill -HUP "$(cat nginx.pid)"'}
        (self._root / "agent/templates/web.json").write_text(json.dumps({"template": template}))
        self._spawn(
            "kvagent", self._programs / "kvagent", self._endpoints, "--node=proxy", "--address=127.0.0.1", "--dns=none",
            "--config", self._root / "agent", "--state", self._root / "state",
            f"--http=127.0.0.1:{reserve_port(self._cluster.resources)}")
        await _until("the upstream", lambda: len(self._upstreams()) == INSTANCES)
        self._spawn("nginx", nginx, "-p", self._root, "-c", "nginx.conf", "-e", "stderr")
        await _until("nginx", (self._root / "nginx.pid").exists)
        await self._settle()

    async def measure(self, action: Callable[[], Awaitable[None]]) -> Step:
        self._step = step = Step(bad_starts=-self._starts(*BAD_VALUES))
        requests: list[asyncio.Task[str | None]] = []
        start, work = time.monotonic(), asyncio.ensure_future(action())
        try:
            while not work.done():
                requests.append(asyncio.create_task(_get(self._front)))
                due = start + len(requests) / REQUESTS_PER_SECOND
                await asyncio.sleep(due - time.monotonic())
                # This process also relays the members' traffic, and times the requests.
                if time.monotonic() - due > MAX_LAG_SECONDS:
                    raise DrillError(f"the drill fell {MAX_LAG_SECONDS} s behind its load; run it on an idle machine")
        finally:
            work.cancel()
        work.result()
        step.seconds, step.requests = time.monotonic() - start, len(requests)
        step.failed = Counter(filter(None, await asyncio.gather(*requests)))
        step.bad_starts += self._starts(*BAD_VALUES)
        return step

    async def _turn(self) -> str:
        """Waits until an instance has left the upstream. Without turns, any instance will do."""
        if self._limit:
            await _until("a turn", lambda: len(self._upstreams()) < INSTANCES)
        return min(self._instances, key=self._upstreams().count)

    async def _change(self, value: str | None, kills_leader: bool) -> None:
        await self._cluster.heal()
        await self._cluster.serving(self._cluster.members)
        await _until("the upstream", lambda: len(self._upstreams()) == INSTANCES)
        before = self._starts(value or "")
        await self._put(value)
        if kills_leader:
            await self._turn()
            await self._cluster.stop(await self._cluster.leader(), signal.SIGKILL)
        if value:
            await _until("the bad value", lambda: self._starts(value) >= before + (1 if self._limit else INSTANCES))

    async def good(self, count: int = 1, kills_leader: bool = False) -> None:
        for _ in range(count):
            await self._change(None, kills_leader)
            await self._settle()

    async def crash(self, kills_leader: bool = False) -> None:
        await self._change("crash", kills_leader)
        if not self._limit:
            # An instance that crashes after its minimum uptime exits, and its supervisor restarts it.
            await asyncio.sleep(3)
            await self._put(str(self._release))
            for name, process in self._instances.items():
                if process.poll() is not None:
                    self._start_instance(name)
        await self._settle(exit_code=1)

    async def hang(self, kills_leader: bool = False) -> None:
        await self._change("hang", kills_leader)
        await self._put()
        await self._settle()

    async def _stop_instance(self, name: str) -> None:
        process = self._instances[name]
        process.terminate()
        await _until(f"{name} to exit", lambda: process.poll() is not None)

    async def _restart_instance(self, name: str) -> None:
        async with self._restarts[name]:
            await self._stop_instance(name)
            self._start_instance(name)

    async def _check_liveness(self, name: str) -> None:
        failures = 0
        while True:
            await asyncio.sleep(1)
            failures = failures + 1 if await _get(self._ports[name]) else 0
            if failures == LIVENESS_SECONDS:
                failures = 0
                await self._restart_instance(name)

    async def supervised(self, value: str | None) -> None:
        """A change under liveness checks, during which an instance is added, and a deploy replaces all others."""
        self._step.allowed_bad_starts = 2
        deployed = list(self._instances)
        await self._change(value, False)
        self._ports["added"] = reserve_port(self._cluster.resources)
        self._start_instance("added")
        checks = [asyncio.create_task(self._check_liveness(name)) for name in self._instances]
        try:
            for name in deployed:
                await self._restart_instance(name)
                await self._in_upstream(name)
            await self._settle(exit_code=1 if value else 0)
        finally:
            for check in checks:
                check.cancel()
        await self._stop_instance("added")
        del self._instances["added"], self._ports["added"]

    async def _in_upstream(self, name: str) -> None:
        await _until(f"{name} to serve", lambda: name in self._upstreams())

    async def kill_instance(self) -> None:
        await self._change(None, False)
        name = await self._turn()
        if self._limit:
            # Half of the drain time, in which nginx reloads. Killing a server in service fails requests.
            await asyncio.sleep(1)
        self._instances.pop(name).kill()
        await self._settle()
        await _until("its lease to expire", lambda: name not in self._upstreams())


async def _variant(cluster: Cluster, programs: Path, nginx: str, limit: int | None, changes: int) -> dict[str, Step]:
    async with cluster.running():
        shop = Shop(cluster, programs, limit)
        await shop.start(nginx)
        actions: dict[str, Callable[[], Awaitable[None]]] = {
            f"{changes} good changes": lambda: shop.good(changes), "crash": shop.crash, "hang, fix": shop.hang,
            "good, leader killed": lambda: shop.good(1, True), "crash, leader killed": lambda: shop.crash(True),
            "hang, fix, leader killed": lambda: shop.hang(True),
        }
        if limit:
            actions |= {
                "good, supervised": lambda: shop.supervised(None),
                "crash, supervised": lambda: shop.supervised("crash"),
                "hang, supervised": lambda: shop.supervised("stall")}
        actions["instance killed"] = shop.kill_instance
        return {name: await shop.measure(action) for name, action in actions.items()}


async def run(server: Server, directory: Path, changes: int) -> bool:
    """Returns whether rolling changes failed no request, and kept each bad value from spreading."""
    nginx = shutil.which("nginx", path=f"{os.environ['PATH']}:/usr/sbin:.build/test-nginx/usr/sbin")
    if not nginx:
        raise DrillError("nginx is missing; install it, or run Scripts/test-tools.sh install nginx")
    if not (server.program.parent / "kvagent").exists():
        raise DrillError("kvagent is missing; build it, or omit --bin")
    rows = [["variant", "step", "failed requests", "bad starts", "seconds", "verdict"]]
    results: dict[str, dict[str, Step]] = {}
    for name, limit in {"max-unavailable-1": 1, "max-unavailable-2": 2, "all-at-once": None}.items():
        print(f"[{len(results) + 1}/3] {name}", flush=True)
        cluster = Cluster(server, directory / name, [Placement("a")] * 3)
        try:
            async with asyncio.timeout(changes * SECONDS_PER_CHANGE + OTHER_STEPS_SECONDS):
                results[name] = await _variant(cluster, server.program.parent, nginx, limit, changes)
        except TimeoutError as error:
            raise DrillError(f"{name} did not end in time; run it on an idle machine") from error
        (directory / "results.json").write_text(json.dumps(results, default=vars, indent=2) + "\n")
        for title, step in results[name].items():
            has_spread = step.bad_starts > step.allowed_bad_starts
            verdict = "BROKEN" if step.failed or has_spread or step.wrong_outcomes else "ok"
            rows.append([
                name, title, f"{step.failed.total()} of {step.requests}", str(step.bad_starts), f"{step.seconds:.0f}",
                verdict if limit else "-"])
    print(f"\n{report.table(rows)}\n")
    return all(row[-1] != "BROKEN" for row in rows)
