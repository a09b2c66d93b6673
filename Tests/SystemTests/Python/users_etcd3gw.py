"""The PyPI package etcd3gw, which speaks JSON, against a cluster that asks for passwords.

Usage: users_etcd3gw.py PORT. The user alice, password secret, has the prefix /alice/. The package leaves
logging in to its caller. Exits with 0 and prints "ok" when everything held.
"""

import sys

import etcd3gw
import requests

from harness import HANG_SECONDS

port = int(sys.argv[1])
client = etcd3gw.client(host="127.0.0.1", port=port, timeout=HANG_SECONDS)
url = f"http://127.0.0.1:{port}/v3/"


def post(path, body, **headers):
    answer = requests.post(url + path, json=body, headers=headers, timeout=HANG_SECONDS)
    return answer.status_code, answer.json()


status, answer = post("kv/range", {"key": "YQ=="})
assert (status, answer["message"]) == (400, "etcdserver: user name is empty"), answer
status, answer = post("auth/authenticate", {"name": "alice", "password": "guess"})
text = "etcdserver: authentication failed, invalid user ID or password"
assert (status, answer["message"]) == (400, text), answer
status, answer = post("kv/range", {"key": "YQ=="}, Authorization="forged")
assert (status, answer["message"]) == (401, "etcdserver: invalid auth token"), answer

token = post("auth/authenticate", {"name": "alice", "password": "secret"})[1]["token"]
for authorization in [token, "Bearer " + token]:
    client.session.headers["Authorization"] = authorization
    assert client.put("/alice/gw", "1") and client.get("/alice/gw") == [b"1"]
    assert client.replace("/alice/gw", "1", "2")
    lease = client.lease(ttl=60)
    client.put("/alice/leased", "here", lease=lease)
    assert lease.refresh() == 60 and lease.revoke()
status, answer = post("kv/range", {"key": "L2JvYi9h"}, Authorization=token)
assert (status, answer["message"]) == (403, "etcdserver: permission denied"), answer
status, answer = post("auth/user/list", {}, Authorization=token)
assert status == 403, answer
status, answer = post("auth/user/get", {"name": "alice"}, Authorization=token)
assert answer["roles"] == ["alice"], answer
print("ok")
