"""The ways in which the keys under /shop/ reach a program."""

import json
import re
from pathlib import Path

from harness.martlet import KVCTL_TIMEOUTS, Martlet
from harness.processes import wait_for
from real_programs import require
from real_programs.backend import Gate
from real_programs.programs import Program

PREFIX = "/shop/"


def is_running(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] != "Z"
    except (FileNotFoundError, ProcessLookupError):
        return False


class Deliverer:
    """Delivers to one instance. Its check begins at the gate `check`."""

    # Whether several instances take turns, and a failure on one stops the change.
    takes_turns: bool
    # Whether the program ends when its deliverer is killed.
    owns_program: bool

    def __init__(self, martlet: Martlet, program: Program, gates: dict[str, Gate]) -> None:
        self.martlet, self.program, self.gates = martlet, program, gates
        self.home = program.home
        # Each start has a name of its own, and so a log of its own.
        self._names: list[str] = []

    def start(self, *, is_hasty: bool, probes: bool) -> None:
        """`is_hasty` shortens the trial of a change. With `probes`, the deliverer must notice a hang."""
        raise NotImplementedError

    def restart(self) -> None:
        self._names.append(f"{self.home.name}-start-{len(self._names) + 1}")
        self.martlet.start(self._names[-1], self._in_home(self._command))

    def kill(self) -> None:
        self.martlet.kill(self._names[-1])

    def log(self) -> str:
        return "".join(map(self.martlet.log, self._names))

    def pid(self) -> int:
        """The program's current or last process."""
        return int((self.home / "pids").read_text().split()[-1])

    def starts(self) -> int:
        return len((self.home / "pids").read_text().split())

    def _in_home(self, command: list) -> list:
        return ["env", "-C", self.home, f"HOME={self.home}", f"PORT={self.program.port}", *command]

    def _program_command(self) -> list[str]:
        return ["sh", "-c", 'echo $$ >>pids; exec "$@"', "sh", *self.program.command]


class Run(Deliverer):
    """`kvctl run` with the program's recipe, which always has a readiness check."""

    takes_turns = owns_program = True

    def start(self, *, is_hasty: bool, probes: bool) -> None:
        options = dict(self.program.options)
        options["--check"] = f"{self.gates['check'].command} && {options['--check']}"
        if is_hasty:
            options["--min-uptime"] = "1s"
        self._command = [self.martlet.programs / "kvctl", "run", PREFIX, "--endpoints", self.martlet.endpoint,
                         *KVCTL_TIMEOUTS, *(word for pair in options.items() for word in pair),
                         "--", *self._program_command()]
        self.restart()

    def kill(self) -> None:
        super().kill()
        # A supervisor also waits for the old processes before it starts new ones.
        require(wait_for(lambda: not is_running(self.pid())), "orphan", "the program outlives kvctl")


class Agent(Deliverer):
    """A template for each file, with the recipe's check and signal. The suite starts the program."""

    takes_turns = owns_program = False

    def start(self, *, is_hasty: bool, probes: bool) -> None:
        program, node = self.program, f"{self.home.name}-agent"
        # The agent's {{.src}} is a file, and the recipe's is a directory.
        check = re.sub(r"(\{\{\.src\}\})/\S+", r"\1", program.options["--check"])
        templates = [{"contents": f'{{{{key "{PREFIX}{program.file}"}}}}',
                      "destination": str(self.home / "live" / program.file),
                      "check": f"cd {self.home} && {self.gates['check'].command} && {check}"}]
        if program.reads_directory:
            templates.append({"contents": f'{{{{keyOrDefault "{PREFIX}{program.override_file}" ""}}}}',
                              "destination": str(self.home / "live" / program.override_file)})
        if command := self._reload_command(probes):
            templates = [{**template, "command": command} for template in templates]
        (self.home / "live").mkdir()
        (self.martlet.directory / node / "templates").mkdir(parents=True)
        (self.martlet.directory / node / "templates/shop.json").write_text(json.dumps({"template": templates}))
        self._command = self.martlet.agent_command(node)
        self.restart()
        require(wait_for(lambda: [each["state"] for each in readers(self.martlet)] == ["up_to_date"]),
                "stuck", "the agent does not render the first files")
        self.martlet.start(self.home.name, self._in_home(self._program_command()))

    def _reload_command(self, probes: bool) -> str | None:
        program, steps = self.program, []
        if not program.watches():
            steps += [self.gates["reload"].command, f"kill -{program.options['--signal']} $(cat pids)"]
        if probes:
            # The agent learns of a hang only from its command, which therefore waits for the word of the new file.
            request = f"curl -qsf --noproxy '*' -m 3 {program.options['--ready']}"
            steps.append(f'until word=$({request}) && grep -qwF "$word" live/{program.file}; do sleep 0.2; done')
        # The first files are rendered before the program starts.
        return f"cd {self.home} && test -e pids || exit 0; {' && '.join(steps)}" if steps else None


def status(martlet: Martlet, *subject: str) -> dict:
    result = martlet.kvctl("rollout", "status", *subject, "-w", "json", check=False)
    return json.loads(result.stdout or "{}")


def readers(martlet: Martlet) -> list[dict]:
    return [each for each in status(martlet, PREFIX).get("readers", []) if each["state"] != "lost"]


DELIVERERS = {"run": Run, "agent": Agent}
