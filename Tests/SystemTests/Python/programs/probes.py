"""What kvctl run does for a program in a container.

Usage: probes.py SCENARIO PROGRAMS
"""

import http.server
import os
import signal
import socket
import ssl
import sys
import threading
from pathlib import Path

from harness import HANG_SECONDS, pki
from harness.api import Api
from harness.martlet import KVCTL_TIMEOUTS, Martlet, run_scenario
from harness.ports import HOST, free_ports
from harness.processes import wait_for

SERVER = """
import http.server, os, pathlib, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if os.path.exists("silent") and self.path != "/live" or os.environ["V"] == "hang":
            return
        is_dead = os.path.exists("dead") or os.environ["V"] == "dead"
        self.send_response(500 if (is_dead if self.path == "/live" else os.path.exists("outage")) else 200)
        self.end_headers()
server = http.server.HTTPServer((sys.argv[1], int(sys.argv[2])), Handler)
pathlib.Path("pid").write_text(str(os.getpid()))
print(os.environ["V"], file=open("starts", "a"), flush=True)
server.serve_forever()
"""


def start(martlet: Martlet, *arguments: str, name: str = "pod", prefix: str = "app/") -> None:
    kvctl = [martlet.programs / "kvctl", "--endpoints", martlet.endpoint, *KVCTL_TIMEOUTS]
    martlet.start(name, [*kvctl, "run", prefix, "--app=shop", "--min-uptime=0", *arguments])


def start_pod(martlet: Martlet, drain: str, has_live: bool = False) -> Api:
    port, probes = free_ports(2)
    martlet.kvctl("put", "app/v", "1")
    live = [f"--live=http://{HOST}:{port}/live"] if has_live else []
    start(martlet, f"--ready=http://{HOST}:{port}/", f"--probes={HOST}:{probes}", f"--drain={drain}", *live,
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


def declared_liveness(martlet: Martlet) -> None:
    api = start_pod(martlet, "0", has_live=True)
    martlet.kvctl("put", "app/v", "hang")
    assert wait_for(lambda: starts() == ["1", "hang"])
    assert codes(api) == (503, 200)
    martlet.kvctl("put", "app/v", "2")
    martlet.kvctl(*"rollout status --app shop --wait".split())
    for fault, ready, live in ("silent", 503, 200), ("dead", 200, 503):
        Path(fault).touch()
        expect(api, ready, live)
        Path(fault).unlink()
        expect(api, 200, 200)
    assert martlet.log("pod").count("the liveness check fails") == 1
    result = martlet.kvctl("put", "app/v", "dead", "--wait", check=False)
    assert result.returncode == 1 and "liveness check: /live returns status 500" in result.stdout, result
    assert wait_for(lambda: starts()[-2:] == ["dead", "2"])
    for flags, advice in (
            ("--ready tcp://localhost:1 --live tcp://localhost:1", "--probes"),
            ("--ready tcp://localhost:1 --host-header shop", "HTTP URL"),
            ("--ready http://localhost:1/ --host-header http://shop", "host name"),
            ("--ready http://localhost:1/ --header Host:shop", "--host-header"),
            ("--ready http://localhost:1/ --header https", "name:value"),
            ("--ready http://:1/", "--ready")):
        result = martlet.kvctl(*f"run app/ --app shop {flags} -- true".split(), check=False)
        assert result.returncode != 0 and advice in result.stderr, result


class Site(http.server.BaseHTTPRequestHandler):
    """/to/LOCATION redirects, /hops/N does so N times, and /host needs the name shop.example. All need a header."""

    def do_GET(self) -> None:
        _, kind, rest = f"{self.path}/".split("/", 2)
        rest = rest[:-1]
        location = rest if kind == "to" else f"/hops/{int(rest) - 1}" if kind == "hops" and rest != "0" else None
        fails = kind == "fail" or kind == "host" and self.headers["Host"] != "shop.example"
        fails |= self.headers["X-Forwarded-Proto"] != "https"
        self.send_response(301 if location else 500 if fails else 200)
        if location:
            self.send_header("Location", location)
        if kind == "cut":
            self.send_header("Content-Length", "100000")
        self.end_headers()
        self.wfile.write(b"x" * (int(rest) if kind == "cut" else 2))

    def log_message(self, *_: object) -> None:
        pass


def verdicts(martlet: Martlet) -> None:
    """The expected results are those of the kubelet's prober and of Go's HTTP client, except for another host."""
    servers = [martlet.enter_context(http.server.ThreadingHTTPServer((HOST, 0), Site)) for _ in range(2)]
    certificate = pki.leaf(None, names="DNS:another.example")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate.path, certificate.key)
    servers[1].socket = context.wrap_socket(servers[1].socket, server_side=True)
    for server in servers:
        threading.Thread(target=server.serve_forever, daemon=True).start()
    port, secure_port = (server.server_port for server in servers)
    plain, secure = f"http://{HOST}:{port}", f"https://{HOST}:{secure_port}"
    passing = [f"{secure}/", f"{plain}/hops/9", f"{plain}/to//host", f"{plain}/cut/20000"]
    failing = [
        f"{plain}/to//fail", f"{plain}/hops/10", f"{plain}/to/{plain}/host", f"{plain}/cut/5",
        f"{plain}/to/{secure}/fail", f"{plain}/to/http://localhost:{port}/"]
    martlet.kvctl("put", "app/v", "1")
    ports = dict(zip(passing + failing, free_ports(len(passing + failing)), strict=True))
    # A pass shows in /readyz, and a failure in /livez. Neither code is the initial one.
    for url, probes in ports.items():
        ready = url if url in passing else f"tcp://{HOST}:{port}"
        start(martlet, f"--ready={ready}", f"--live={url}", f"--probes={HOST}:{probes}", "--host-header=shop.example",
              "--header=X-Forwarded-Proto: https", "--", "sleep", "1200", name=f"pod{probes}")
    for url, probes in ports.items():
        expected = 200, 200 if url in passing else 503
        assert wait_for(lambda p=probes, e=expected: codes(Api(p)) == e), (url, martlet.log(f"pod{probes}"))
    assert wait_for(lambda: f"redirects to http://localhost:{port}/," in martlet.log(f"pod{ports[failing[-1]]}"))


