"""kube-apiserver on three members over mTLS: create, paged list, watch and a leader kill.

    kube_apiserver.py PROGRAMS kube-apiserver
"""

import http.client
import json
import os
import secrets
import ssl
import sys
from pathlib import Path
from urllib.parse import quote

from harness import HANG_SECONDS
from harness.martlet import Martlet
from harness.pki import ca, leaf
from harness.ports import free_ports
from harness.processes import wait_for

PROGRAMS, APISERVER = map(os.path.abspath, sys.argv[1:3])
MAPS = "/api/v1/namespaces/interop/configmaps"


class Endpoint:
    def __init__(self, port, tls, token=None):
        self.port, self.tls = port, tls
        self.headers = {"Content-Type": "application/json"}
        if token:
            self.headers["Authorization"] = f"Bearer {token}"

    def open(self, path, body=None, method=None):
        connection = http.client.HTTPSConnection(
            "127.0.0.1", self.port, context=self.tls, timeout=HANG_SECONDS
        )
        content = None if body is None else json.dumps(body)
        connection.request(method or ("POST" if content else "GET"), path, content, self.headers)
        return connection.getresponse()

    def call(self, path, body=None, method=None):
        with self.open(path, body, method) as response:
            assert response.status < 300, f"{path}: {response.status} {response.read()}"
            return json.load(response)


def start_members(martlet, root, tls):
    members = {}
    for name, member in martlet.members.items():
        own = leaf(root, extendedKeyUsage="serverAuth,clientAuth")
        flags = "--snapshot-count=10000 --watch-progress-notify-interval=5s"
        for side in "--", "--peer-":
            flags += f""" {side}cert-file {own.path} {side}key-file {own.key}
                {side}trusted-ca-file {root.path} {side}client-cert-auth"""
        members[Endpoint(member.port, tls)] = martlet.start_member(name, *flags.split())
    martlet.await_health(tls)
    return members


def start_apiserver(martlet, root, client, members, *extra):
    [port], own, token = free_ports(1), leaf(root), secrets.token_hex()
    Path(f"{port}.csv").write_text(f"{token},admin,1,system:masters\n")
    servers = ",".join(f"https://127.0.0.1:{member.port}" for member in members)
    flags = f"""--etcd-servers={servers} --etcd-cafile={root.path} --etcd-certfile={client.path}
        --etcd-keyfile={client.key} --tls-cert-file={own.path} --tls-private-key-file={own.key}
        --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --secure-port={port}
        --endpoint-reconciler-type=none --service-cluster-ip-range=10.96.0.0/16
        --token-auth-file={port}.csv --service-account-issuer=https://interop.test
        --service-account-key-file={own.path} --service-account-signing-key-file={own.key}"""
    process = martlet.start(f"api{port}", [APISERVER, *flags.split(), *extra])
    api = Endpoint(port, ssl.create_default_context(cafile=root.path), token)
    ready = wait_for(lambda: process.poll() is not None or api.open("/readyz").status == 200)
    assert ready and process.poll() is None, "kube-apiserver did not become ready"
    return api


def config_map(name):
    return {"metadata": {"name": name}, "data": {"name": name}}


def listed(api, page):
    """The names on `page` and all following pages."""
    assert len(page["items"]) <= 10
    names = [item["data"]["name"] for item in page["items"]]
    token = page["metadata"].get("continue")
    if token:
        names += listed(api, api.call(f"{MAPS}?limit=10&continue={quote(token)}"))
    return names


def expect_event(watches, kind, name):
    for watch in watches:
        event = json.loads(watch.readline())
        assert (event["type"], event["object"]["metadata"].get("name")) == (kind, name), event


def leader(members):
    for member in members:
        status = member.call("/v3/maintenance/status", {})
        if status.get("leader") == status["header"]["member_id"]:
            return member
    return None


def exercise(martlet):
    root = ca()
    client = leaf(root, None, key="RSA-2048", extendedKeyUsage="clientAuth")
    tls = ssl.create_default_context(cafile=root.path)
    tls.load_cert_chain(client.path, client.key)
    members = start_members(martlet, root, tls)
    # The second one has no cache, so its pages and watches come from the store itself.
    api = start_apiserver(martlet, root, client, members)
    apis = [api, start_apiserver(martlet, root, client, members, "--watch-cache=false")]

    api.call("/api/v1/namespaces", {"metadata": {"name": "interop"}})
    names = [f"before-{i:02}" for i in range(35)]
    for name in names:
        api.call(MAPS, config_map(name))
    assert api.open(MAPS, config_map(names[0])).status == 409
    pages = [each.call(f"{MAPS}?limit=10") for each in apis]
    version = pages[0]["metadata"]["resourceVersion"]
    watches = [each.open(f"{MAPS}?watch=1&resourceVersion={version}") for each in apis]
    api.call(f"{MAPS}/{names[-1]}", method="DELETE")
    expect_event(watches, "DELETED", names[-1])

    members.pop(wait_for(lambda: leader(members))).kill()
    later = [f"later-{i:02}" for i in range(10)]
    for name in later:
        # A write with an unknown outcome fails with 500, and its retry may find the object.
        assert wait_for(lambda name=name: api.open(MAPS, config_map(name)).status in (201, 409))
        expect_event(watches, "ADDED", name)
    for each, page in zip(apis, pages, strict=True):
        assert listed(each, page) == names, "a continued list must keep its revision"
        assert listed(each, each.call(f"{MAPS}?limit=10")) == names[:-1] + later


with Martlet(PROGRAMS, ["n0", "n1", "n2"], scheme="https") as cluster:
    exercise(cluster)
print("kube-apiserver: create, paged list, watch and leader kill passed")
