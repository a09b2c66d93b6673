"""Connections that never become useful, and certificates that must not be accepted.

Usage: connection_safety.py SCENARIO PROGRAMS
"""

import concurrent.futures
import contextlib
import http.server
import os
import resource
import socket
import ssl
import subprocess
import threading
import time
from collections.abc import Iterator
from pathlib import Path

from harness import HANG_SECONDS
from harness.martlet import Martlet, run_scenario
from harness.pki import Certificate, bundle, ca, leaf
from harness.ports import HOST, free_ports
from harness.processes import wait_for

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
SETTINGS = b"\0\0\0\4\0\0\0\0\0"
PING, PONG = (b"\0\0\x08\6" + flags + b"\0\0\0\0alive!!!" for flags in (b"\0", b"\1"))
HEADERS = b"GET /health HTTP/1.1\r\nx-slow: "


def connect(port: int, tls: Certificate | None = None, uses_tls: bool = False) -> socket.socket:
    link = socket.create_connection((HOST, port), HANG_SECONDS)
    if not tls and not uses_tls:
        return link
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if tls:
        context.load_cert_chain(tls.path, tls.key)
    return context.wrap_socket(link)


def gets_closed(link: socket.socket, start: bytes, trickle: bytes) -> bool:
    """Sends `start`, and then `trickle` every second."""
    deadline = time.monotonic() + HANG_SECONDS
    with link:
        link.settimeout(1)
        link.sendall(start)
        while time.monotonic() < deadline:
            try:
                with contextlib.suppress(TimeoutError):
                    while link.recv(4096):
                        pass
                    return True
                link.sendall(trickle)
            except OSError:
                return True
    return False


def receives(link: socket.socket, wanted: bytes) -> bool:
    received = b""
    while wanted not in received and (piece := link.recv(4096)):
        received += piece
    return wanted in received


def deadlines(martlet: Martlet) -> None:
    own = leaf(None)
    secure, gateway, metrics, dns = free_ports(4)
    martlet.start_store(
        "--cert-file", own.path, "--key-file", own.key, "--peer-auto-tls",
        "--listen-client-urls", f"{martlet.endpoint},https://{HOST}:{secure}",
        "--listen-client-http-urls", f"http://{HOST}:{gateway}", "--listen-metrics-urls", f"http://{HOST}:{metrics}")
    agent = martlet.start_agent("a", dns=dns).port
    client, peer = martlet.members["store"].port, martlet.members["store"].peer_port

    # Connections that are in order stay, however little they do. They are the oldest, so no idle timeout can be what
    # closes the others.
    idle = [connect(client), connect(secure, uses_tls=True)]
    for link in idle:
        link.sendall(PREFACE + SETTINGS)
    used = [connect(port) for port in (client, gateway, metrics, agent)]
    for link in used:
        link.sendall(HEADERS + b"no\r\n\r\n")
        assert receives(link, b"}\n")

    ports = {"client": client, "https": secure, "gateway": gateway, "metrics": metrics, "peer": peer}
    cases = {f"{name}: silence": (connect(port), b"", b"") for name, port in ports.items()}
    for name, port in ports.items():
        cases[f"{name}: one byte of TLS"] = connect(port), b"\x16", b""
        cases[f"{name}: slow handshake"] = connect(port), b"\x16\3\1\2\0\1", b"\0"
        cases[f"{name}: silence after the handshake"] = connect(port, uses_tls=True), b"", b""
    for name in "client", "gateway", "metrics":
        for uses_tls in False, True:
            for stage, start, trickle in [
                ("half a preface", PREFACE[:9], b""), ("no SETTINGS", PREFACE, b""), ("slow headers", HEADERS, b"x"),
            ]:
                cases[f"{name}, TLS {uses_tls}: {stage}"] = connect(ports[name], uses_tls=uses_tls), start, trickle
    cases["metrics: HTTP/2 without a request"] = connect(metrics, uses_tls=True), PREFACE + SETTINGS, PING
    cases["peer: slow hello"] = connect(peer), b"\xff\0\0\0", b"x"
    cases["agent: silence"] = connect(agent), b"", b""
    cases["agent: slow headers"] = connect(agent), HEADERS, b"x"
    cases["DNS: silence"] = connect(dns), b"", b""
    cases["DNS: one byte"] = connect(dns), b"\1", b""
    cases["DNS: slow query"] = connect(dns), b"\1\0", b"x"
    with concurrent.futures.ThreadPoolExecutor(len(cases)) as pool:
        results = {name: pool.submit(gets_closed, *case) for name, case in cases.items()}
    assert not (still_open := [name for name, closed in results.items() if not closed.result()]), still_open

    for link in idle:
        link.sendall(PING)
        assert receives(link, PONG)
    for link in used:
        link.sendall(HEADERS + b"no\r\n\r\n")
        assert receives(link, b"200 OK")


