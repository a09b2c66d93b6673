"""The real programs. Each responds to `GET /` with a word from its configuration."""

import os
import shlex
import subprocess
from pathlib import Path

from harness.manual import REPOSITORY, block
from harness.ports import HOST
from harness.processes import wait_for
from real_programs import require
from real_programs.backend import HANG
from real_programs.traffic import get

GUIDE = "languages.md"
# The directories in which `Scripts/test-tools.sh` installs the programs.
TOOLS = [REPOSITORY / ".build" / path
         for path in ("test-recipes-venv/bin", "test-traefik/bin", "test-nginx/usr/sbin", "test-haproxy/usr/sbin")]
RUN = "kvctl run /shop/ --app shop --dir live --ready http://127.0.0.1:8000/"


def replace_once(text: str, old: str, new: str) -> str:
    assert text.count(old) == 1, f"the guide's program no longer has {old}"
    return text.replace(old, new)


class Program:
    """One instance, which runs in the directory `home` and reads the files in `home/live`."""

    # The `kvctl run` command that a user would write, for port 8000. The agent's definition is derived from it.
    recipe: str
    extension: str
    # Whether the program reads every file of its directory, so that a second file can override the first.
    reads_directory = True

    def __init__(self, home: Path, port: int, backend: str, built: Path) -> None:
        self.home, self.port, self.backend, self.built = home, port, backend, built
        words = shlex.split(self.localized(self.recipe).replace("\\\n", ""))
        end = words.index("--")
        self.options = dict(zip(words[3:end:2], words[4:end:2], strict=True))
        self.command = words[end + 1:]
        self.file, self.override_file = f"config.{self.extension}", f"override.{self.extension}"

    @classmethod
    def build(cls, directory: Path) -> None:
        """Runs once for all cells, which find the directory as `built`."""

    @classmethod
    def watches(cls) -> bool:
        return "--signal none" in cls.recipe

    def localized(self, text: str) -> str:
        return text.replace("8000", str(self.port))

    def install(self) -> None:
        """Writes the files that no deliverer provides."""
        raise NotImplementedError

    def config(self, word: str) -> str:
        raise NotImplementedError

    def override(self, word: str) -> str:
        return self.config(word)

    def rejected(self) -> list[str]:
        """Files that fail the check. If the program can load such a file at all, it can load the first."""
        raise NotImplementedError

    def accepts_changes(self, pid: int) -> bool:
        """Whether a program that serves would also notice its next event or signal."""
        return True

    def reread(self) -> None:
        """If other files can make the program read its directory, does that, and waits for the result."""


class Traefik(Program):
    # Traefik has no command that checks a file, so the check is a policy that forbids one path.
    recipe = RUN + """ --signal none --check 'grep -q path: {{.src}}/config.yml && ! grep -q Bad {{.src}}/config.yml' \
        -- traefik --configfile traefik.yml"""
    extension = "yml"
    rereads = 0

    def install(self) -> None:
        (self.home / "traefik.yml").write_text(f"""\
global: {{checkNewVersion: false, sendAnonymousUsage: false}}
entryPoints: {{web: {{address: "{HOST}:{self.port}"}}}}
providers: {{file: {{directory: live}}}}
""")

    def route(self, name: str, priority: int, path: str, word: str) -> str:
        return f"""\
http:
  routers:
    {name}: {{rule: "Path(`{path}`)", priority: {priority}, middlewares: [{name}], service: {name}}}
  middlewares:
    {name}: {{replacePath: {{path: /{word}}}}}
  services:
    {name}: {{loadBalancer: {{servers: [{{url: "http://{self.backend}"}}]}}}}
"""

    def config(self, word: str) -> str:
        return self.route("shop", 1, "/", word)

    def override(self, word: str) -> str:
        return self.route("override", 2, "/", word)

    def rejected(self) -> list[str]:
        return [self.config("Bad")]

    def reread(self) -> None:
        # Traefik loads all files at once, so with the neighbour's route it has all that the directory held before.
        self.rereads += 1
        word = f"Neighbour{self.rereads}"
        (self.home / "neighbour").write_text(self.route("neighbour", 1, "/neighbour", word))
        (self.home / "neighbour").rename(self.home / "live/neighbour.yml")
        require(wait_for(lambda: get(self.port, "/neighbour") == word), "stuck", "Traefik does not load its directory")


