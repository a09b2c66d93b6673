"""A client of Consul's HTTP API and of an agent's own routes."""

import concurrent.futures
import contextlib
import http.client
import json
import typing

from harness import HANG_SECONDS
from harness.ports import HOST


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
        with contextlib.closing(http.client.HTTPConnection(HOST, self.port, timeout=HANG_SECONDS)) as connection:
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

    def block(self, path, index, wait=f"{2 * HANG_SECONDS}s"):
        """A future for the response to a blocking query. By default, it fails unless a change ends the query."""
        return self.pool.submit(self.get, f"{path}{'&' if '?' in path else '?'}index={index}&wait={wait}")
