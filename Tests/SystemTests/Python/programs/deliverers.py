"""One service under each of the four programs that deliver configuration.

The service reads `workers` from /app/app.yaml, and the secret /app/password.
Its check rejects a word, and it fails later with 99.
"""

import re
from pathlib import Path

from harness.martlet import KVCTL_TIMEOUTS, Martlet

KINDS = ("run", "watch", "agent", "provider")
LOGIN = "--user=app:app"
PROGRAM = """echo "$WORKERS $PASSWORD" >"$0/new"; mv "$0/new" "$0/value"
[ "$WORKERS" = 99 ] || exec sleep 3600; sleep 0.3; exit 1"""
WITHOUT_SECRET = " without the secret"
TEMPLATE = """\
template:
  contents: '{{ (key "/app/app.yaml" | parseYAML).workers }} {{ key "/app/password" }}'
  destination: ../value
  check: '! grep -q four {{.src}}'
  command: '! grep -q 99 HOME/value'
"""


class Deliverer:
    def __init__(self, martlet: Martlet, kind: str, group: str, probe: str) -> None:
        self.kind = kind
        self.name = f"{kind}-{group}"
        self.label = f"name={self.name}"
        self._martlet = martlet
        self._group = group
        self._probe = probe
        self._home = Path(self.name).resolve()
        self._log_start = 0
        (self._home / "templates").mkdir(parents=True)
        (self._home / "templates/app.yaml").write_text(TEMPLATE.replace("HOME", str(self._home)))

    def start(self) -> None:
        labels = f"{self.label},group={self._group}"
        identity = f"{self.name},{labels}"
        options = ["/app/", "--endpoints", self._martlet.endpoint, LOGIN, *KVCTL_TIMEOUTS, "--expand", "--as", identity]
        kvctl = self._martlet.programs / "kvctl"
        value = self._home / "value"
        if self.kind == "run":
            command = [kvctl, "run", *options, "--cache", self._home / "cache", "--min-uptime", "2s",
                       "--check", '[ "$WORKERS" != four ]', "--", "sh", "-c", PROGRAM, self._home]
        elif self.kind == "watch":
            command = [kvctl, "watch", *options, "--prefix", "--env", value,
                       "--", "sh", "-c", '! grep -qE "four|99" "$0"', value]
        elif self.kind == "agent":
            command = self._martlet.agent_command(self.name, LOGIN, "--labels", labels)
        else:
            command = [self._probe, self._martlet.endpoint, identity]
        if self._has_cache:
            # Here the file only shows what the running program has.
            value.unlink(missing_ok=True)
        self._log_start = 0
        self._martlet.start(self.name, command)

    def stop(self) -> None:
        self._martlet.processes[self.name].terminate()
        self._martlet.processes[self.name].wait()

    @property
    def _has_cache(self) -> bool:
        return self.kind in ("run", "provider")

    def has_saved(self, workers: str) -> bool:
        """Whether a restart would find this value on the disk."""
        if self._has_cache:
            cache = (self._home / "cache").read_text()
            assert self.kind != "provider" or "sesame" not in cache
            return re.search(rf"workers\W+{workers}\b", cache) is not None
        return self.value() == workers

    def value(self) -> str | None:
        """None before the first delivery, and empty without the setting."""
        path = self._home / "value"
        if not path.exists():
            return None
        text = path.read_text()
        workers = re.sub("WORKERS=|PASSWORD=|sesame", "", text).strip()
        return workers if "sesame" in text or not workers else workers + WITHOUT_SECRET

    def has_exited(self) -> bool:
        return self._martlet.processes[self.name].poll() is not None

    def forget_log(self) -> None:
        self._log_start = len(self._martlet.log(self.name))

    def has_reported(self, pattern: str) -> bool:
        if re.search(pattern, self._martlet.log(self.name)[self._log_start:]):
            return True
        # Only the agent's status names a missing key.
        return self.kind == "agent" and re.search(pattern, self._file_status()) is not None

    def _file_status(self) -> str:
        return str(self._martlet.api(self.name).get("/status").json["templates"])
