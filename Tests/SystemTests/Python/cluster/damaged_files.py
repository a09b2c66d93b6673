"""Each file of a data directory is damaged in each way. The member has all its data, or is refused unchanged.

Usage: damaged_files.py SCENARIO PROGRAMS
"""

import os
import shutil
import subprocess
import zlib
from collections.abc import Callable, Iterator
from pathlib import Path

from cluster.space import put
from harness import HANG_SECONDS
from harness.martlet import Martlet, is_healthy, run_scenario
from harness.processes import wait_for

DIRECTORY = Path("store")
FLAGS = "--snapshot-count=25", "--snapshot-catchup-entries=1"


def overwrite(file: Path, offset: int, content: bytes) -> None:
    with file.open("r+b") as stream:
        stream.seek(offset)
        stream.write(content)


def flip(file: Path) -> None:
    """In a segment, the byte is in the first batch."""
    content = file.read_bytes()
    offset = min(len(content) // 2, 540)
    overwrite(file, offset, bytes(byte ^ 1 for byte in content[offset:offset + 1]))


DAMAGES: dict[str, Callable[[Path], None]] = {
    "deleted": Path.unlink,
    "emptied": lambda file: os.truncate(file, 0),
    "zeroed": lambda file: overwrite(file, 0, bytes(file.stat().st_size)),
    "cut short": lambda file: os.truncate(file, file.stat().st_size // 2),
    "flipped": flip,
}


def contents() -> dict[str, int]:
    """A refused start creates `lock` and `applying`, which hold no data."""
    return {f.name: zlib.crc32(f.read_bytes()) for f in DIRECTORY.iterdir() if f.name not in ("lock", "applying")}


def keys(store: Martlet) -> str:
    return store.kvctl("get", "key/", "--prefix", "--keys-only").stdout


def starts(store: Martlet) -> bool:
    process, member = store.start_member("store", *FLAGS), store.members["store"]
    assert wait_for(lambda: process.poll() is not None or is_healthy(member.host, member.port))
    assert process.poll() in (None, 65), store.log("store")
    return process.poll() is None


def cases(store: Martlet) -> Iterator[tuple[Path, str]]:
    """Yields each case with a fresh copy of a restored directory, with a full, an active and an unused segment."""
    store.kvctl("snapshot", "save", "backup")
    store.stop("store")
    store.restore("backup")
    for numbers in range(1), range(1, 18):
        assert starts(store)
        for number in numbers:
            put(store, f"key/{number}")
        expected = keys(store)
        store.stop("store")
    Path("expected").write_text(expected)
    DIRECTORY.rename("intact")
    for file in sorted(Path("intact").iterdir()):
        for damage in DAMAGES:
            shutil.copytree("intact", DIRECTORY)
            yield DIRECTORY / file.name, damage
            shutil.rmtree(DIRECTORY)


def judge(store: Martlet, file: Path, damage: str, expected: str) -> None:
    before, member = contents(), store.members["store"]
    check = subprocess.run(
        [store.programs / "kvserver", "check", *store.identity("store"), "--listen-peer-urls", member.peer_url,
         "--listen-client-urls", member.url], capture_output=True, text=True, timeout=HANG_SECONDS)
    restore = store.kvctl("snapshot", "restore", DIRECTORY, "--data-dir", "restored", "--no-fence", check=False)
    shutil.rmtree("restored", ignore_errors=True)
    is_accepted = starts(store)
    print(f"{file.name} {damage}: {'whole' if is_accepted else 'refused'}", flush=True)
    assert (check.returncode == 0) == (restore.returncode == 0) == is_accepted, (check, restore)
    if is_accepted:
        assert keys(store) == expected
        store.kill("store")
        return
    assert contents() == before
    name = "snap-" if file.name.startswith("snap-") else file.name
    for message in check.stdout, restore.stderr, store.log("store").splitlines()[-1]:
        assert name in message and any(remedy in message for remedy in ("backup", "delete the file")), message


def stopped(store: Martlet) -> None:
    for file, damage in cases(store):
        DAMAGES[damage](file)
        judge(store, file, damage, Path("expected").read_text())


def running(store: Martlet) -> None:
    """The member gets another write, and is killed. It may have stopped by then."""
    for file, damage in cases(store):
        assert starts(store)
        DAMAGES[damage](file)
        is_acknowledged = store.kvctl("put", "key/0", "newer", check=False).returncode == 0
        store.kill("store")
        judge(store, file, damage, Path("expected").read_text())
        if is_acknowledged and starts(store):
            assert store.kvctl("get", "key/0", "--raw").stdout == "newer"
            store.kill("store")


def last_write(store: Martlet) -> None:
    """A member that stops marks its last batch as synced, so damage to that is not taken for a torn write."""
    store.kvctl("put", "key/0", "the last write")
    store.stop("store")
    segment = DIRECTORY / "log-0000000000000001"
    overwrite(segment, segment.read_bytes().index(b"the last write"), b"T")
    assert not starts(store)


if __name__ == "__main__":
    run_scenario(stopped, running, last_write)
