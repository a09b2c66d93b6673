"""Runs the guide's pydantic-settings recipe as three instances under load, and the example that starts a store.

`real_programs` runs the guide's other recipes.
Arguments: PROGRAMS [pydantic|store]... PATH needs uvicorn, and a python3 with pydantic-settings and FastAPI.
"""

import contextlib
import json
import os
import re
import subprocess
import sys
import threading
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import HANG_SECONDS
from harness.manual import block
from harness.martlet import Martlet
from harness.ports import HOST, free_ports
from harness.processes import wait_for

PROGRAMS = Path(sys.argv[1]).resolve()
GUIDE = "languages.md"
BAD_FILES = 'greeting = "Bad"\nlimit = 0\n', 'greeting = "Bad"\nlimit = "many"\n', 'greeting = "Bad\n'


def shell(script: str) -> None:
    subprocess.run(["sh", "-ec", script], check=True, capture_output=True, timeout=HANG_SECONDS)


def greeting(port: int) -> str:
    with urllib.request.urlopen(f"http://{HOST}:{port}/", timeout=HANG_SECONDS) as response:
        return response.read().decode().strip('"')


@contextlib.contextmanager
def load(ports: list[int]) -> Iterator[list[str]]:
    """Yields the responses so far. A failed request fails the block."""
    responses = []
    done = threading.Event()

    def request(port: int) -> None:
        while not done.wait(0.01):
            responses.append(greeting(port))

    with ThreadPoolExecutor(2 * len(ports)) as pool:
        clients = [pool.submit(request, port) for port in 2 * ports]
        try:
            yield responses
        finally:
            done.set()
        for client in clients:
            client.result()


def start(martlet: Martlet, port: int) -> None:
    def localized(name: str) -> str:
        return block(GUIDE, name).replace("8000", str(port))

    home = Path(f"instance-{port}").resolve()
    home.mkdir()
    (home / "shop.py").write_text(localized("shop.py"))
    martlet.start(home.name, ["env", "-C", home, f"HOME={home}", "sh", "-c", "exec " + localized("pydantic")])


def check_pydantic(martlet: Martlet) -> None:
    def status() -> dict:
        return json.loads(martlet.kvctl(*"rollout status --app shop -w json".split(), check=False).stdout or "{}")

    def logs() -> list[str]:
        return [martlet.log(f"instance-{port}") for port in ports]

    martlet.start_store()
    os.environ["MARTLET_ENDPOINTS"] = martlet.endpoint
    shell(block(GUIDE, "file"))
    ports = free_ports(3)
    for port in ports:
        start(martlet, port)
    assert wait_for(lambda: [each["state"] for each in status().get("instances", [])] == 3 * ["ready"]), logs()
    with load(ports) as responses:
        shell(block(GUIDE, "change"))
        assert wait_for(lambda: all(greeting(port) == "Welcome" for port in ports))
        martlet.kvctl("put", "/shop/config.toml", 'greeting = "Welcome"\nlimit = 20\nnew_key = 1\n', "--wait")
        for count, text in enumerate(BAD_FILES, 1):
            result = martlet.kvctl("put", "/shop/config.toml", text, "--wait", check=False)
            assert result.returncode == 1 and "--check" in result.stdout, result
            assert wait_for(lambda: {each["state"] for each in status()["instances"]} == {"stopped"})
            assert sum(log.count("keeps its previous values") for log in logs()) == count, logs()
    assert set(responses) == {"Hello", "Welcome"} and not any("restarting" in log for log in logs()), logs()
    print(f"ok: pydantic, {len(responses)} requests", flush=True)


def check_store(martlet: Martlet) -> None:
    for name in "first", "second":
        command = "exec " + block("etcd-clients.md", "store")
        martlet.start(name, ["env", f"TMPDIR={martlet.directory}", "sh", "-c", command])
    for name in "first", "second":
        url = wait_for(lambda name=name: re.search(r"serving.* clients=(\S+)", martlet.log(name)))[1]
        shell(f"kvctl --endpoints {url} put name {name}")
    print("ok: store", flush=True)


os.environ["PATH"] = f"{PROGRAMS}:{os.environ['PATH']}"
CHECKS = {"pydantic": check_pydantic, "store": check_store}
for name in sys.argv[2:] or CHECKS:
    with Martlet(PROGRAMS) as cluster:
        CHECKS[name](cluster)
