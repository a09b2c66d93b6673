"""An HTTP service that takes its settings from Martlet, registers, and lists its peers.

See docs/guides/etcd-clients.md.
"""

import argparse
import base64
import contextlib
import dataclasses
import ipaddress
import itertools
import json
import logging
import os
import random
import re
import signal
import threading
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import urlsplit

from etcd3gw.client import Etcd3Client
from etcd3gw.exceptions import Etcd3Exception

SETTINGS_PREFIX = b"/hello/"
SERVICE_PREFIX = b"/services/hello/"
TIMEOUT_SECONDS = 5
MIN_BACKOFF_SECONDS = 0.25
MAX_BACKOFF_SECONDS = 4
# Lets callers notice the deregistration before the listener closes.
DRAIN_SECONDS = 2


@dataclasses.dataclass(frozen=True)
class Settings:
    greeting: str
    limit: int


def parse_settings(values: dict[bytes, bytes]) -> Settings:
    """Accepts all values or none. The errors omit the values, which may be secrets."""
    greeting = values.get(b"greeting", b"").decode().strip()
    if not greeting:
        raise ValueError("greeting must be non-empty text")
    limit = values.get(b"limit", b"").strip()
    if not limit.isdigit() or int(limit) < 1:
        raise ValueError("limit must be a positive integer")
    return Settings(greeting, int(limit))


def parse_address(value: bytes) -> str:
    """Accepts {"Addr": "HOST:PORT"} and HOST:PORT, and returns "" for other values."""
    try:
        address = str(json.loads(value)["Addr"])
    except (ValueError, KeyError, TypeError, RecursionError):
        address = value.decode(errors="replace")
    return address if re.fullmatch(r"\S+:\d+", address) else ""


@contextlib.contextmanager
def connect(endpoint: str) -> Iterator[Etcd3Client]:
    """Reads the password and the certificates each time, so a rotation needs no restart."""
    # As in kvctl, an endpoint without a scheme uses TLS if a certificate is set.
    scheme = "https" if os.getenv("MARTLET_CACERT") or os.getenv("MARTLET_CERT") else "http"
    url = urlsplit(endpoint if "://" in endpoint else f"{scheme}://{endpoint}")
    if not url.hostname:
        raise ValueError("the endpoint has no host")
    client = Etcd3Client(
        host=url.hostname,
        port=url.port or 2379,
        protocol=url.scheme,
        ca_cert=os.getenv("MARTLET_CACERT") or None,  # An empty string would disable verification.
        cert_cert=os.getenv("MARTLET_CERT"),
        cert_key=os.getenv("MARTLET_KEY"),
        timeout=TIMEOUT_SECONDS,
        api_path="/v3/",
    )
    with client.session as session:
        # Otherwise REQUESTS_CA_BUNDLE overrides ca_cert, and ~/.netrc the token.
        session.trust_env = False
        # Otherwise a watch stays silent on a member that is cut off from the others.
        session.headers["Grpc-Metadata-hasleader"] = "true"
        if user := os.getenv("MARTLET_USER"):
            log_in(client, user)
        yield client


def log_in(client: Etcd3Client, user: str) -> None:
    """etcd3gw has no login. When the token expires, a request fails and the service reconnects."""
    password = Path(os.environ["MARTLET_PASSWORD_FILE"]).read_text().rstrip("\r\n")
    url = client.get_url("/auth/authenticate")
    try:
        response = client.post(url, json={"name": user, "password": password})
        client.session.headers["Authorization"] = response["token"]
    except Etcd3Exception as error:
        if "authentication is not enabled" not in str(error.detail_text):
            raise


def read(client: Etcd3Client, prefix: bytes) -> dict[bytes, bytes]:
    """Returns the values of one revision, by their keys without the prefix."""
    return {pair["key"].removeprefix(prefix): value for value, pair in client.get_prefix(prefix)}


@contextlib.contextmanager
def watch(client: Etcd3Client, prefix: bytes, wake: threading.Event) -> Iterator[Future[None]]:
    """Sets `wake` when the watch starts, sees a change, or ends. The future says why it ended.

    etcd3gw's own watch_prefix reports neither a lost connection nor a cancelled watch.
    """
    end = prefix[:-1] + bytes([prefix[-1] + 1])
    keys = {"key": base64.b64encode(prefix).decode(), "range_end": base64.b64encode(end).decode()}
    response = client.session.post(
        client.get_url("/watch"), json={"create_request": keys}, stream=True, timeout=TIMEOUT_SECONDS
    )

    def receive() -> None:
        for line in response.iter_lines():
            message = json.loads(line)
            if "error" in message or message["result"].get("canceled"):
                raise ConnectionError(f"a watch has failed: {message}")
            wake.set()
        raise ConnectionError("a watch has ended")

    with response, ThreadPoolExecutor(1) as pool:
        # The timeout was for the headers. A watch can be idle for any time.
        if (connection := response.raw.connection) and connection.sock:
            connection.sock.settimeout(None)
        receiver = pool.submit(receive)
        receiver.add_done_callback(lambda _: wake.set())
        try:
            yield receiver
        finally:
            # Unblocks the receiver. It fails if the response has already ended.
            with contextlib.suppress(OSError, RuntimeError, ValueError):
                response.raw.shutdown()


