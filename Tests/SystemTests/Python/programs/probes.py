"""What kvctl run does for a program in a container.

Usage: probes.py SCENARIO PROGRAMS
"""

import os
import signal
import socket
import sys
from pathlib import Path

from harness import HANG_SECONDS
from harness.api import Api
from harness.martlet import KVCTL_TIMEOUTS, Martlet, run_scenario
from harness.ports import HOST, free_ports
from harness.processes import wait_for

SERVER = """
import http.server, os, pathlib, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if os.path.exists("silent") or os.environ["V"] == "hang":
            return
        self.send_response(500 if os.path.exists("outage") else 200)
        self.end_headers()
server = http.server.HTTPServer((sys.argv[1], int(sys.argv[2])), Handler)
pathlib.Path("pid").write_text(str(os.getpid()))
print(os.environ["V"], file=open("starts", "a"), flush=True)
server.serve_forever()
"""


def start(martlet: Martlet, *arguments: str) -> None:
    kvctl = [martlet.programs / "kvctl", "--endpoints", martlet.endpoint, *KVCTL_TIMEOUTS]
    martlet.start("pod", [*kvctl, "run", "app/", "--app=shop", "--min-uptime=0", *arguments])


def start_pod(martlet: Martlet, drain: str) -> Api:
    port, probes = free_ports(2)
    martlet.kvctl("put", "app/v", "1")
    start(martlet, f"--ready=http://{HOST}:{port}/", f"--probes={HOST}:{probes}", f"--drain={drain}",
          "--", sys.executable, "-c", SERVER, HOST, str(port))
    api = Api(probes)
    expect(api, 200, 200)
    return api


def codes(api: Api) -> tuple[int, int]:
    return api.get("/readyz").status, api.get("/livez").status


def expect(api: Api, ready: int, live: int) -> None:
    assert wait_for(lambda: codes(api) == (ready, live)), codes(api)


def starts() -> list[str]:
    return Path("starts").read_text().split()


def health(martlet: Martlet) -> None:
    api = start_pod(martlet, "0")
    martlet.kvctl("put", "app/v", "hang")
    assert wait_for(lambda: starts() == ["1", "hang"])
    assert codes(api) == (503, 200)
    martlet.kvctl("put", "app/v", "2")
    martlet.kvctl(*"rollout status --app shop --wait".split())

    martlet.kill("store")
    assert wait_for(lambda: "keeps its values" in martlet.log("pod"))
    assert codes(api) == (200, 200)
    for fault, live in ("outage", 200), ("silent", 503):
        Path(fault).touch()
        expect(api, 503, live)
        Path(fault).unlink()
        expect(api, 200, 200)
    assert starts() == ["1", "hang", "2"]


def drains(martlet: Martlet) -> None:
    for event in lambda: martlet.kvctl("put", "app/v", "2"), lambda: martlet.processes["pod"].terminate():
        api = start_pod(martlet, "1h")
        event()
        expect(api, 503, 200)
        assert "restarting" not in martlet.log("pod")
        os.kill(int(Path("pid").read_text()), signal.SIGKILL)
        assert martlet.processes["pod"].wait(HANG_SECONDS) == 128 + signal.SIGKILL


def requests(martlet: Martlet) -> None:
    api = start_pod(martlet, "0")

    def send(data: bytes) -> socket.socket:
        connection = martlet.enter_context(socket.create_connection((HOST, api.port), HANG_SECONDS))
        connection.sendall(data)
        return connection

    slow = [send(b"GET /rea") for _ in range(200)]
    assert send(b"\x16\x03\x01\r\n\r\n").recv(1) == b""
    assert b" 200 " in send(b"OPTIONS /readyz?verbose HTTP/1.0\r\n\r\n").recv(100)
    assert api.get("/").status == 404
    assert codes(api) == (200, 200)
    slow[-1].sendall(b"dyz HTTP/1.0\r\n\r\n")
    assert b" 200 " in slow[-1].recv(100)
    taken = martlet.kvctl(*f"run app/ --app shop --probes {HOST}:{api.port} -- echo started".split(), check=False)
    assert (taken.returncode, taken.stdout) == (1, "") and "free port" in taken.stderr, taken
    listing = f"run app/ --app other --probes {HOST}:{free_ports(1)[0]} -- ls -l /proc/self/fd/"
    assert martlet.kvctl(*listing.split()).stdout.count("socket:") == ("socket:" in os.readlink("/proc/self/fd/0"))


def watched_files(martlet: Martlet) -> None:
    martlet.kvctl("put", "app/v", "1")
    start(martlet, *"--dir live --no-variables --signal none -- sh -c".split(), "echo up >>starts; exec sleep 1200")
    assert wait_for(lambda: martlet.kvctl(*"rollout status --app shop".split(), check=False).returncode == 0)
    martlet.kvctl("put", "app/v", "2")
    martlet.kvctl(*"rollout status --app shop --wait".split())
    assert Path("live/v").read_text() == "2"
    assert wait_for(starts) == ["up"]
    for flags, advice in ("", "--dir"), ("--dir other --check true", "{{.src}}"):
        assert advice in martlet.kvctl(*f"run app/ --signal none {flags} -- true".split(), check=False).stderr


if __name__ == "__main__":
    run_scenario(health, drains, requests, watched_files)
