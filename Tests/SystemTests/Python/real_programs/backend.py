"""The server behind the proxies, which also has the gates at which a scenario holds a check or a reload command."""

import contextlib
import http.server
import threading
from collections.abc import Iterator

from harness import HANG_SECONDS
from harness.ports import HOST, free_ports
from real_programs import require

# With this value, a program accepts requests and never responds.
HANG = "Hang"


class Gate:
    """A shell command that succeeds at once, unless a scenario holds it."""

    def __init__(self, url: str) -> None:
        self.command = f"curl -qsf --noproxy '*' {url}"
        self._open = threading.Event()
        self._open.set()
        self._reached = threading.Event()
        self._abandoned = threading.Event()

    @contextlib.contextmanager
    def held(self) -> Iterator[None]:
        self._reached.clear()
        self._open.clear()
        try:
            yield
        finally:
            self._open.set()

    def await_arrival(self) -> None:
        require(self._reached.wait(HANG_SECONDS), "stuck", "the deliverer does not run the command")

    def abandon(self) -> None:
        """Makes the held command fail, so that the orphan of a killed deliverer cannot finish its work."""
        self._abandoned.set()

    def enter(self) -> bool:
        abandoned = self._abandoned = threading.Event()
        if not self._open.is_set():
            self._reached.set()
            self._open.wait()
        return not abandoned.is_set()


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        word = self.path[1:]
        if word == HANG:
            # Returns when the proxy closes the connection.
            with contextlib.suppress(OSError):
                self.rfile.read()
            return
        gate = self.server.gates.get(word)
        status, body = (200 if gate.enter() else 500, b"") if gate else (200, word.encode())
        with contextlib.suppress(OSError):
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


class Backend(http.server.ThreadingHTTPServer):
    """Responds to `/WORD` with WORD, so a proxy's response shows which path its configuration has."""

    request_queue_size = 128

    def __init__(self) -> None:
        [port] = free_ports(1)
        super().__init__((HOST, port), Handler)
        self.address = f"{HOST}:{port}"
        self.gates = {name: Gate(f"http://{self.address}/{name}") for name in ("check", "reload")}
        threading.Thread(target=self.serve_forever, daemon=True).start()
