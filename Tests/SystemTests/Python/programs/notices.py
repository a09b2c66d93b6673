"""What metrics, doctor and a pipeline's wait say about a rolling change. Arguments: SCENARIO PROGRAMS."""

import json
import re
import urllib.request

from harness import HANG_SECONDS
from harness.gateway import Gateway
from harness.martlet import Martlet, run_scenario
from harness.processes import wait_for

APPS = "martlet/apps/"


def enable_users(martlet: Martlet, **prefixes: list[str]) -> None:
    for name, granted in {"root": [], **prefixes}.items():
        martlet.kvctl("user", "add", f"{name}:secret")
        martlet.kvctl("role", "add", name)
        martlet.kvctl("user", "grant-role", name, name)
        for prefix in granted:
            martlet.kvctl("role", "grant-permission", name, "--prefix", "readwrite", prefix)
    martlet.kvctl("auth", "enable")


def blocked_changes(martlet: Martlet) -> None:
    def counts() -> dict[str, str]:
        with urllib.request.urlopen(martlet.endpoint + "/metrics") as response:
            return dict(re.findall(r"^martlet_rolling_changes_(\w+) (\d+)", response.read().decode(), re.M))

    def findings(*flags: str) -> list[dict]:
        result = martlet.kvctl("doctor", "-w", "json", *flags, check=False)
        found = json.loads(result.stdout)["findings"]
        assert result.returncode == any(finding["result"] == "wrong" for finding in found), result
        return [finding for finding in found if finding["check"] == "changes"]

    store = Gateway(martlet.members["store"])
    store.write(APPS, dict.fromkeys(["a", "a/proven/stopped/1", "a/stopped", "a/turns/1", "stopped/1"], ""))
    assert counts() == {"stopped": "0", "stalled": "0"} and not findings()

    # A scrape has fewer lookups than this application has keys.
    store.write(APPS + "big/stalled/", {str(number): "waiting" for number in range(5100)}, at_once=128)
    store.write(APPS, {"shop/stopped/1": "shop-1: exit code 2", "shop/stopped/2": "", "shop/stalled/3": "slow",
                       "shop 2/stopped/1": "\x1b[2J\nforged", "shop0/stopped/1": "x" * 100_000})
    assert counts() == {"stopped": "3", "stalled": "2"}, counts()
    assert [finding["result"] for finding in findings()] == ["warning"] * 5
    text = martlet.kvctl("doctor", check=False).stdout
    assert "shop has stopped: shop-1: exit code 2" in text and "rollout status --app 'shop 2'" in text, text
    assert "\x1b" not in text and "\nforged" not in text and len(text) < 10_000, text
    martlet.kvctl("del", "--prefix", APPS + "big/")

    enable_users(martlet, team=[APPS + "shop/", "martlet/instances/"], other=["other/"])
    assert counts() == {"stopped": "3", "stalled": "1"}
    assert len(findings("--user=team:secret")) == 2
    assert [finding["result"] for finding in findings("--user=other:secret")] == ["unknown"] * 2


def waits(martlet: Martlet) -> None:
    root = "--user=root:secret"
    pipeline = "--user=pipeline:secret"

    def wait(user: str) -> int:
        command = f"rollout status --app shop --wait --timeout {HANG_SECONDS}s".split()
        return martlet.kvctl(user, *command, check=False).returncode

    martlet.kvctl("put", "app/v", "1")
    enable_users(martlet, pipeline=["app/", APPS + "shop/"])
    martlet.start("web", [martlet.programs / "kvctl", "--endpoints", martlet.endpoint, root, "run", "app/",
                          "--app=shop", "--max-unavailable=1", "--min-uptime=0", "--ttl=1h",
                          "--ready-command", 'test "$V" != new', "--", "sleep", "1200"])
    assert wait_for(lambda: wait(root) == 0)

    def wait_during_revert(writer: str, waiter: str, limit: str = "1h") -> int | None:
        """None if the change has expired before the wait began."""
        result = martlet.kvctl(writer, "put", "app/v", "new", f"--confirm-within={limit}", "-w", "json", check=False)
        if result.returncode != 0:
            return None
        name = f"wait-{json.loads(result.stdout)['confirmation_id']}"
        martlet.start(name, [martlet.programs / "kvctl", "--endpoints", martlet.endpoint, waiter,
                             *f"rollout status --app shop --wait --timeout {HANG_SECONDS}s".split()])
        assert wait_for(lambda: "up to date" in martlet.log(name))
        if limit == "1h":
            martlet.kvctl(root, "confirm", "--revert", json.loads(result.stdout)["confirmation_id"])
        assert wait_for(lambda: martlet.kvctl(root, "get", "app/v", "--raw").stdout != "new")
        code = martlet.processes[name].wait(HANG_SECONDS)
        return code if "0 of 1" in martlet.log(name) else None

    for user in root, pipeline:
        for command in "status shop --wait", "abort app/v", "promote app/":
            result = martlet.kvctl(user, "rollout", *command.split(), check=False)
            assert result.returncode != 0 and "rollout status --app shop" in result.stderr, result
        assert "--app" not in martlet.kvctl(user, "rollout", "abort", "apple", check=False).stderr

        martlet.kvctl(user, "put", "app/v", f"by {user}", "-m", "taken back, not confirmed in time")
        assert wait(user) == 0
        assert wait_during_revert(user, user) == 1
    assert martlet.kvctl(root, "rollout", "status", "app", "--wait").returncode == 0

    # The pipeline may not read the outcome of another user's change.
    assert wait_during_revert(root, pipeline) == 1
    assert wait_for(lambda: wait_during_revert(root, pipeline, "2s")) == 1


run_scenario(blocked_changes, waits)
