"""Starts Martlet or Consul on loopback, and sends requests to Consul's HTTP API."""

import concurrent.futures
import contextlib
import http.client
import json
import pathlib
import subprocess
import time
import typing

from processes import running, wait_for

HOST = "127.0.0.1"


class Response(typing.NamedTuple):
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    @property
    def json(self):
        assert self.status == 200, self
        return json.loads(self.body)

    @property
    def index(self):
        return int(self.headers["X-Consul-Index"])


class Api:
    """Every request has a connection of its own."""

    def __init__(self, port):
        self.port = port
        self.pool = concurrent.futures.ThreadPoolExecutor(8)

    def call(self, method, path, body=None, headers=None):
        if isinstance(body, dict):
            body = json.dumps(body)
        with contextlib.closing(http.client.HTTPConnection(HOST, self.port, timeout=60)) as connection:
            connection.request(method, path if path[0] == "/" else "/v1/" + path, body, headers or {})
            response = connection.getresponse()
            return Response(response.status, response.headers, response.read())

    def get(self, path, **headers):
        return self.call("GET", path, headers={name.replace("_", "-"): text for name, text in headers.items()})

    def put(self, path, body=None):
        response = self.call("PUT", path, body)
        assert response.status == 200, (path, response)
        return response.body.strip()

    def register(self, **service):
        self.put("agent/service/register", service)

    def block(self, path, index, wait="50s"):
        """A future for the response to a blocking query."""
        return self.pool.submit(self.get, f"{path}{'&' if '?' in path else '?'}index={index}&wait={wait}")


class Martlet(contextlib.ExitStack):
    """One member, and agents that tests start and stop."""

    def __init__(self, programs, directory, ports):
        super().__init__()
        self.programs, self.directory, self.ports = pathlib.Path(programs), pathlib.Path(directory), list(ports)
        self.endpoint, self.peer = (f"http://{HOST}:{self.ports.pop()}" for _ in range(2))
        self.processes, self.apis = {}, {}

    def start(self, name, command):
        self.processes[name] = self.enter_context(running(command, self.directory / f"{name}.log"))

    def stop(self, name):
        self.processes[name].terminate()
        assert self.processes[name].wait(60) == 0, name

    def kvctl(self, *arguments, check=True):
        command = [self.programs / "kvctl", "--endpoints", self.endpoint, *arguments]
        result = subprocess.run(command, capture_output=True, text=True, timeout=60)
        assert result.returncode == 0 or not check, result
        return result

    def start_store(self):
        self.start("store", [self.programs / "kvserver", "--data-dir", self.directory / "data", "--bcrypt-cost", "4",
                             "--listen-client-urls", self.endpoint, "--listen-peer-urls", self.peer])
        assert wait_for(lambda: self.kvctl("endpoint", "health", check=False).returncode == 0, 60)

    def agent_command(self, node, *flags):
        if node not in self.apis:
            self.apis[node] = Api(self.ports.pop())
        home = self.directory / node
        return [self.programs / "kvagent", "--endpoints", self.endpoint, "--node", node, "--address", HOST,
                "--config", home, "--state", home / "state", "--http", f"{HOST}:{self.apis[node].port}",
                "--dns", "none", *flags]

    def start_agent(self, node, *flags, healthy=True):
        self.start(node, self.agent_command(node, *flags))
        api = self.apis[node]
        assert wait_for(lambda: api.get("/services").status == 200 or not healthy, 60)
        return api

    def logs(self):
        return "".join(f"--- {log.name}\n{log.read_text()[-3000:]}" for log in self.directory.glob("*.log"))


@contextlib.contextmanager
def consul(program, directory, ports):
    http_port, server, lan, wan = ports[:4]
    settings = (f"disable_update_check=true limits {{http_max_conns_per_client=10000}} ports {{http={http_port} "
                f"dns=-1 grpc=-1 server={server} serf_lan={lan} serf_wan={wan}}}")
    command = [program, "agent", "-dev", "-bind", HOST, "-node", "n1", "-log-level", "err", "-hcl", settings]
    with running(command, f"{directory}/consul.log"):
        api = Api(http_port)
        assert wait_for(lambda: b"serfHealth" in api.get("health/node/n1").body)
        # Consul repeats its full sync at a random time within three seconds of finding a server. That
        # rewrites services and moves their indexes, and no route says whether it has happened.
        time.sleep(3.5)
        api.register(Name="ready")
        assert wait_for(lambda: api.get("health/service/ready").json)
        api.put("agent/service/deregister/ready")
        yield api
