"""The web UI behind nginx, with the guide's example.

Usage: proxy.py PORT [BEHAVIOUR...], with the path of nginx in NGINX.
"""

import contextlib
import os
import re
import urllib.request
from collections.abc import Iterator
from pathlib import Path

from browser import Page
from harness.ports import free_ports
from harness.processes import running, scratch_directory, wait_for
from page_harness import get, port, put, run

GUIDE = Path(__file__).resolve().parents[4] / "docs/guides/web-ui.md"
EXAMPLE = re.search(r"```nginx\n(.*?)```", GUIDE.read_text(), re.S)[1].replace("10.0.0.1:2379", f"127.0.0.1:{port}")


@contextlib.contextmanager
def behind_nginx(page: Page, locations: str) -> Iterator[None]:
    [front] = free_ports(1)
    paths = "".join(f"{kind}_temp_path temp;" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    with scratch_directory() as directory:
        Path("nginx.conf").write_text(f"""daemon off; master_process off; pid nginx.pid; events {{}}
            http {{ access_log off; {paths} server {{ listen 127.0.0.1:{front}; {locations} }} }}""")
        with running([os.environ["NGINX"], "-p", directory, "-c", "nginx.conf", "-e", "stderr"], "nginx.log"):
            page.url = f"http://127.0.0.1:{front}/martlet/"
            assert wait_for(lambda: urllib.request.urlopen(page.url + "ui").url) == page.url + "ui/"
            yield
            page.driver.get("about:blank")


def save(page: Page, text: str) -> None:
    put("key", "old")
    page.load("#/keys?key=key")
    page.click("Edit")
    page.write(text)
    page.click("Review")
    page.click("Save")


def reads_writes_and_watches(page: Page) -> None:
    with behind_nginx(page, EXAMPLE):
        save(page, "new")
        page.shows(".current > .value", "new")
        put("key", "newer")
        page.shows(".news", "This key was changed")
        page.evaluate("""async () =>
            (await import('./gateway.js')).call('kv/put', { key: btoa('large'), value: btoa('x'.repeat(1.5e6)) })""")
        assert len(get("large")) == 1_500_000


def names_a_refusal(page: Page) -> None:
    refusals = {"413": "HTTP 413", "504": "Time-out. The outcome is unknown", "302 /login": "a redirect"}
    for response, text in refusals.items():
        with behind_nginx(page, EXAMPLE + f"location /martlet/v3/kv/txn {{ return {response}; }}"):
            save(page, "new")
            page.shows(".editor .failure", text)
            assert ("unknown" in page.text(".editor .failure")) == (response == "504")
            page.click("Discard")
    with behind_nginx(page, EXAMPLE + "location /martlet/v3/ { deny all; }"):
        page.load()
        page.shows("#trouble", "A proxy responded with HTTP 403")


run([reads_writes_and_watches, names_a_refusal], globals())
