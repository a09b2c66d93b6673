"""Runs Consul's real clients, unmodified, against kvagent.

Usage: clients.py PROGRAMS TOOLS HAPROXY NGINX [PART...]
TOOLS is a directory with consul, prometheus and traefik. The interpreter needs py-consul.
"""

import collections
import csv
import http.server
import json
import os
import shutil
import subprocess
import sys
import threading
import time

import consul as py_consul

from consul_api.servers import consul
from harness import HANG_SECONDS
from harness.api import Api
from harness.martlet import Martlet
from harness.ports import HOST, free_ports
from harness.processes import wait_for


class Setup:
    def __init__(self, martlet, tools, haproxy, nginx):
        self.martlet, self.tools, self.haproxy, self.nginx = martlet, tools, haproxy, nginx
        [self.dns_port] = free_ports(1)
        (martlet.directory / "n1/templates").mkdir(parents=True)
        martlet.start_store()
        self.api = martlet.start_agent("n1", "--consul-api", dns=self.dns_port)
        self.address = f"{HOST}:{self.api.port}"

    def write(self, name, text):
        path = self.martlet.directory / name
        path.write_text(text)
        return str(path)

    def cli(self, command, *words, address=None, text=None):
        environment = {**os.environ, "CONSUL_HTTP_ADDR": address or self.address, "CHECKPOINT_DISABLE": "1"}
        result = subprocess.run([f"{self.tools}/consul", *command.split(), *words], env=environment, input=text,
                                capture_output=True, text=True, timeout=HANG_SECONDS)
        assert result.returncode == 0, result
        return result.stdout

    def backend(self, name):
        """Starts a web server that responds with its name, and returns its port."""
        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                self.send_response(200)
                self.end_headers()
                self.wfile.write(name.encode())

            def log_message(self, *_):
                pass

        server = http.server.ThreadingHTTPServer((HOST, 0), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.martlet.callback(server.shutdown)
        return server.server_port


def cli(setup):
    run = setup.cli
    run("services register -name=cli -port=80 -tag=v1 -meta a=b")
    run("services register", setup.write("db.json", json.dumps(
        {"service": {"name": "db", "port": 5432, "check": {"ttl": "10m", "status": "passing"}}})))
    assert run("catalog services").split() == run("catalog services -node=n1").split() == ["cli", "db"]
    assert run("catalog services -tags").split() == ["cli", "v1", "db"]
    assert run("catalog datacenters") == "dc1\n"
    for command in "catalog nodes", "catalog nodes -detailed", "catalog nodes -service=cli", "members":
        assert "n1" in run(command), command
    run("maint -enable -service=db -reason=disk")
    assert "disk" in run("maint")
    assert json.loads(run("watch -type=service -service=db -passingonly=true")) == []
    run("maint -disable -service=db")
    assert len(json.loads(run("watch -type=service -service=db -passingonly=true"))) == 1
    for watch, text in ("services", "cli"), ("nodes", "n1"), ("checks", "service:db"):
        assert text in run(f"watch -type={watch}"), watch
    for name in "cli", "db":
        run(f"services deregister -id={name}")
    assert run("catalog services") == ""

    run("kv put -flags=42 app/a 1")
    run("kv put app/b/c 2")
    assert run("kv get app/a") == "1\n" and "42" in run("kv get -detailed app/a")
    assert run("kv get -recurse app") == "app/a:1\napp/b/c:2\n" and run("kv get -keys app/") == "app/a\napp/b/\n"
    assert "app/a" in run("watch -type=key -key=app/a") and "app/b/c" in run("watch -type=keyprefix -prefix=app/")
    run("kv delete app/a")
    run("kv delete -recurse app")
    assert json.loads(run("kv export")) == []


def migration(setup):
    with consul(f"{setup.tools}/consul") as source:
        for key, value in ("m/", ""), ("m/a%20b?flags=18446744073709551615", "1"), ("m/%C3%A9", bytes(range(256))):
            source.put("kv/" + key, value)
        exported = setup.cli("kv export", address=f"{HOST}:{source.port}")
    setup.cli("kv import -", text=exported)
    assert setup.cli("kv export") == exported and len(json.loads(exported)) == 3


def python_client(setup):
    client = py_consul.Consul(HOST, setup.api.port)
    port = setup.backend("py")
    assert client.agent.service.register("py", service_id="py-1", port=port, tags=["a"], meta={"k": "v"},
                                         check=py_consul.Check.ttl("10m"),
                                         extra_checks=[py_consul.Check.tcp(HOST, port, "500ms", deregister="10s")])
    index, passing = client.health.service("py", passing=True)
    assert passing == [] and client.agent.check.ttl_pass("service:py-1:1", notes="fine")
    while not passing:
        index, passing = client.health.service("py", passing=True, tag="a", index=index, wait="10s")
    assert client.catalog.service("py")[1][0]["ServiceMeta"] == {"k": "v"}
    assert client.agent.checks()["service:py-1:1"]["Output"] == "fine"
    assert client.agent.service.maintenance("py-1", "true", "disk") and client.health.state("critical")[1]
    assert client.agent.service.deregister("py-1") and client.agent.services() == {}
    assert client.kv.get("py/a")[1] is None and client.kv.put("py/a", b"\0", cas=0, flags=5)
    assert not client.kv.put("py/a", "x", cas=0) and client.kv.get("py/", recurse=True)[1][0]["Value"] == b"\0"
    assert client.kv.delete("py/", recurse=True) and client.status.leader() in client.status.peers()


def prometheus(setup):
    [port] = free_ports(1)
    config = setup.write("prometheus.yml", json.dumps({"scrape_configs": [{
        "job_name": "all", "consul_sd_configs": [{"server": setup.address, "tags": ["m"], "refresh_interval": "1s"}],
    }]}))
    setup.martlet.start("prometheus", [
        f"{setup.tools}/prometheus", f"--config.file={config}", f"--web.listen-address={HOST}:{port}",
        f"--storage.tsdb.path={setup.martlet.directory}/tsdb"])

    def targets():
        response = Api(port).get("/api/v1/targets")
        found = response.json["data"]["activeTargets"] if response.status == 200 else []
        return [(t["labels"]["instance"], t["discoveredLabels"]["__meta_consul_service"]) for t in found]

    backend = setup.backend("")
    setup.api.register(Name="scraped", Port=backend, Tags=["m"])
    assert wait_for(lambda: targets() == [(f"{HOST}:{backend}", "scraped")]), targets()
    setup.api.put("agent/service/deregister/scraped")
    assert wait_for(lambda: targets() == [])
    setup.martlet.stop("prometheus")


def traefik(setup):
    [port] = free_ports(1)
    provider = "--providers.consulcatalog"
    setup.martlet.start("traefik", [
        f"{setup.tools}/traefik", f"--entrypoints.web.address={HOST}:{port}", "--global.checknewversion=false",
        "--global.sendanonymoususage=false", f"{provider}.endpoint.address={setup.address}", f"{provider}.watch=true",
        f"{provider}.exposedbydefault=false", f"{provider}.refreshinterval=1h"])
    for name in "ab":
        setup.api.register(Name="routed", ID=name, Port=setup.backend(name), Tags=[
            "traefik.enable=true", "traefik.http.routers.r.rule=PathPrefix(`/`)"])

    def reaches(*names):
        return wait_for(lambda: {Api(port).get("/").body for _ in range(6)} == set(names))

    assert reaches(b"a", b"b")
    setup.martlet.kvctl("service", "drain", "routed", "a")
    assert reaches(b"b")
    setup.martlet.stop("traefik")


def haproxy(setup):
    [port] = free_ports(1)
    for number in range(40):
        setup.api.register(Name="many", ID=f"many-{number}", Address=f"127.0.1.{number + 1}", Port=8000 + number)
    setup.martlet.start("haproxy", [setup.haproxy, "-db", "-f", setup.write("haproxy.cfg", f"""
defaults
  mode http
  timeout connect 5s
  timeout client 5s
  timeout server 5s
resolvers agent
  nameserver local {HOST}:{setup.dns_port}
  accepted_payload_size 8192
  hold valid 1s
  hold obsolete 1s
frontend stats
  bind {HOST}:{port}
  stats enable
  stats uri /
backend many
  server-template s 50 _many._tcp.service.consul resolvers agent init-addr none
""")])

    def servers():
        rows = csv.DictReader(Api(port).get("/;csv").body.decode().splitlines())
        return {row["svname"] for row in rows if row["svname"][0] == "s" and row["status"] == "no check"}

    assert wait_for(lambda: len(servers()) == 40), len(servers())
    held = servers()
    for _ in range(100):
        time.sleep(0.05)
        assert servers() == held, "servers flap"
    setup.martlet.kvctl("service", "drain", "many", "many-7")
    assert wait_for(lambda: len(servers()) == 39)


def drain(setup):
    """An application registers, appears in nginx and is drained, while requests run."""
    [port] = free_ports(1)
    home = setup.martlet.directory
    paths = "".join(f"{kind}_temp_path temp; " for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    setup.write("upstream.conf", "upstream shop { server 127.0.0.1:1 down; }")
    setup.write("nginx.conf", f"""daemon off; pid nginx.pid; events {{}}
        http {{ access_log off; {paths} include upstream.conf;
                server {{ listen {HOST}:{port}; location / {{ proxy_pass http://shop; }} }} }}""")
    command = [setup.nginx, "-p", str(home), "-c", "nginx.conf", "-e", "stderr"]
    setup.martlet.start("nginx", command)
    setup.martlet.callback(setup.martlet.stop, "nginx")
    assert wait_for(lambda: (home / "nginx.pid").exists())
    client = py_consul.Consul(HOST, setup.api.port)
    for name in "shop-1", "shop-2":
        backend = setup.backend(name)
        client.agent.service.register("shop", service_id=name, port=backend,
                                      check=py_consul.Check.http(f"http://{HOST}:{backend}/", "1s"))
        print(f">>> agent.service.register('shop', service_id='{name}', port={backend}, check=Check.http(...))")
    staged = setup.write("shop.json", json.dumps({"template": {
        "contents": 'upstream shop { {{range service "shop"}}server {{.Address}}:{{.Port}}; {{end}}}',
        "destination": f"{home}/upstream.conf", "command": " ".join([*command, "-s", "reload"])}}))
    shutil.move(staged, home / "n1/templates")
    seen = collections.Counter()

    def reaches(*names):
        bodies = [Api(port).get("/").body.decode() for _ in range(20)]
        seen.update(bodies)
        return set(bodies) == set(names)

    assert wait_for(lambda: reaches("shop-1", "shop-2"))
    print((home / "upstream.conf").read_text())
    seen.clear()
    draining = setup.api.pool.submit(setup.martlet.kvctl, "service", "drain", "shop", "shop-1", "-m", "upgrade")
    deadline = time.monotonic() + HANG_SECONDS
    while not reaches("shop-2"):
        assert time.monotonic() < deadline
    print("$ kvctl service drain shop shop-1 -m upgrade\n" + draining.result().stdout)
    print((home / "upstream.conf").read_text(), f"\nresponses: {dict(seen)}")
    assert set(seen) <= {"shop-1", "shop-2"}


def main(programs, tools, haproxy_program, nginx, *selected):
    paths = [os.path.abspath(path) for path in (tools, haproxy_program, nginx)]
    with Martlet(programs) as martlet:
        setup = Setup(martlet, *paths)
        for part in cli, migration, python_client, prometheus, traefik, haproxy, drain:
            if selected and part.__name__ not in selected:
                continue
            part(setup)
            print(part.__name__, "passed")


if __name__ == "__main__":
    main(*sys.argv[1:])
