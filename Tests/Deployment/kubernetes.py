"""Runs the TLS overlay on a real control plane. guest/kubernetes.sh runs the base manifests on real kubelets.

    kubernetes.py IMAGE
"""

import contextlib
import json
import os
import re
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from containers import REPOSITORY, Container, Image, Network, example, run
from harness.processes import scratch_directory
from kubelet import SEARCH, ZONES, Cluster, Object

MANIFESTS = Path("Packaging/kubernetes")
# `kubectl exec` needs a real kubelet.
PREAMBLE = """kubectl() {
    case "${3-} ${4-}" in
    "exec -i") sh "$5.exec" "${@:7}" ;;
    exec*) sh "$4.exec" "${@:6}" </dev/null ;;
    *) command kubectl "$@" ;;
    esac
}
"""


def script(name: str) -> str:
    return PREAMBLE + example("kubernetes.md", name).replace(f"-k {MANIFESTS}/base", f"-k {MANIFESTS}/tls")


def guide(name: str) -> str:
    return run("bash", "-euo", "pipefail", "-c", script(name))


def edit(file: str, old: str, new: str) -> None:
    path = MANIFESTS / file
    assert old in path.read_text(), f"{file} has no {old}"
    path.write_text(path.read_text().replace(old, new))


def until(condition: Callable[[], object], what: str) -> None:
    deadline = time.monotonic() + 180
    while not condition():
        assert not cluster.incidents, "\n".join(cluster.incidents)
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(0.3)


def kvctl(*arguments: str, pod: str = "martlet-0") -> str:
    return run(*cluster.containers[pod].sandbox, "kvctl", *arguments)


def members() -> dict[str, Object]:
    return {name: pod for name, pod in cluster.pods().items() if re.fullmatch(r"martlet-\d", name)}


def ready() -> list[str]:
    return [
        name for name, pod in members().items() if "deletionTimestamp" not in pod["metadata"]
        and any((c["type"], c["status"]) == ("Ready", "True") for c in pod["status"].get("conditions", []))
    ]


def expect_voters(count: int) -> None:
    def voters() -> list[str]:
        listed = json.loads(kvctl("member", "list", "-w", "json"))["members"]
        return sorted(member.get("name", "") for member in listed if not member.get("isLearner"))

    names = [f"martlet-{number}" for number in range(count)]
    until(lambda: ready() == list(members()) == names and voters() == names, f"{count} members are ready and vote")


def check_validation() -> None:
    rendered = run("kubectl", "kustomize", MANIFESTS / "tls")
    apply = ["kubectl", "apply", "--dry-run=server", "--validate=strict", "--warnings-as-errors", "-f", "-"]
    run(*apply, input=rendered)
    for old, new, complaint in [
        ("minReadySeconds", "minReadySecond", "unknown field"),
        ("allowPrivilegeEscalation: false", "allowPrivilegeEscalation: true", "PodSecurity"),
    ]:
        result = subprocess.run(apply, input=rendered.replace(old, new), capture_output=True, text=True, check=False)
        assert result.returncode != 0 and complaint in result.stderr, result


def check_placement() -> None:
    assert sorted(ZONES[pod["spec"]["nodeName"]] for pod in members().values()) == ["a", "b", "c"]
    zones = kvctl("member", "list", "--zones")
    for name, pod in members().items():
        assert re.search(rf"{name}\b.*\b{ZONES[pod['spec']['nodeName']]}\b", zones), zones


@contextlib.contextmanager
def writes() -> Iterator[None]:
    """Writes through the client Service. Every acknowledged write must then be on every member."""
    pod = members()["martlet-0"]
    mounts = {"/etc/martlet/client": (Path(f"secrets/{pod['metadata']['uid']}/client-tls").resolve(), True)}
    variables = cluster.environment(pod)
    variables["MARTLET_ENDPOINTS"] = f"{variables['SCHEME']}://martlet.martlet.svc:2379"
    client = Container(image, "client", network.add_host(), variables, mounts, None, SEARCH)
    acknowledged: dict[str, float] = {}
    failed: list[str] = []
    done = threading.Event()

    def write() -> None:
        while not done.wait(0.1):
            key = f"/load/{time.time_ns()}"
            result = client.execute("kvctl", "put", key, "value")
            if result.returncode == 0:
                acknowledged[key] = time.monotonic()
            else:
                failed.append(result.stderr)

    writer = threading.Thread(target=write, daemon=True)
    writer.start()
    try:
        yield
    finally:
        done.set()
        writer.join()
    assert len(acknowledged) > 3 * len(failed), failed
    for name in members():
        assert set(acknowledged) <= set(kvctl("get", "--prefix", "/load/", "--keys-only", pod=name).split())
    times = list(acknowledged.values())
    pause = max(later - earlier for earlier, later in zip(times, times[1:], strict=False))
    print(f"  {len(times)} writes acknowledged, {len(failed)} failed, none lost; longest pause {pause:.1f} s")


