"""Continues with the records that releases 0.7.0 to 0.11.0 were the first to write. Arguments: SCENARIO PROGRAMS."""

import base64
import contextlib
import hashlib
import hmac
import json
import shlex
import shutil
import subprocess
import tarfile
import urllib.request
from pathlib import Path

from harness import HANG_SECONDS
from harness.martlet import Martlet, run_scenario
from harness.processes import wait_for

RELEASE_0_7 = Path(__file__).resolve().parents[2] / "Released/74afe57e"
RELEASE_0_8 = RELEASE_0_7.with_name("4d9cc6de")
RELEASE_0_9 = RELEASE_0_7.with_name("f781ecea")
RELEASE_0_10 = RELEASE_0_7.with_name("51ddaf73")
RELEASE_0_11 = RELEASE_0_7.with_name("1d0bbdcc")
ROOT = "--user=root:sample-root"


def unpack(release: Path, name: str) -> None:
    with tarfile.open(release / f"{name}.tar.xz") as archive:
        archive.extractall()


def start_single(martlet: Martlet, release: Path) -> None:
    unpack(release, "single")
    martlet.start_store("--name=n1", "--data-dir=single", "--change-history-days=0")


def count(martlet: Martlet, prefix: str) -> int:
    return int(martlet.kvctl(ROOT, "get", "--prefix", "--count-only", prefix).stdout)


def identities(martlet: Martlet) -> None:
    def follow(advice: str, key: str) -> None:
        refusal = martlet.kvctl(ROOT, "undo", key, "--yes", check=False).stderr
        [line] = [line for line in refusal.splitlines() if line.startswith(advice)]
        martlet.kvctl(*shlex.split(line.partition(": kvctl ")[2]), "--yes", ROOT)

    start_single(martlet, RELEASE_0_7)
    assert count(martlet, "shelf/") == 64
    follow("To finish that undo", "shelf")
    assert count(martlet, "shelf/") == 140
    # The three batches of one import are in the snapshot, and those of the other in the log.
    for prefix, middle_batch in ("stock/", "603"), ("price/", "610"):
        assert count(martlet, prefix) == 130
        martlet.kvctl(ROOT, "undo", "--revision", middle_batch, "--yes")
        assert count(martlet, prefix) == 0
    follow("To take it back", "note/text")
    assert martlet.kvctl(ROOT, "get", "note/text", "--raw").stdout == "second"


def stopped_import(martlet: Martlet) -> None:
    start_single(martlet, RELEASE_0_7)
    unpack(RELEASE_0_7, "client")
    martlet.start("blog", [
        martlet.programs / "kvctl", "--endpoints", martlet.endpoint, ROOT, "run", "blog/", "--expand", "--ttl=1h",
        "--config-profile=prod", "--app=blog", "--max-unavailable=1", "--min-uptime=0", "--cache=client/blog.cache",
        "--", "sh", "-c", "echo $MODE >>starts; exec sleep 1200"])
    assert wait_for(Path("starts").read_text) == "good\n"
    wait = f"rollout status --app blog --wait --timeout {HANG_SECONDS}s -w json".split()
    [change] = json.loads(martlet.kvctl(ROOT, *wait, check=False).stdout)["changes"]
    martlet.kvctl(*shlex.split(change["undo"])[1:], "--yes", ROOT)
    martlet.kvctl(ROOT, *wait)
    assert "bad" not in Path("starts").read_text()


def restores(martlet: Martlet) -> None:
    unpack(RELEASE_0_7, "restored")
    assert martlet.start_member("store", "--name=n2", "--data-dir=stopped").wait(HANG_SECONDS) != 0
    assert "stays stopped: duplicate bootstrap" in martlet.log("store")
    martlet.start_store("--name=n2", "--data-dir=used")
    recorded = json.loads((RELEASE_0_7 / "single.before.json").read_text())["keys"]["kvs"]
    assert count(martlet, "") == len(recorded) + 1


