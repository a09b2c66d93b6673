"""A service that an agent configures and restarts, with systemd's default start limit."""

from pathlib import Path

from ..gateway import Json
from .processes import read_file
from .record import LISTEN, START_LIMIT, START_LIMIT_SECONDS, UNUSABLE

DOWN = "down"
RESTART = f"""cd "$0" || exit
echo {DOWN} >running
now=$(date +%s%3N) begin=0 count=0
[ ! -s starts ] || read -r begin count <starts
[ $((now - begin)) -le {START_LIMIT_SECONDS * 1000} ] || begin=$now count=0
echo "$begin $((count + 1))" >starts
[ "$count" -lt {START_LIMIT} ] && ! grep -q {UNUSABLE} conf && cp conf running"""


class Unit:
    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self.file = directory / "conf"

    def template(self) -> Json:
        return {
            "contents": f'{{{{key "{LISTEN}"}}}}', "destination": str(self.file), "check": "test -s '{{.src}}'",
            "exec": {"command": ["sh", "-c", RESTART, str(self._directory)]}}

    def value(self) -> str:
        """What it runs with, or DOWN. Empty before its first start."""
        return read_file(self._directory / "running").strip()