class Nginx(Program):
    # As in the manual, the check has no {{.src}}, so it runs with the new files in place.
    recipe = RUN + """ --signal HUP --stop-signal QUIT \
        --check 'test -s live/config.conf && nginx -t -q -p . -c nginx.conf -e stderr' \
        -- nginx -p . -c nginx.conf -e stderr"""
    extension = "conf"

    def install(self) -> None:
        paths = " ".join(f"{kind}_temp_path temp;" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        (self.home / "nginx.conf").write_text(f"""\
daemon off; pid nginx.pid; error_log stderr; events {{}}
http {{ access_log off; {paths} server {{ listen {HOST}:{self.port}; include live/*.conf; }} }}
""")

    def config(self, word: str) -> str:
        return f"location / {{ proxy_pass http://{self.backend}/{word}; }}\n"

    def override(self, word: str) -> str:
        return self.config(word).replace("location", "location =")

    def rejected(self) -> list[str]:
        return [self.config("Bad") + "no_such_directive;\n"]


class HAProxy(Program):
    recipe = RUN + """ --signal USR2 --stop-signal USR1 --check 'haproxy -c -q -f haproxy.cfg -f {{.src}}' \
        -- haproxy -W -db -f haproxy.cfg -f live"""
    extension = "cfg"

    def install(self) -> None:
        # A backend whose name is computed may be missing.
        (self.home / "haproxy.cfg").write_text(f"""\
global
  maxconn 200
defaults
  mode http
  timeout connect 1m
  timeout client 1m
  timeout server 1m
frontend web
  bind {HOST}:{self.port}
  use_backend %[str(override)]
  default_backend shop
""")

    def config(self, word: str) -> str:
        return f"backend shop\n  http-request set-path /{word}\n  server only {self.backend}\n"

    def override(self, word: str) -> str:
        return self.config(word).replace("backend shop", "backend override")

    def rejected(self) -> list[str]:
        return [self.config("Bad") + "  no-such-keyword\n"]


class GuideProgram(Program):
    """A recipe of the guide, whose handler gets one more line, so that a value can hang it."""

    extension = "toml"
    reads_directory = False

    def config(self, word: str) -> str:
        return f'greeting = "{word}"\nlimit = 20\nnew_key = 1\n'

    def rejected(self) -> list[str]:
        return ['greeting = "Bad"\nlimit = 0\n', 'greeting = "Bad"\nlimit = "many"\n', 'greeting = "Bad\n']

    def install_wsgi(self, name: str, greeting: str) -> None:
        handler = "def application(environ, start_response):\n"
        hang = f'    if {greeting} == "{HANG}": __import__("threading").Event().wait()\n'
        (self.home / name).write_text(replace_once(self.localized(block(GUIDE, name)), handler, handler + hang))


class Gunicorn(GuideProgram):
    recipe = block(GUIDE, "gunicorn")

    def install(self) -> None:
        self.install_wsgi("wsgi.py", "greeting.decode()")


class Viper(GuideProgram):
    recipe = block(GUIDE, "viper")

    @classmethod
    def build(cls, directory: Path) -> None:
        response = "fmt.Fprint(w, current.Load().Greeting)"
        hang = f'if current.Load().Greeting == "{HANG}" {{ select {{}} }}\n'
        source = replace_once(block(GUIDE, "main.go"), response, hang + response)
        # All instances share one executable, so its port comes from the environment.
        source = replace_once(source, '"127.0.0.1:8000"', '"127.0.0.1:"+os.Getenv("PORT")')
        (directory / "main.go").write_text(replace_once(source, '"net/http"', '"net/http"\n"os"'))
        subprocess.run([REPOSITORY / "Scripts/go-example.sh", "build", "-o", directory / "shop"], check=True,
                       env={**os.environ, "MARTLET_GO_SOURCE": str(directory)})

    def install(self) -> None:
        (self.home / "shop").symlink_to(self.built / "shop")


class Watchfiles(GuideProgram):
    recipe = block(GUIDE, "watchfiles")
    reads_directory = True

    def install(self) -> None:
        self.install_wsgi("watching.py", 'settings["greeting"]')

    def accepts_changes(self, pid: int) -> bool:
        # It listens before it watches.
        return any("inotify wd:" in path.read_text() for path in Path(f"/proc/{pid}/fdinfo").iterdir())


PROGRAMS = {kind.__name__.lower(): kind for kind in (Traefik, Nginx, HAProxy, Gunicorn, Viper, Watchfiles)}
