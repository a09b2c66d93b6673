"""Installs the programs into a prefix, uses and upgrades them, and removes them.

    installation.py SCRIPTS PROGRAMS
"""

import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

from harness.ports import free_ports
from harness.processes import running, scratch_directory, wait_for

scripts, programs = map(Path, sys.argv[1:])
NAMES = ["kvserver", "kvctl", "kvagent"]


def run(*command, code=0):
    result = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    assert result.returncode == code, result
    return result.stdout


def install(*arguments, code=0):
    return run(scripts / "install.sh", "--prefix", prefix.name, *arguments, code=code)


def files():
    return {str(path.relative_to(prefix)) for path in prefix.rglob("*") if not path.is_dir()}


def refuses_incomplete_programs():
    Path("copies").mkdir()
    for name in NAMES:
        assert f"has no {name}" in install("--bin", "copies", code=1)
        shutil.copy(programs / name, "copies")
    if "libswiftCore" in run("readelf", "-d", "copies/kvserver"):
        assert "needs the Swift runtime" in install("--bin", "copies", code=1)
    shutil.copy("/bin/true", "copies/kvserver")
    assert "different releases" in install("--bin", "copies", code=1)
    for name in NAMES:
        shutil.copy("/bin/true", f"copies/{name}")
    assert "would not find its backtracer" in install("--bin", "copies", code=1)
    assert "needs a directory" in install("--prefix", "", code=64)
    assert files() == {"bin/other"}


def installs_everything():
    assert "export PATH=" in install("--bin", programs)
    for name, section in zip(NAMES, "811", strict=True):
        libraries = run("ldd", prefix / "bin" / name)
        assert "libc.so" in libraries and "swift" not in libraries, libraries
        assert "(RELR)" not in run("readelf", "-d", prefix / "bin" / name)
        assert run(prefix / "bin" / name, "--version") == run(programs / name, "--version")
        assert ".SH NAME" in run("zcat", prefix / f"share/man/man{section}/{name}.{section}.gz")
        for place in "bash-completion/completions/{}", "zsh/site-functions/_{}", "fish/vendor_completions.d/{}.fish":
            assert name in (prefix / "share" / place.format(name)).read_text()
    assert all(path.stat().st_mode & 0o004 for path in prefix.glob("*/**/*") if path.name != "other")
    assert (prefix / "bin").stat().st_mode & 0o777 == 0o700


def upgrades_while_running_and_reports_a_crash():
    os.environ["PATH"] = f"{prefix}/bin:{os.environ['PATH']}"
    # The Swift runtime would prefer this one, in the working directory.
    shutil.copy("/bin/true", "swift-backtrace")
    client, peer = (f"http://127.0.0.1:{port}" for port in free_ports(2))
    with running(["kvserver", "--listen-client-urls", client, "--listen-peer-urls", peer], "server.log") as server:
        run("kvctl", "--endpoints", client, "endpoint", "health", "--wait", "2m")
        before = files()
        assert "export PATH=" not in install("--bin", prefix / "bin") and files() == before
        assert run("kvctl", "--endpoints", client, "put", "key", "value") == "OK\n"
        server.send_signal(signal.SIGSEGV)
        assert wait_for(lambda: "Backtrace took" in Path("server.log").read_text())


with scratch_directory():
    os.umask(0o077)
    prefix = Path("my prefix").resolve()
    (prefix / "bin").mkdir(parents=True)
    (prefix / "bin/other").touch()
    refuses_incomplete_programs()
    installs_everything()
    upgrades_while_running_and_reports_a_crash()
    install("--uninstall")
    assert files() == {"bin/other"}
    assert "installed nothing" in install("--uninstall", code=1)
