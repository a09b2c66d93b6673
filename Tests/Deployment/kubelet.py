"""The real Kubernetes control plane, with a stand-in for the kubelet and cluster DNS.

The stand-in runs each scheduled pod with its own command, variables, volumes, user and probes. It
enforces neither resource limits nor seccomp.
"""

import base64
import contextlib
import http.client
import json
import os
import re
import secrets
import shlex
import ssl
import threading
import time
import traceback
from pathlib import Path
from typing import Any

from containers import Container, Image, Network, run
from harness.martlet import Martlet
from harness.pki import ca, leaf
from harness.ports import free_ports
from harness.processes import wait_for

Object = dict[str, Any]
CORE = "/api/v1/namespaces/martlet"
DOMAIN = "martlet.svc.cluster.local"
SEARCH = f"search {DOMAIN} svc.cluster.local cluster.local\noptions ndots:5\n"
CONTROLLERS = "statefulset,endpointslice,disruption,job,cronjob,serviceaccount,pvc-protection,persistentvolume-binder"
ZONE_LABEL = "topology.kubernetes.io/zone"
# Without the zone constraint, the scheduler would also use the spare nodes of zone a.
ZONES = {"a1": "a", "a2": "a", "a3": "a", "b1": "b", "c1": "c"}


class Cluster:
    def __init__(self, stack: contextlib.ExitStack, image: Image, network: Network) -> None:
        self.image, self.network = image, network
        self.containers: dict[str, Container] = {}
        self.records: dict[str, list[str]] = {}
        # Exits that nobody asked for, failed liveness probes and errors of the stand-in itself.
        self.incidents: list[str] = []
        self.stopping = threading.Event()
        self.threads: list[threading.Thread] = []
        network.resolve = lambda name: self.records.get(name, [])
        self.start_control_plane(stack)
        self.add_nodes_and_volumes()
        stack.callback(self.stop)
        self.spawn(self.reconcile)

    def start_control_plane(self, stack: contextlib.ExitStack) -> None:
        [self.port] = free_ports(1)
        root, self.token = ca(), secrets.token_hex()
        own = leaf(root)
        self.tls = ssl.create_default_context(cafile=root.path)
        Path("tokens.csv").write_text(f"{self.token},admin,1,system:masters\n")
        os.environ["KUBECONFIG"] = config = os.path.abspath("kubeconfig")
        server = {"server": f"https://127.0.0.1:{self.port}", "certificate-authority": root.path}
        Path(config).write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": server}],
            "users": [{"name": "test", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        }))

        martlet = stack.enter_context(Martlet(self.image.root / "usr/bin", directory="."))
        martlet.start_store()

        def start(name: str, line: str) -> None:
            martlet.start(name, line.split())

        start("apiserver", f"""kube-apiserver --etcd-servers={martlet.endpoint}
            --tls-cert-file={own.path} --tls-private-key-file={own.key} --token-auth-file=tokens.csv
            --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --secure-port={self.port}
            --feature-gates=PodTopologyLabelsAdmission=true
            --endpoint-reconciler-type=none --service-cluster-ip-range=10.96.0.0/16
            --disable-admission-plugins=TaintNodesByCondition --service-account-issuer=https://interop.test
            --service-account-key-file={own.path} --service-account-signing-key-file={own.key}""")
        assert wait_for(lambda: self.request("GET", "/readyz")[0] == 200), "kube-apiserver is not ready"
        common = f"--kubeconfig={config} --leader-elect=false --secure-port=0"
        start("controllers", f"kube-controller-manager {common} --controllers={CONTROLLERS}")
        start("scheduler", f"kube-scheduler {common}")

    def add_nodes_and_volumes(self) -> None:
        for name, zone in ZONES.items():
            labels = {ZONE_LABEL: zone, "kubernetes.io/hostname": name}
            capacity = {"cpu": "64" if zone == "a" else "2", "memory": "256Gi" if zone == "a" else "8Gi", "pods": "9"}
            self.call("POST", "/api/v1/nodes", {
                "metadata": {"name": name, "labels": labels}, "status": {"capacity": capacity},
            })
        # As with a cloud's disks, a claim is bound when its pod is scheduled, and stays in that zone.
        self.call("POST", "/apis/storage.k8s.io/v1/storageclasses", {
            "metadata": {"name": "zonal", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
            "provisioner": "kubernetes.io/no-provisioner", "volumeBindingMode": "WaitForFirstConsumer",
        })
        for number, zone in enumerate("abc" * 6):
            in_zone = {"key": ZONE_LABEL, "operator": "In", "values": [zone]}
            path = Path(f"volumes/{number}").resolve()
            (path / "lost+found").mkdir(parents=True, mode=0o700)
            self.call("POST", "/api/v1/persistentvolumes", {"metadata": {"name": f"v{number}"}, "spec": {
                "capacity": {"storage": "100Gi"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": str(path)},
                "storageClassName": "zonal",
                "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [in_zone]}]}},
            }})

    def request(self, method: str, path: str, body: Object | None = None) -> tuple[int, bytes]:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        with contextlib.closing(http.client.HTTPSConnection("127.0.0.1", self.port, context=self.tls)) as connection:
            headers = {"Authorization": f"Bearer {self.token}", "Content-Type": kind}
            connection.request(method, path, body and json.dumps(body), headers)
            response = connection.getresponse()
            return response.status, response.read()

    def call(self, method: str, path: str, body: Object | None = None) -> Object:
        status, content = self.request(method, path, body)
        assert status < 300, f"{method} {path}: {status} {content}"
        return json.loads(content)

    def pods(self) -> dict[str, Object]:
        return {pod["metadata"]["name"]: pod for pod in self.call("GET", f"{CORE}/pods")["items"]}

    def spawn(self, function: Any, *arguments: Any) -> None:
        def guarded() -> None:
            try:
                function(*arguments)
            except Exception:
                self.incidents.append(traceback.format_exc())

        self.threads.append(threading.Thread(target=guarded, daemon=True))
        self.threads[-1].start()

    def stop(self) -> None:
        self.stopping.set()
        for thread in self.threads:
            thread.join()

    def reconcile(self) -> None:
        deleted: dict[str, threading.Event] = {}
        while not self.stopping.wait(0.3):
            for pod in self.pods().values():
                uid = pod["metadata"]["uid"]
                if uid not in deleted and pod["spec"].get("nodeName"):
                    deleted[uid] = threading.Event()
                    self.spawn(self.run_pod, pod, deleted[uid])
                if uid in deleted and "deletionTimestamp" in pod["metadata"]:
                    deleted[uid].set()
            self.publish_names()
        for event in deleted.values():
            event.set()

    def publish_names(self) -> None:
        """There is no kube-proxy, so a Service's name resolves to its ready endpoints."""
        records: dict[str, list[str]] = {}
        for part in self.call("GET", "/apis/discovery.k8s.io/v1/namespaces/martlet/endpointslices")["items"]:
            service = f"{part['metadata']['labels']['kubernetes.io/service-name']}.{DOMAIN}"
            for endpoint in part["endpoints"] or []:
                if endpoint["conditions"]["ready"]:
                    records.setdefault(service, []).extend(endpoint["addresses"])
                    if "hostname" in endpoint:
                        records[f"{endpoint['hostname']}.{service}"] = endpoint["addresses"]
        self.records = records

    def environment(self, pod: Object) -> dict[str, str]:
        [spec], variables = pod["spec"]["containers"], {}
        assert pod["spec"]["enableServiceLinks"] is False, "service links are not simulated"
        for source in spec.get("envFrom", []):
            variables |= self.call("GET", f"{CORE}/configmaps/{source['configMapRef']['name']}")["data"]
        for entry in spec.get("env", []):
            if "value" in entry:
                variables[entry["name"]] = expand(entry["value"], variables)
            elif label := re.fullmatch(r"metadata\.labels\['(.*)'\]", entry["valueFrom"]["fieldRef"]["fieldPath"]):
                variables[entry["name"]] = pod["metadata"]["labels"].get(label[1], "")
            else:
                section, field = entry["valueFrom"]["fieldRef"]["fieldPath"].split(".")
                variables[entry["name"]] = pod[section][field]
        return variables

    def volume(self, pod: Object, name: str) -> Path:
        [volume] = [each for each in pod["spec"]["volumes"] if each["name"] == name]
        group = pod["spec"]["securityContext"]["fsGroup"]
        if "secret" in volume:
            path = Path(f"secrets/{pod['metadata']['uid']}/{name}").resolve()
            path.mkdir(parents=True)
            for key, value in self.call("GET", f"{CORE}/secrets/{volume['secret']['secretName']}")["data"].items():
                (path / key).write_bytes(base64.b64decode(value))
                (path / key).chmod(volume["secret"]["defaultMode"])
                os.chown(path / key, 0, group)
            return path
        claim = self.call("GET", f"{CORE}/persistentvolumeclaims/{volume['persistentVolumeClaim']['claimName']}")
        bound = self.call("GET", f"/api/v1/persistentvolumes/{claim['spec']['volumeName']}")
        path = Path(bound["spec"]["hostPath"]["path"])
        os.chown(path, 0, group)
        path.chmod(0o2775)
        return path

    def run_pod(self, pod: Object, deleted: threading.Event) -> None:
        name, [spec], security = pod["metadata"]["name"], pod["spec"]["containers"], pod["spec"]["securityContext"]
        address, variables = self.network.add_host(), self.environment(pod)
        mounts = {m["mountPath"]: (self.volume(pod, m["name"]), m.get("readOnly", False)) for m in spec["volumeMounts"]}
        user = f"{security['runAsUser']}:{security['runAsGroup']}"
        container = self.containers[name] = Container(self.image, name, address, variables, mounts, user, SEARCH)
        Path(f"{name}.exec").write_text(f'exec {shlex.join(container.sandbox)} "$@"\n')

        def report(phase: str, ready: bool) -> None:
            since = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            self.call("PATCH", f"{CORE}/pods/{name}/status", {"status": {
                "phase": phase, "podIP": address, "podIPs": [{"ip": address}],
                "conditions": [{"type": "Ready", "status": str(ready), "lastTransitionTime": since}],
            }})

        container.start([expand(word, variables) for word in spec["command"] + spec.get("args", [])])
        report("Running", False)
        probes, ready = Probes(spec, address), False
        while not deleted.wait(0.2) and container.process.poll() is None:
            if probes.check() != ready:
                report("Running", ready := not ready)
        code = container.stop(pod["spec"]["terminationGracePeriodSeconds"])
        if pod["spec"]["restartPolicy"] == "Never":
            report("Failed" if code else "Succeeded", False)
        else:
            report("Running", False)
            if code or not deleted.is_set():
                self.incidents.append(f"{name} exited with {code}")
        deleted.wait()
        run("ip", "netns", "delete", address)
        if not self.stopping.is_set():
            self.call("DELETE", f"{CORE}/pods/{name}", {"gracePeriodSeconds": 0})


def expand(text: str, variables: dict[str, str]) -> str:
    return re.sub(r"\$\((\w+)\)", lambda found: variables[found[1]], text)


class Probes:
    def __init__(self, spec: Object, address: str) -> None:
        self.spec, self.address = spec, address
        self.due: dict[str, float] = {}
        self.failures: dict[str, int] = {}
        self.passing: set[str] = set()

    def check(self) -> bool:
        """Runs the probes that are due, and returns whether the pod is ready."""
        started = "startupProbe" in self.passing or "startupProbe" not in self.spec
        for kind in ["livenessProbe", "readinessProbe"] if started else ["startupProbe"]:
            probe = self.spec.get(kind)
            if not probe or time.monotonic() < self.due.get(kind, 0):
                continue
            self.due[kind] = time.monotonic() + probe["periodSeconds"]
            self.failures[kind] = 0 if self.passes(probe) else self.failures.get(kind, 0) + 1
            if self.failures[kind] == 0:
                self.passing.add(kind)
            elif self.failures[kind] >= probe["failureThreshold"]:
                assert kind == "readinessProbe", f"the {kind} of {self.address} failed"
                self.passing.discard(kind)
        return "readinessProbe" in self.passing or "readinessProbe" not in self.spec

    def passes(self, probe: Object) -> bool:
        [port] = [each["containerPort"] for each in self.spec["ports"] if each["name"] == probe["httpGet"]["port"]]
        connection = http.client.HTTPConnection(self.address, port, timeout=probe["timeoutSeconds"])
        with contextlib.closing(connection), contextlib.suppress(OSError):
            connection.request("GET", probe["httpGet"]["path"])
            return 200 <= connection.getresponse().status < 400
        return False