def interrupted_files(martlet: Martlet) -> None:
    """The agent was killed during two checks and a reload, with contents that fail them."""
    def files() -> dict[str, str]:
        return {file.stem: file.read_text() for file in Path("proxy/config/templates").glob("*.conf")}

    def instance() -> dict:
        return json.loads(martlet.kvctl(ROOT, "get", "/services/proxy/fourth", "-w", "json").stdout)["kvs"][0]

    start_single(martlet, RELEASE_0_7)
    unpack(RELEASE_0_7, "agent")
    before = instance()
    # The records name files by their relative paths.
    with contextlib.chdir("proxy"):
        martlet.start_agent("fourth", ROOT, "--config=config", "--state=state", "--ttl=315360000s")
    assert wait_for(lambda: files() == {"checked": "good", "loaded": "good"}), files()
    assert wait_for(lambda: instance()["value"] != before["value"])
    assert instance()["lease"] == before["lease"]


def unfinished_changes(martlet: Martlet) -> None:
    start_single(martlet, RELEASE_0_8)
    unpack(RELEASE_0_8, "client")
    stopped = martlet.kvctl(ROOT, "rollout", "status", "--app=wiki", check=False).stdout
    assert "STOPPED" in stopped and "sh failed with exit code 7" in stopped, stopped
    # The recorded skip was for the previous value.
    stalled = martlet.kvctl(ROOT, "rollout", "status", "--app=feed", check=False).stdout
    assert "STALLED" in stalled and "sh fails its readiness check" in stalled, stalled
    for app, proven in ("wiki", "good"), ("feed", "better"):
        martlet.start(app, [
            martlet.programs / "kvctl", "--endpoints", martlet.endpoint, ROOT, "run", f"{app}/", f"--app={app}",
            f"--cache=client/{app}.cache", "--", "sh", "-c", f"echo $MODE >>{app}.starts; exec sleep 1200"])
        assert wait_for(Path(f"{app}.starts").read_text).split()[0] == proven


def start_fifth(martlet: Martlet, release: Path = RELEASE_0_8) -> None:
    start_single(martlet, release)
    unpack(release, "agent")
    # The records name files by their relative paths.
    with contextlib.chdir("edge"):
        martlet.start_agent("fifth", ROOT, "--config=config", "--state=state", "--ttl=315360000s")


def node_drain(martlet: Martlet) -> None:
    """The node was drained while its agent was down."""
    start_fifth(martlet)
    assert wait_for(lambda: count(martlet, "/services/.critical/edge/edge-1") == 1)
    assert "edge-1: drained: reboot" in martlet.kvctl(ROOT, "service", "show", "edge").stdout
    martlet.kvctl(ROOT, "service", "resume", "--node=fifth")
    assert wait_for(lambda: count(martlet, "/services/edge/edge-1") == 1)


def file_records(martlet: Martlet, release: Path = RELEASE_0_8) -> None:
    """The agent was killed during two checks and four reloads. Of their contents, only those of `due` pass."""
    def files() -> dict[str, str]:
        return {file.stem: file.read_text() for file in Path("edge/config/templates").glob("*.conf")}

    def commands() -> list[str]:
        return Path("edge/ran").read_text().split()

    start_fifth(martlet, release)
    wanted = dict.fromkeys(["settled", "loaded", "cert", "key", "side", "checked"], "good")
    assert wait_for(lambda: files() == {**wanted, "due": "better", "main": "main"}), files()
    assert wait_for(lambda: "due" in commands())
    martlet.stop("fifth")
    assert "settled" not in commands()