def rolling_restart() -> None:
    before = members()
    with writes():
        edit("base/kustomization.yaml", "newTag: 0.6.0", "newTag: next")
        with subprocess.Popen(["bash", "-ec", script("upgrade")], stdout=subprocess.DEVNULL) as rollout:
            fewest = 3
            while rollout.poll() is None:
                fewest = min(fewest, len(ready()))
                time.sleep(0.3)
        assert (rollout.returncode, fewest) == (0, 2), (rollout.returncode, fewest)
        expect_voters(3)
    for name, pod in members().items():
        assert pod["spec"]["containers"][0]["image"] == "martlet:next"
        assert pod["status"]["podIP"] != before[name]["status"]["podIP"]


def backup() -> None:
    guide("backup")
    [job] = [container for name, container in cluster.containers.items() if name.startswith("martlet-backup-now")]
    file = re.search(r"Snapshot saved at (\S+)", Path(f"{job.name}.log").read_text())[1]
    summary = json.loads(run(*job.sandbox, "kvctl", "snapshot", "status", file, "-w", "json"))
    assert summary["totalKey"] >= len(kvctl("get", "--prefix", "/load/", "--keys-only").split()) > 0


def restore() -> None:
    """Restores the backup job's file after two volumes are lost."""
    expected = kvctl("get", "--prefix", "/load/")
    kvctl("put", "/load/after-the-backup", "value")
    os.environ["file"] = guide("list").split()[-1]
    guide("fetch")
    guide("idle")
    until(lambda: len(ready()) == 3, "the idle pods run")
    for lost in "martlet-0", "martlet-1":
        run("bash", "-ec", script("discard").replace("martlet-1", lost))
    whole = Path("backup.snap").read_bytes()
    Path("backup.snap").write_bytes(whole[:-100])
    assert subprocess.run(["bash", "-c", script("restore")], capture_output=True, check=False).returncode == 1
    assert "data" in run(*cluster.containers["martlet-2"].sandbox, "ls", "/var/lib/martlet").split()
    Path("backup.snap").write_bytes(whole)
    guide("restore")
    edit("base/kustomization.yaml", "STATE=new", "STATE=existing")
    guide("resume")
    expect_voters(3)
    check_placement()
    for name in members():
        assert kvctl("get", "--prefix", "/load/", "--consistency=s", pod=name) == expected


def check_tls() -> None:
    def connects(port: int, *certificate: str) -> bool:
        url = f"https://martlet-1.martlet-members.martlet.svc:{port}"
        flags = ["env", "-u", "MARTLET_CERT", "-u", "MARTLET_KEY", *certificate]
        command = [*flags, "kvctl", "--endpoints", url, "--command-timeout=8s", "get", "--prefix", "/"]
        return cluster.containers["martlet-0"].execute(*command).returncode == 0

    client = ["MARTLET_CERT=/etc/martlet/client/tls.crt", "MARTLET_KEY=/etc/martlet/client/tls.key"]
    assert connects(2379, *client) and not connects(2379)
    assert "martlet-client" not in Path("martlet-1.log").read_text()
    assert not connects(2380, *client)
    until(lambda: "martlet-client" in Path("martlet-1.log").read_text(), "the peer port logs the rejected name")


def exercise() -> None:
    shutil.copytree(REPOSITORY / MANIFESTS, MANIFESTS)
    guide("certificates")
    guide("install-tls")
    check_validation()
    expect_voters(3)
    check_placement()
    for step in rolling_restart, check_tls, backup, restore:
        print(f"kubernetes tls: {step.__name__}", flush=True)
        step()
    assert not cluster.incidents, "\n".join(cluster.incidents)


image, network = Image(sys.argv[1]), Network()
with scratch_directory() as directory, contextlib.ExitStack() as stack:
    os.environ["KUBECACHEDIR"] = directory
    cluster = Cluster(stack, image, network)
    try:
        exercise()
    except Exception:
        print(*cluster.incidents, sep="\n")
        raise
print("kubernetes tls: passed")
