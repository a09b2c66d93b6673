"""What happens to a running program. Every scenario ends with a good change, which shows that deliveries go on."""

import contextlib
import dataclasses
import time
from collections.abc import Callable, Iterator

from harness.processes import wait_for
from real_programs import PATIENCE_SECONDS, require
from real_programs.backend import HANG
from real_programs.deliverers import PREFIX, Deliverer, readers
from real_programs.fleet import FIRST, Fleet
from real_programs.programs import Program
from real_programs.traffic import get

# Whether a watcher reads its directory at a bad moment is a matter of chance, so it gets many changes.
WATCHED_CHANGES, SIGNALLED_CHANGES = 16, 4
# A hang may last for the deliverer's timeout, and then for the time of a fallback. kvctl's timeout is 30 s, or on a
# slow machine this multiple of the program's start.
START_MULTIPLE, FALLBACK_SECONDS = 4, 45


@dataclasses.dataclass(frozen=True)
class Scenario:
    play: Callable[[Fleet], None]
    # The number of instances, if the deliverer has turns.
    instances: int = 1
    is_hasty: bool = False
    probes: bool = False
    # Whether the program may be started more than once, if the deliverer owns it.
    restarts: bool = False
    # Returns the reason why the scenario does not apply.
    exception: Callable[[type[Program], type[Deliverer]], str | None] = lambda program, deliverer: None


def change(fleet: Fleet) -> None:
    fleet.apply("Welcome")


def series(fleet: Fleet) -> None:
    """Traefik also watches the files that it has started with, so only later changes depend on the directory."""
    for number in range(WATCHED_CHANGES if fleet.program.watches() else SIGNALLED_CHANGES):
        fleet.apply(f"Change{number + 1}")


def delete(fleet: Fleet) -> None:
    """Deletes an optional key, whose effect must end, and then the required one, whose value must stay."""
    program = fleet.program
    optional = PREFIX + program.override_file
    fleet.apply("Override" if program.reads_directory else FIRST, "put", optional, program.override("Override"))
    fleet.apply(FIRST, "del", optional)
    # With another key, the prefix is not empty, so that the deletion reaches the check.
    fleet.apply(FIRST, "put", PREFIX + "notes.txt", "unused")
    fleet.martlet.kvctl("del", fleet.key)
    # kvctl's check rejects the files, and the agent's template waits for the key.
    fleet.await_status(lambda: any(each["state"] == "rejected" or "missing data" in each.get("cause", "")
                                   for each in readers(fleet.martlet)), "the missing key")
    fleet.observe()
    fleet.apply("Welcome")


def reject(fleet: Fleet) -> None:
    gate = fleet.gates["check"]
    for count, text in enumerate(fleet.program.rejected(), 1):
        with gate.held():
            writer = fleet.write("put", fleet.key, text)
            gate.await_arrival()
            fleet.observe()
        output = fleet.outcome(writer, 1)
        require(("--check" if fleet.first.takes_turns else "check") in output, "report", f"no cause in: {output}")
        if fleet.first.takes_turns:
            fleet.await_instances("stopped")
            rejections = sum(each.log().count("keeps its previous values") for each in fleet.instances)
            require(rejections == count, "turns", f"{count} bad values were tried {rejections} times")
        fleet.observe()
    fleet.apply("Welcome")


def hang(fleet: Fleet) -> None:
    """The value passes the check. The deliverer must restore the previous one, and spare the other instance."""
    limit = max(PATIENCE_SECONDS, START_MULTIPLE * fleet.start_seconds) + FALLBACK_SECONDS
    with fleet.traffic.outage():
        writer = fleet.write("put", fleet.key, fleet.program.config(HANG))
        began = fleet.traffic.await_failure()
        require(began, "stuck", "the value does not reach the program")
        require(fleet.traffic.serves(FIRST, began + limit - time.monotonic()),
                "hangs", f"the program has not responded for {limit:.0f} s")
    fleet.outcome(writer, 1)
    fleet.apply("Welcome")


def kill_check(fleet: Fleet) -> None:
    """Kills the deliverer while it checks a bad value, which is still in the store at the restart."""
    instance, gate = fleet.first, fleet.gates["check"]
    with downtime(fleet):
        with gate.held():
            writer = fleet.write("put", fleet.key, fleet.program.rejected()[0])
            gate.await_arrival()
            writer.kill()
            instance.kill()
            gate.abandon()
        if not instance.owns_program:
            fleet.observe()
        instance.restart()
    fleet.await_readers("rejected", "held")
    fleet.observe()
    fleet.apply("Welcome")


def kill_delivery(fleet: Fleet) -> None:
    """Kills the deliverer once a good file is in place: before the agent's signal, or in kvctl's trial."""
    instance, gate = fleet.first, fleet.gates["reload"]
    fleet.ledger.values.append("Interrupted")
    with downtime(fleet):
        with gate.held():
            writer = fleet.write("put", fleet.key, fleet.program.config("Interrupted"))
            require(wait_for(lambda: fleet.has_file(instance, "Interrupted")), "stuck", "the file does not arrive")
            if not instance.owns_program:
                gate.await_arrival()
            writer.kill()
            instance.kill()
            gate.abandon()
        instance.restart()
        # kvctl starts with the proven value. If its turn comes before the program is ready, it restarts the program
        # instead of reloading it. That depends on the machine's speed, so the downtime lasts until the change ends.
        fleet.await_rest()
    fleet.applied()
    fleet.apply("Welcome")


@contextlib.contextmanager
def downtime(fleet: Fleet) -> Iterator[None]:
    """Excuses failed requests until the program serves again, if it ends with its deliverer."""
    with fleet.traffic.outage() if fleet.first.owns_program else contextlib.nullcontext():
        yield
        require(wait_for(lambda: get(fleet.program.port)), "down", "the program does not serve after the restart")
        fleet.traffic.sample()


def lacks_reload_command(program: type[Program], deliverer: type[Deliverer]) -> str | None:
    if program.watches() and not deliverer.owns_program:
        return "the program watches its files, so the agent's delivery is one rename, which has no middle"
    return None


# The longest ones come first, so that the others run while they wait.
SCENARIOS = {
    "hang": Scenario(hang, instances=2, probes=True, restarts=True),
    "series": Scenario(series, is_hasty=True),
    "kill-check": Scenario(kill_check, restarts=True),
    "kill-delivery": Scenario(kill_delivery, restarts=True, exception=lacks_reload_command),
    "delete": Scenario(delete, is_hasty=True),
    "reject": Scenario(reject, instances=3, is_hasty=True),
    "change": Scenario(change, instances=3),
}