def descriptors(martlet: Martlet) -> None:
    """The agent accepts connections again after it has run out of file descriptors."""
    martlet.start_store()
    [dns] = free_ports(1)
    api = martlet.start_agent("a", dns=dns)
    pid = martlet.processes["a"].pid
    limit = len(os.listdir(f"/proc/{pid}/fd")) + 20
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (limit, limit))
    with contextlib.ExitStack() as stack:
        for port in [api.port, dns] * 30:
            stack.enter_context(connect(port))
        assert wait_for(lambda: len(os.listdir(f"/proc/{pid}/fd")) >= limit)
    assert wait_for(lambda: api.get("/health").status == 200)
    with connect(dns) as link:
        query = b"id\1\0\0\1\0\0\0\0\0\0\6consul\0\0\6\0\1"
        link.sendall(len(query).to_bytes(2, "big") + query)
        assert receives(link, b"\6consul")


def common_names(martlet: Martlet) -> None:
    root = ca()
    own, [port] = leaf(root), free_ports(1)
    Path("config").write_text(f"""
        data-dir: data
        listen-client-urls: {martlet.endpoint},https://{HOST}:{port}
        listen-peer-urls: {martlet.members["store"].peer_url}
        client-transport-security:
          cert-file: {own.path}
          key-file: {own.key}
          trusted-ca-file: {root.path}
          allowed-cn: [billing, "Acme,Inc"]
    """)
    martlet.start_store("--config-file", "config")
    for name, names, wanted in [
        ("billing", None, True), ("Acme,Inc", None, True), ("reports", "DNS:billing", False), ("Acme", None, False),
    ]:
        client = leaf(root, names, name=name)
        flags = ["--endpoints", f"https://{HOST}:{port}", "--cacert", root.path, "--cert", client.path]
        result = subprocess.run([martlet.programs / "kvctl", *flags, "--key", client.key, "put", "a", "1"], check=False)
        assert (result.returncode == 0) == wanted, name


class Healthy(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()


@contextlib.contextmanager
def https_service(certificate: Certificate) -> Iterator[int]:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate.path, certificate.key)
    with http.server.ThreadingHTTPServer((HOST, 0), Healthy) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        yield server.server_address[1]
        server.shutdown()


def pinned(martlet: Martlet) -> None:
    """A pinned leaf authenticates only itself, to a member's peer port and to the agent's checks."""
    own, root = leaf(None), ca()
    minted = leaf(own)
    martlet.start_store("--peer-cert-file", own.path, "--peer-key-file", own.key, "--peer-trusted-ca-file", own.path)
    with contextlib.suppress(OSError), connect(martlet.members["store"].peer_port, minted) as link:
        link.recv(1)
    assert wait_for(lambda: "is not a CA" in martlet.log("store"))

    os.environ["SSL_CERT_FILE"] = bundle("system.crt", [own, root])
    api = martlet.start_agent("a", "--consul-api")
    named = leaf(root, "DNS:web.test")
    for name, certificate, options, output in [
        ("pinned", own, {}, "200 OK"), ("minted", minted, {}, "is not a CA"),
        ("unverified", minted, {"TLSSkipVerify": True}, "200 OK"),
        ("named", named, {"TLSServerName": "web.test"}, "200 OK"), ("misnamed", named, {}, "not for 127.0.0.1"),
    ]:
        with https_service(certificate) as port:
            api.register(Name=name, Check={"HTTP": f"https://{HOST}:{port}/", "Interval": "1h", **options})
            found = wait_for(lambda name=name: api.get("agent/checks").json[f"service:{name}"]["Output"])
            assert output in found, (name, found)


if __name__ == "__main__":
    run_scenario(deadlines, descriptors, common_names, pinned, starts_store=False)