def pending_fence(martlet: Martlet) -> None:
    unpack(RELEASE_0_8, "single")
    unpack(RELEASE_0_8, "restored")
    with Martlet(martlet.programs, ["n1"], directory=martlet.directory) as source:
        source.start_store("--data-dir=single", "--listen-peer-urls=http://127.0.0.1:23901")
        martlet.start_store("--name=n2", "--data-dir=fencing")
        assert wait_for(Path("single/fenced").exists)
    [note] = json.loads(martlet.kvctl(ROOT, "get", "note/restored", "-w", "json").stdout)["kvs"]
    assert note["mod_revision"] == 3795200979041


def file_journal(martlet: Martlet) -> None:
    file_records(martlet, RELEASE_0_9)


def recycled_log(martlet: Martlet) -> None:
    """The last two segments came from the reserve, and still have the batches of their earlier use."""
    unpack(RELEASE_0_9, "large")
    martlet.start_store("--name=n3", "--data-dir=large")
    filler = hashlib.shake_128(b"bulk").digest(70_000) * 15
    get = [martlet.programs / "kvctl", "--endpoints", martlet.endpoint,
           "get", "--prefix", "bulk/", "--print-value-only"]
    stored = subprocess.run([*get, "--command-timeout=5m"], capture_output=True, check=True).stdout
    assert stored == b"".join(b"%07d %s\n" % (number, filler) for number in range(100, 200))


def statuses(martlet: Martlet) -> None:
    start_single(martlet, RELEASE_0_9)
    shown = martlet.kvctl(ROOT, "rollout", "status").stdout
    for text in "staged values, not ready", "has not been read again by: dock-1", "rejected":
        assert text in shown, shown
    unpack(RELEASE_0_9, "client")
    martlet.start("mill", [
        martlet.programs / "kvctl", "--endpoints", martlet.endpoint, ROOT, "run", "mill/", "--app=mill",
        "--cache=client/mill.cache", "--", "sh", "-c", "echo $MODE >>starts; exec sleep 1200"])
    assert wait_for(Path("starts").read_text).split()[0] == "good"


def restored_token(martlet: Martlet) -> None:
    """The recorded token expires, so this signs its claims again with a later time."""
    unpack(RELEASE_0_9, "restored")
    martlet.start_store("--name=n2", "--data-dir=fencing", "--auth-token=jwt,priv-key=jwt.key,sign-method=HS256")
    header, payload, _ = Path("alice.jwt").read_text().strip().split(".")
    claims = json.loads(base64.urlsafe_b64decode(payload + "==")) | {"exp": 2**32}
    signed = header.encode() + b"." + base64.urlsafe_b64encode(json.dumps(claims).encode()).rstrip(b"=")
    signature = base64.urlsafe_b64encode(hmac.digest(Path("jwt.key").read_bytes(), signed, "sha256")).rstrip(b"=")
    request = urllib.request.Request(
        martlet.endpoint + "/v3/kv/range", json.dumps({"key": base64.b64encode(b"config/port").decode()}).encode(),
        {"Authorization": (signed + b"." + signature).decode()})
    with urllib.request.urlopen(request) as response:
        assert json.load(response)["count"] == "1"


def omitted_keys(martlet: Martlet) -> None:
    """Both recorded instances have omitted a key with a NUL byte, and a change of `forge/heat` has stopped."""
    start_single(martlet, RELEASE_0_10)
    status = martlet.kvctl(ROOT, *"rollout status --app forge".split(), check=False)
    assert "STOPPED by vm:26009" in status.stdout and "undo --revision 786" in status.stdout, status
    unpack(RELEASE_0_10, "client")
    martlet.stop("store")
    job = martlet.kvctl(ROOT, *"run forge/ --once --dir live --cache client/forge-1.cache -- printenv HEAT".split())
    assert job.stdout == "1\n", job


