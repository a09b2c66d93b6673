"""What the web UI's test scripts share: requests to the member under test, and the main loop.

Each script takes the arguments PORT [BEHAVIOUR...], and prints "ok" when everything held.
"""

import base64
import json
import sys
import urllib.parse
import urllib.request
from typing import Callable

import browser

port = int(sys.argv[1])
# The headers of every call, such as a token.
default_headers: dict[str, str] = {}


def request(path: str, body: dict | None = None, headers: dict[str, str] | None = None):
    return urllib.request.urlopen(urllib.request.Request(
        f"http://127.0.0.1:{port}{path}", None if body is None else json.dumps(body).encode(), headers or {}))


def call(method: str, body: dict, reason: str | None = None, token: str | None = None) -> dict:
    headers = dict(default_headers)
    if reason is not None:
        headers["grpc-metadata-martlet-reason"] = urllib.parse.quote(reason)
    if token is not None:
        headers["authorization"] = token
    with request(f"/v3/{method}", body, headers) as answer:
        return json.load(answer)


def b64(text: str | bytes) -> str:
    return base64.b64encode(text if isinstance(text, bytes) else text.encode()).decode()


def put(key: str | bytes, value: str | bytes, **options) -> dict:
    return call("kv/put", {"key": b64(key), "value": b64(value), **options})


def get(key: str) -> bytes | None:
    found = call("kv/range", {"key": b64(key)}).get("kvs", [])
    return base64.b64decode(found[0].get("value", "")) if found else None


def writes(**values: str | None) -> dict:
    """A transaction that puts keys, or deletes those whose value is None."""
    return {"success": [
        {"request_delete_range": {"key": b64(key)}} if value is None
        else {"request_put": {"key": b64(key), "value": b64(value)}} for key, value in values.items()]}


def run(defaults: list[Callable[[browser.Page], None]], by_name: dict) -> None:
    """Runs the behaviours named on the command line, or else the defaults."""
    driver = browser.start()
    try:
        for behaviour in [by_name[name] for name in sys.argv[2:]] or defaults:
            page = browser.Page(driver, port)
            behaviour(page)
            # What the browser says of calls that failed, and of other members, is no fault of the page.
            faults = [text for text in page.complaints()
                      if "Failed to load resource" not in text and "CORS policy" not in text]
            assert not faults, (behaviour.__name__, faults)
    finally:
        driver.quit()
    print("ok")