class Service:
    """Answers from memory, so an outage of the store fails no request."""

    def __init__(self, address: str, ttl_seconds: int) -> None:
        self.address = address
        self.ttl_seconds = ttl_seconds
        self.settings: Settings | None = None
        self.peers: list[str] = []
        self.wake = threading.Event()
        self.stopping = threading.Event()

    def run(self) -> None:
        """Follows the store until `stop`. Every failure has the same remedy: start over."""
        urls = [url.strip() for url in (os.getenv("MARTLET_ENDPOINTS") or "127.0.0.1").split(",")]
        random.shuffle(urls)
        backoff = MIN_BACKOFF_SECONDS
        # An etcd3gw client knows only one member.
        for endpoint in itertools.cycle(urls):
            started = time.monotonic()
            try:
                with connect(endpoint) as client:
                    self.follow(client)
            except Exception as error:
                reason = error.detail_text if isinstance(error, Etcd3Exception) else repr(error)
                logging.warning("disconnected, and possibly not registered: %s: %s", endpoint, reason)
            if time.monotonic() - started > 2 * TIMEOUT_SECONDS:
                backoff = MIN_BACKOFF_SECONDS
            if self.stopping.wait(random.uniform(backoff / 2, backoff)):
                return
            backoff = min(2 * backoff, MAX_BACKOFF_SECONDS)

    def stop(self) -> None:
        self.stopping.set()
        self.wake.set()

    def follow(self, client: Etcd3Client) -> None:
        """Uses one member and one lease, until something fails or the service stops."""
        lease = None
        with (
            watch(client, SETTINGS_PREFIX, self.wake) as settings_watch,
            watch(client, SERVICE_PREFIX, self.wake) as peers_watch,
        ):
            while not self.stopping.is_set():
                is_listed = self.load(client)
                # An expired lease raises no exception; its renewal returns -1.
                is_registered = is_listed and lease is not None and lease.refresh() > 0
                if self.settings and not is_registered:
                    # An earlier lease is left to expire, so the registration moves without a gap.
                    lease = client.lease(self.ttl_seconds)
                    record = json.dumps({"Addr": self.address})
                    client.put(SERVICE_PREFIX + self.address.encode(), record, lease)
                    logging.info("registered %s", self.address)
                for receiver in settings_watch, peers_watch:
                    if receiver.done():
                        receiver.result()  # Raises its error.
                self.wake.wait(self.ttl_seconds / 3)
                self.wake.clear()
        if lease:
            lease.revoke()

    def load(self, client: Etcd3Client) -> bool:
        """Reads the settings and the peers, and returns whether this instance is listed."""
        values = read(client, SETTINGS_PREFIX)
        try:
            self.settings = parse_settings(values)
        except ValueError as error:
            logging.warning("settings rejected: %s", error)
        instances = read(client, SERVICE_PREFIX)
        addresses = {parse_address(value) for value in instances.values()}
        self.peers = sorted(addresses - {"", self.address})
        return parse_address(instances.get(self.address.encode(), b"")) == self.address


def reachable_address(address: str) -> str:
    """Refuses an address such as ":8080", on which a server can listen but which no peer can dial."""
    host, _, port = address.rpartition(":")
    try:
        is_wildcard = ipaddress.ip_address(host.strip("[]")).is_unspecified
    except ValueError:
        is_wildcard = not host
    if is_wildcard or not port.isdecimal() or int(port) == 0:
        raise argparse.ArgumentTypeError("must be a HOST:PORT that peers can reach, such as 10.0.0.5:8080")
    return address


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--address", type=reachable_address, default="127.0.0.1:8080", help="HOST:PORT to listen on and register"
    )
    parser.add_argument("--ttl", type=int, default=20, help="seconds for which the registration outlives a crash")
    options = parser.parse_args()
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")
    service = Service(options.address, options.ttl)

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            if service.settings is None:
                self.send_error(503, "no valid settings yet")
                return
            body = {"settings": dataclasses.asdict(service.settings), "peers": service.peers}
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(body).encode() + b"\n")

        def log_message(self, format: str, *args: object) -> None:
            logging.debug(format, *args)

    host, _, port = options.address.rpartition(":")
    with ThreadingHTTPServer((host, int(port)), Handler) as server:
        for number in signal.SIGINT, signal.SIGTERM:
            signal.signal(number, lambda *_: service.stop())
        threading.Thread(target=server.serve_forever, daemon=True).start()
        follower = threading.Thread(target=service.run)
        follower.start()
        follower.join()
        time.sleep(DRAIN_SECONDS)
        server.shutdown()


if __name__ == "__main__":
    main()