def loaded_file(martlet: Martlet) -> None:
    start_single(martlet, RELEASE_0_10)
    unpack(RELEASE_0_10, "agent")
    martlet.start_agent("sixth", ROOT, "--config=sixth/config", address="192.0.2.6")
    assert wait_for(lambda: b"up to date" in martlet.api("sixth").get("/status?text").body)
    assert not list(Path().rglob("ran"))
    martlet.kvctl(ROOT, "put", "forge/heat", "2")
    assert wait_for(lambda: list(Path().rglob("ran")))
    assert Path("sixth/config/templates/heat.conf").read_text() == "heat=2\n"


def certificate_authority(martlet: Martlet) -> None:
    unpack(RELEASE_0_10, "tls")
    authority = Path("tls/ca.pem").read_bytes()
    martlet.kvctl(*"tls member n1 127.0.0.1 --overwrite".split())
    subprocess.run("openssl verify -CAfile tls/ca.pem tls/members/n1/member.pem".split(), check=True)
    assert Path("tls/ca.pem").read_bytes() == authority


def value(martlet: Martlet, key: str) -> str:
    return martlet.kvctl(ROOT, "get", key, "--raw").stdout


def padded_log(martlet: Martlet) -> None:
    """The last batches are padded to 4 KiB, and follow a gap. The log continues behind them."""
    start_single(martlet, RELEASE_0_11)
    martlet.kvctl(ROOT, "put", "oven/heat", "3")
    martlet.kill("store")
    martlet.start_store("--name=n1", "--data-dir=single", "--change-history-days=0")
    assert (value(martlet, "kiln/heat"), value(martlet, "oven/heat")) == ("2", "3")
    assert martlet.kvctl(ROOT, "get", "oven/heat", "--raw", "--rev=836").stdout == "1"


def audit_log(martlet: Martlet) -> None:
    unpack(RELEASE_0_11, "single")
    file = Path("single/audit.jsonl")
    before = file.read_text()
    assert {"login", "snapshot save"} <= {json.loads(line)["change"] for line in before.splitlines()}
    start_single(martlet, RELEASE_0_11)
    martlet.kvctl(ROOT, "put", "note/audited", "yes")
    martlet.stop("store")
    assert file.read_text().startswith(before)
    added = [json.loads(line) for line in file.read_text().removeprefix(before).splitlines()]
    assert [line["put"] for line in added if "put" in line] == [["note/audited"]], added


def secret_marks(martlet: Martlet) -> None:
    """One mark is for a prefix, and the other for exactly one key."""
    start_single(martlet, RELEASE_0_11)
    martlet.kvctl(ROOT, "put", "kiln/token-name", "sample-public")

    def history(prefix: str, *flags: str) -> str:
        return martlet.kvctl(ROOT, "history", "--prefix", prefix, "-w", "json", *flags).stdout

    for prefix, text in ("vault/", "sample-first"), ("vault/", "sample-second"), ("kiln/", "sample-token"):
        encoded = base64.b64encode(text.encode()).decode()
        assert encoded not in history(prefix) and encoded in history(prefix, "--show-values"), text
    assert base64.b64encode(b"sample-public").decode() in history("kiln/")
    assert value(martlet, "vault/password") == "sample-second"


def lost_instance(martlet: Martlet) -> None:
    """`kiln-1` is ready, and the key of its status names its process. `kiln-2` was killed."""
    def readers() -> dict[str, str]:
        status = json.loads(martlet.kvctl(ROOT, *"rollout status kiln/ -w json".split()).stdout)
        assert [(each["name"], each["reads"], each["revision"]) for each in status["instances"]] == [
            ("kiln-1", "kiln/", 820)], status
        return {reader["name"]: reader["state"] for reader in status["readers"]}

    start_single(martlet, RELEASE_0_11)
    assert readers() == {"kiln-1": "up_to_date", "kiln-2": "lost"}
    [lost] = json.loads(martlet.kvctl(ROOT, *"rollout status --app kiln -w json".split()).stdout)["lost"]
    martlet.kvctl(*shlex.split(lost["forget"])[1:], ROOT)
    assert readers() == {"kiln-1": "up_to_date"}