def slow_reloads(martlet: Martlet) -> None:
    """A reload that fails three checks leaves the balancer, and fails only at its timeout."""
    def begin(timeout: str) -> Api:
        api = Api(*free_ports(1))
        start(martlet, "--dir=live", "--signal=none", f"--probes={HOST}:{api.port}", "--drain=0",
              f"--ready-timeout={timeout}", "--ready-command=test -e $(cat live/v).loaded || exit 9", "--",
              "sh", "-c", "echo up >>starts; exec sleep 1200")
        expect(api, 200, 200)
        assert wait_for(lambda: instance_count(martlet) == 1)
        martlet.kvctl(*"rollout status --app shop --wait".split())
        return api

    martlet.kvctl("put", "app/v", "1")
    Path("1.loaded").touch()
    api = begin("1h")
    martlet.kvctl("put", "app/v", "2")
    expect(api, 503, 200)
    Path("2.loaded").touch()
    martlet.kvctl(*"rollout status --app shop --wait".split())
    assert starts() == ["up"]
    martlet.processes["pod"].terminate()
    martlet.processes["pod"].wait(HANG_SECONDS)

    begin("1s")
    result = martlet.kvctl("put", "app/v", "3", "--wait", check=False)
    assert result.returncode == 1 and "--ready-timeout: --ready-command exits with 9" in result.stdout, result


def instance_count(martlet: Martlet) -> int:
    return int(martlet.kvctl(*"get martlet/apps/shop/instances/ --prefix --count-only".split()).stdout)


def alone(martlet: Martlet) -> None:
    start_pod(martlet, "1h")
    martlet.kvctl("put", "app/v", "2")
    assert wait_for(lambda: starts() == ["1", "2"])
    martlet.kill("pod")


def stop_signals(martlet: Martlet) -> None:
    """The program outlives its stop signal, as a worker with a long job does."""
    martlet.kvctl("put", "app/v", "1")
    for name, drain in ("WINCH", "1h"), ("USR1", "1h"), ("QUIT", "0"):
        api = Api(*free_ports(1))
        script = f"trap 'touch stopping' {name}; touch up; while [ -e up ]; do sleep 0.05; done"
        start(martlet, f"--stop-signal={name}", f"--probes={HOST}:{api.port}", f"--drain={drain}", "--ttl=1h",
              "--ready-command=test -e up", "--", "sh", "-c", script)
        expect(api, 200, 200)
        assert wait_for(lambda: instance_count(martlet) == 1)
        pod = martlet.processes["pod"]
        pod.send_signal(signal.Signals[f"SIG{name}"])
        expect(api, 503, 200)
        if drain != "0":
            assert instance_count(martlet) == 1 and not Path("stopping").exists()
            pod.terminate()
        assert wait_for(lambda: Path("stopping").exists() and instance_count(martlet) == 0)
        assert pod.poll() is None
        Path("stopping").unlink()
        Path("up").unlink()
        assert pod.wait(HANG_SECONDS) == 0


def drains(martlet: Martlet) -> None:
    martlet.kvctl("put", "other/v", "1")
    start(martlet, "--", "sleep", "1200", name="peer", prefix="other/")
    assert wait_for(lambda: instance_count(martlet) == 1)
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
    assert b" 200 " in send(b"GET http://pod/readyz HTTP/1.1\r\nHost: pod\r\n\r\n").recv(100)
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
    start(martlet, *"--dir live --signal none -- sh -c".split(), "echo up >>starts; exec sleep 1200")
    assert wait_for(lambda: martlet.kvctl(*"rollout status --app shop".split(), check=False).returncode == 0)
    martlet.kvctl("put", "app/v", "2")
    martlet.kvctl(*"rollout status --app shop --wait".split())
    assert Path("live/v").read_text() == "2"
    assert wait_for(starts) == ["up"]
    for flags, advice in ("", "--dir"), ("--dir other --check true", "{{.src}}"):
        assert advice in martlet.kvctl(*f"run app/ --signal none {flags} -- true".split(), check=False).stderr


if __name__ == "__main__":
    run_scenario(health, declared_liveness, verdicts, drains, alone, stop_signals, requests, watched_files,
                 slow_reloads)
