"""Continues with the records that release 0.7.0 was the first to write. Arguments: SCENARIO PROGRAMS."""

import contextlib
import json
import shlex
import tarfile
from pathlib import Path

from harness import HANG_SECONDS
from harness.martlet import Martlet, run_scenario
from harness.processes import wait_for

RELEASED = Path(__file__).resolve().parents[2] / "Released/74afe57e"
ROOT = "--user=root:sample-root"


def unpack(name: str) -> None:
    with tarfile.open(RELEASED / f"{name}.tar.xz") as archive:
        archive.extractall()


def start_single(martlet: Martlet) -> None:
    unpack("single")
    martlet.start_store("--name=n1", "--data-dir=single", "--change-history-days=0")


def count(martlet: Martlet, prefix: str) -> int:
    return int(martlet.kvctl(ROOT, "get", "--prefix", "--count-only", prefix).stdout)


def identities(martlet: Martlet) -> None:
    start_single(martlet)
    assert count(martlet, "shelf/") == 64
    assert "resuming" in martlet.kvctl(ROOT, "undo", "shelf", "--yes").stderr
    assert count(martlet, "shelf/") == 140
    # The three batches of one import are in the snapshot, and those of the other in the log.
    for prefix, middle_batch in ("stock/", "603"), ("price/", "610"):
        assert count(martlet, prefix) == 130
        martlet.kvctl(ROOT, "undo", "--revision", middle_batch, "--yes")
        assert count(martlet, prefix) == 0
    # A finished undo is a change like any other.
    martlet.kvctl(ROOT, "undo", "note/text", "--yes")
    assert martlet.kvctl(ROOT, "get", "note/text", "--raw").stdout == "second"


def stopped_import(martlet: Martlet) -> None:
    start_single(martlet)
    unpack("client")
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
    unpack("restored")
    assert martlet.start_member("store", "--name=n2", "--data-dir=stopped").wait(HANG_SECONDS) != 0
    assert "stays stopped: duplicate bootstrap" in martlet.log("store")
    martlet.start_store("--name=n2", "--data-dir=used")
    recorded = json.loads((RELEASED / "single.before.json").read_text())["keys"]["kvs"]
    assert count(martlet, "") == len(recorded) + 1


def interrupted_files(martlet: Martlet) -> None:
    """The agent was killed during two checks and a reload, with contents that fail them."""
    def files() -> dict[str, str]:
        return {file.stem: file.read_text() for file in Path("proxy/config/templates").glob("*.conf")}

    def instance() -> dict:
        return json.loads(martlet.kvctl(ROOT, "get", "/services/proxy/fourth", "-w", "json").stdout)["kvs"][0]

    start_single(martlet)
    unpack("agent")
    before = instance()
    # The records name files by their relative paths.
    with contextlib.chdir("proxy"):
        martlet.start_agent("fourth", ROOT, "--config=config", "--state=state", "--ttl=315360000s")
    assert wait_for(lambda: files() == {"checked": "good", "loaded": "good"}), files()
    assert wait_for(lambda: instance()["value"] != before["value"])
    assert instance()["lease"] == before["lease"]


run_scenario(identities, stopped_import, restores, interrupted_files, starts_store=False)