def versioned_directory(martlet: Martlet) -> None:
    """A job starts from the cache while no member runs, and later updates the cache and the directory."""
    def job(timeout: str) -> list[str]:
        return martlet.kvctl(
            ROOT, *"run kiln/ --once --dir client/live --cache client/kiln-1.cache".split(),
            f"--command-timeout={timeout}", "--", "sh", "-c",
            'cd client/live; echo "$HEAT" "$(cat heat)" "$(cat door/width)" *').stdout.split()

    unpack(RELEASE_0_11, "client")
    assert job("300ms") == "2 2 40 door heat obsolete token".split()
    start_single(martlet, RELEASE_0_11)
    martlet.kvctl(ROOT, "put", "kiln/heat", "3")
    martlet.kvctl(ROOT, "del", "kiln/obsolete")
    assert job("30s") == "3 3 40 door heat token".split()
    assert not list(Path("client").rglob("obsolete"))
    martlet.kill("store")
    assert job("300ms") == "3 3 40 door heat token".split()


def broken_template(martlet: Martlet) -> None:
    """The template's file has a syntax error, so only the agent's state has a text that renders."""
    def instance() -> dict:
        return json.loads(martlet.kvctl(ROOT, "get", "/services/oven/seventh", "-w", "json").stdout)["kvs"][0]

    start_single(martlet, RELEASE_0_11)
    unpack(RELEASE_0_11, "agent")
    before = instance()
    # The records name files by their relative paths.
    with contextlib.chdir("seventh"):
        api = martlet.start_agent("seventh", ROOT, "--config=config", "--ttl=315360000s", address="192.0.2.7")
    assert wait_for(lambda: b"rendering the last valid template" in api.get("/status?text").body)
    assert not list(Path().rglob("ran"))
    martlet.kvctl(ROOT, "put", "oven/heat", "2")
    assert wait_for(lambda: list(Path().rglob("ran")))
    assert Path("seventh/config/templates/heat.conf").read_text() == "heat=2\n"
    assert wait_for(lambda: api.get("/status").json["services"][0]["registered"])
    assert instance()["lease"] == before["lease"]
    assert json.loads(base64.b64decode(instance()["value"]))["meta"] == {"rack": "a"}


def encrypted_backup(martlet: Martlet) -> None:
    """The member keeps its store ID and the time of its last backup, so a new backup replaces the recorded one."""
    start_single(martlet, RELEASE_0_11)
    unpack(RELEASE_0_11, "backups")
    with urllib.request.urlopen(martlet.endpoint + "/metrics") as response:
        [line] = [line for line in response if line.startswith(b"martlet_backup_timestamp_seconds ")]
    assert float(line.split()[1]) == 1799475316, line
    [recorded] = Path("backups").iterdir()
    shutil.copy(recorded, "recorded.snap.age")
    martlet.kvctl(ROOT, "put", "oven/heat", "3")
    recipient = subprocess.check_output(["age-keygen", "-y", "backup.key"], text=True).strip()
    martlet.kvctl(ROOT, *"snapshot save --dir backups --keep 1 --encrypt-to".split(), recipient)
    [new] = Path("backups").iterdir()
    assert new != recorded and "-8aec6c74cb24a557-" in new.name, new
    martlet.stop("store")
    martlet.kvctl(*"snapshot restore recorded.snap.age --identity backup.key --no-fence".split(),
                  *martlet.identity("store"))
    martlet.start_store()
    assert (value(martlet, "oven/heat"), value(martlet, "vault/password")) == ("1", "sample-second")


run_scenario(
    identities, stopped_import, restores, interrupted_files, unfinished_changes, node_drain, file_records,
    pending_fence, file_journal, recycled_log, statuses, restored_token, omitted_keys, loaded_file,
    certificate_authority, padded_log, audit_log, secret_marks, lost_instance, versioned_directory, broken_template,
    encrypted_backup, starts_store=False)
