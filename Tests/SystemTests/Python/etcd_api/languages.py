"""Runs Examples/go, Examples/python and the blocks of their guide.

Arguments: PROGRAMS GO_EXAMPLE [SCENARIO...]. The interpreter needs the Python example's requirements.
"""

import base64
import contextlib
import json
import re
import shlex
import signal
import ssl
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

from harness import HANG_SECONDS, pki
from harness.manual import REPOSITORY, block
from harness.martlet import Martlet
from harness.ports import HOST, free_ports
from harness.processes import wait_for

PROGRAMS = Path(sys.argv[1]).resolve()
EXAMPLES = {
    "go": [Path(sys.argv[2]).resolve()],
    "python": [sys.executable, REPOSITORY / "Examples/python/hello.py"],
}
# No renewal or expiry falls within the hang limit, so only a watch can deliver a change.
LONG_TTL = f"--ttl={30 * HANG_SECONDS}"


def expect(observe: Callable[[], object], wanted: object) -> None:
    assert wait_for(lambda: observe() == wanted), (observe(), wanted)


class Fleet(Martlet):
    """Three members, an agent and both examples. With `https`, clients need a certificate and a password."""

    def __init__(self, scheme: str) -> None:
        super().__init__(PROGRAMS, ["m0", "m1", "m2"], scheme)
        self.addresses = {name: f"{HOST}:{self.api(name).port}" for name in EXAMPLES}
        [self.dns_port] = free_ports(1)
        self.member_flags = []
        self.client_flags = []
        self.variables = []
        self.tls = None
        if scheme == "https":
            self.make_credentials()

    def make_credentials(self) -> None:
        ca = pki.ca(keyUsage="keyCertSign")
        leaf = pki.leaf(ca)
        self.tls = ssl.create_default_context(cafile=ca.path)
        self.tls.load_cert_chain(leaf.path, leaf.key)
        for side in "--", "--peer-":
            self.member_flags += [
                f"{side}cert-file={leaf.path}", f"{side}key-file={leaf.key}", f"{side}trusted-ca-file={ca.path}",
                f"{side}client-cert-auth"]
        self.client_flags = [f"--cacert={ca.path}", f"--cert={leaf.path}", f"--key={leaf.key}", "--user=root:root"]
        Path("password").write_text("first\n")
        self.variables = [
            f"MARTLET_CACERT={ca.path}", f"MARTLET_CERT={leaf.path}", f"MARTLET_KEY={leaf.key}", "MARTLET_USER=hello",
            "MARTLET_PASSWORD_FILE=password", f"REQUESTS_CA_BUNDLE={pki.ca().path}"]

    def control(self, line: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        return self.kvctl(*self.client_flags, *shlex.split(line), check=check)

    def run_block(self, name: str) -> None:
        for line in block("etcd-clients.md", name).splitlines():
            self.control(line.removeprefix("kvctl "))

    def start_members(self, *names: str) -> None:
        for name in names or self.members:
            self.start_member(name, *self.member_flags)
        self.await_health(self.tls)

    def kill_members(self) -> None:
        for name in self.members:
            self.kill(name)

    def start_examples(self, *flags: str, more_endpoints: str = "") -> None:
        for name, command in EXAMPLES.items():
            self.start(name, [
                "env", f"MARTLET_ENDPOINTS={more_endpoints}{self.endpoint}", *self.variables, *command,
                f"--address={self.addresses[name]}", *flags])

    def start_all(self, *flags: str) -> None:
        self.start_members()
        self.start_agent("agent", *self.client_flags, f"--dns={HOST}:{self.dns_port}")
        self.start_examples(*flags)
        for name in EXAMPLES:
            expect(lambda name=name: "settings rejected" in self.log(name), True)
            assert self.api(name).get("/").status == 503
        assert self.keys("lease") == {}
        self.run_block("settings")
        self.expect_working("Hello")
        if self.tls:
            self.run_block("role")
            for line in ("user add hello:first", "user grant-role hello hello", "user add root:root", "auth enable"):
                self.control(line)
            self.expect_change("authenticated")

    @contextlib.contextmanager
    def frozen(self, *names: str) -> Iterator[None]:
        for name in names:
            self.processes[name].send_signal(signal.SIGSTOP)
        yield
        for name in names:
            self.processes[name].send_signal(signal.SIGCONT)

    def insist(self, line: str) -> str:
        """Repeats an idempotent command, which can fail during an election."""
        def attempt() -> str | None:
            result = self.control(line, check=False)
            return result.stdout if result.returncode == 0 else None

        return wait_for(attempt) or self.control(line).stdout

    def keys(self, field: str) -> dict[str, int]:
        pairs = json.loads(self.insist("get --prefix /services/hello/ -w json")).get("kvs", [])
        return {base64.b64decode(pair["key"]).decode(): pair.get(field) for pair in pairs}

    def served(self, field: str) -> list[object]:
        responses = [self.api(name).get("/") for name in EXAMPLES]
        return [response.status == 200 and response.json[field] for response in responses]

    def expect_listed(self, *names: str) -> None:
        def in_kvctl() -> set[str]:
            return set(re.findall(r":(\d+) +passing", self.control("service show hello", check=False).stdout))

        def in_dns() -> set[str]:
            command = ["dig", f"@{HOST}", "-p", str(self.dns_port), "+short", "hello.service.consul", "SRV"]
            output = subprocess.run(command, capture_output=True, text=True).stdout
            return {line.split()[2] for line in output.splitlines() if line}

        ports = {str(self.api(name).port) for name in names}
        expect(in_kvctl, ports)
        expect(in_dns, ports)

    def expect_working(self, greeting: str) -> None:
        expect(lambda: self.served("settings"), 2 * [{"greeting": greeting, "limit": 10}])
        expect(lambda: self.served("peers"), [[self.addresses["python"]], [self.addresses["go"]]])
        self.expect_listed(*EXAMPLES)

    def expect_change(self, greeting: str) -> None:
        # A reconnection can deliver the first value without any watch.
        for value in "interim", greeting:
            self.insist(f"put /hello/greeting {value}")
            self.expect_working(value)

    def await_reads(self) -> None:
        """Returns once both examples have read the current settings, which they do between two lists of peers."""
        for port in 1, 2:
            peer = f"{HOST}:{port}"
            self.control(f"put /services/hello/marker {peer}")
            expect(lambda peer=peer: all(peer in peers for peers in self.served("peers")), True)
        self.control("del /services/hello/marker")


def bad_values(fleet: Fleet) -> None:
    fleet.start_all(LONG_TTL)
    for line in "put /hello/limit s3cret", "put /hello/greeting partial", "del --prefix /hello/":
        fleet.control(line)
        before = fleet.served("settings")
        fleet.await_reads()
        assert fleet.served("settings") == before == 2 * [{"greeting": "Hello", "limit": 10}]
        fleet.expect_listed(*EXAMPLES)
    assert not any("s3cret" in fleet.log(name) for name in EXAMPLES)
    for number, value in enumerate(["", "null", "[1]", '{"Addr":5}', "{"]):
        fleet.control(f"put /services/hello/bad-{number} '{value}'")
    fleet.run_block("settings")
    fleet.expect_change("repaired")


def failover(fleet: Fleet) -> None:
    """Each member fails in turn, so the leader and each example's member are among them."""
    fleet.start_all(LONG_TTL)
    created = fleet.keys("create_revision")
    for name in fleet.members:
        fleet.kill(name)
        fleet.expect_change(f"without-{name}")
        fleet.start_members(name)
    assert fleet.keys("create_revision") == created, "a registration had a gap"


def frozen_member(fleet: Fleet) -> None:
    fleet.start_all()
    for name in fleet.members:
        fleet.endpoint = ",".join(member.url for other, member in fleet.members.items() if other != name)
        with fleet.frozen(name):
            fleet.expect_change(f"without-{name}")


def member_without_leader(fleet: Fleet) -> None:
    """The survivor of another cluster stands for a member that is cut off."""
    fleet.start_all(LONG_TTL)
    with Martlet(PROGRAMS, ["alone", "lost"], directory=fleet.directory) as other:
        other.start_store()
        other.kill("lost")
        expect(lambda: other.kvctl("get", "key", "--command-timeout=5s", check=False).returncode != 0, True)
        for attempt in range(5):
            for name in EXAMPLES:
                fleet.kill(name)
            fleet.control("del --prefix /services/hello/")
            fleet.start_examples(LONG_TTL, more_endpoints=other.members["alone"].url + ",")
            fleet.expect_change(f"start-{attempt}")


def compaction(fleet: Fleet) -> None:
    fleet.start_all(LONG_TTL)
    with fleet.frozen(*EXAMPLES):
        # Otherwise the change would wait in the examples' sockets.
        fleet.kill_members()
        fleet.start_members()
        fleet.insist("put /hello/greeting missed")
        revision = json.loads(fleet.insist("put other value -w json"))["header"]["revision"]
        fleet.control(f"compact {revision}")
    fleet.expect_working("missed")
    fleet.expect_change("compacted")


def lost_registration(fleet: Fleet) -> None:
    fleet.start_all("--ttl=8")
    with fleet.frozen(*EXAMPLES):
        fleet.expect_listed()
    fleet.expect_change("expired")
    fleet.control("del --prefix /services/hello/")
    fleet.expect_change("deleted")


def shutdown(fleet: Fleet) -> None:
    """Each example takes over the key of a crashed predecessor, and so removes it when it stops."""
    fleet.start_all(LONG_TTL)
    for name in EXAMPLES:
        fleet.kill(name)
    fleet.start_examples(LONG_TTL)
    fleet.expect_change("restarted")
    fleet.stop("go")
    fleet.expect_listed("python")
    fleet.stop("python")
    fleet.expect_listed()


def restore(fleet: Fleet) -> None:
    fleet.start_all()
    # Without a jump of the revision, a resumed watch gets no error.
    for flags in ["--bump-revision=0"], []:
        fleet.expect_change("saved")
        with fleet.frozen(*EXAMPLES):
            # The backup has the leases without their keys.
            fleet.control("del --prefix /services/hello/")
            fleet.control("snapshot save backup.snap")
        fleet.expect_change("lost")
        fleet.kill_members()
        assert fleet.served("settings") == 2 * [{"greeting": "lost", "limit": 10}]
        fleet.restore("backup.snap", "--wait-for-majority", *flags)
        fleet.start_members()
        fleet.expect_working("saved")
    fleet.expect_change("restored")


def credentials(fleet: Fleet) -> None:
    Path("secret").write_text(32 * "s")
    fleet.member_flags.append("--auth-token=jwt,sign-method=HS256,priv-key=secret,ttl=8s")
    fleet.start_all(LONG_TTL)
    created = fleet.keys("create_revision")
    # The tokens expire before this lease does.
    lease = json.loads(fleet.control("lease grant 10 -w json").stdout)["ID"]
    fleet.control(f"put timer running --lease={lease:x}")
    expect(lambda: fleet.insist("get timer --count-only"), "0\n")
    fleet.expect_change("expired")
    fleet.control("user delete hello")
    fleet.control("user add hello:second")
    fleet.control("user grant-role hello hello")
    pki.install("password", b"second\n")
    fleet.expect_change("rotated")
    assert fleet.keys("create_revision") == created, "a registration had a gap"


def mistakes(fleet: Fleet) -> None:
    for command in EXAMPLES.values():
        for address in ":8000", "0.0.0.0:8000", "[::]:8000", f"{HOST}:0", "8000":
            result = subprocess.run([*command, f"--address={address}"], capture_output=True, timeout=HANG_SECONDS)
            assert result.returncode != 0 and b"that peers can reach" in result.stderr, result
    fleet.start_members()
    fleet.variables.append(f"MARTLET_CACERT={pki.ca().path}")
    fleet.start_examples()
    for name in EXAMPLES:
        assert wait_for(lambda name=name: re.search("disconnected.*certificate", fleet.log(name))), fleet.log(name)


def endpoints_without_scheme(fleet: Fleet) -> None:
    fleet.endpoint = re.sub("https?://", "", fleet.endpoint)
    fleet.start_all()


SCENARIOS = {
    "http": [bad_values, member_without_leader, shutdown, endpoints_without_scheme],
    "https": [failover, frozen_member, compaction, lost_registration, restore, credentials, mistakes,
              endpoints_without_scheme],
}


def main() -> None:
    known = [(scenario.__name__, scheme, scenario) for scheme in SCENARIOS for scenario in SCENARIOS[scheme]]
    assert set(sys.argv[3:]) <= {name for name, _, _ in known}, "unknown scenario"
    for name, scheme, scenario in known:
        if sys.argv[3:] and name not in sys.argv[3:]:
            continue
        with Fleet(scheme) as fleet:
            scenario(fleet)
        print(f"ok: {name} ({scheme})", flush=True)


main()
