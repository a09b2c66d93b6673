"""From one prefix to another in one reviewed change, with the web UI and with kvctl. It enables authentication.

Usage: environments.py PORT [BEHAVIOUR...], with the path of kvctl in KVCTL.
"""

import json
import os
import subprocess

from selenium.webdriver.common.keys import Keys

from browser import Page
from harness.martlet import KVCTL_TIMEOUTS
from page_harness import b64, call, default_headers, get, port, put, run, writes


def kvctl(command: str, code: int = 0) -> str:
    words = [os.environ["KVCTL"], f"--endpoints=127.0.0.1:{port}", *KVCTL_TIMEOUTS, *command.split()]
    result = subprocess.run(words, capture_output=True, text=True)
    assert result.returncode == code, result
    return result.stdout + result.stderr


def store(prefix: str, **values: str | None) -> None:
    call("kv/txn", writes(**{prefix + name: value for name, value in values.items()}))


def values(prefix: str, names: str) -> list[str | None]:
    return [value and value.decode() for value in (get(prefix + name) for name in names.split())]


def revision() -> int:
    return int(call("kv/txn", {})["header"]["revision"])


def pick(page: Page, name: str) -> None:
    page.until(name, lambda: page.all(f".differences [data-item$=' {name}'] input"))[0].click()


def collect_edit(page: Page, key: str, text: str, action: str = "Add to the pending change") -> None:
    page.open(f"#/keys?key={key}")
    page.click("Edit")
    page.write(text)
    page.click(action)
    page.shows(".pane", "Your pending change has a new value")


def collect_deletion(page: Page, key: str) -> None:
    page.open(f"#/keys?key={key}")
    page.click("Delete …")
    page.click("Add to the pending change")
    page.shows(".pane", "Your pending change deletes this key")


def copies_with_kvctl(page: Page) -> None:
    store("/a/", **{"limit": "20", "new": "1", "db/host": "test"})
    store("/b/", **{"limit": "200", "old": "1", "db/host": "live", "db/password": "secret"})
    copy = "import --from-prefix /a --prefix /b --exclude db/ --prune"
    names = "limit new old db/host db/password"
    before = values("/b/", names)
    shown = kvctl(f"{copy} --exclude typo --dry-run --diff --exit-code", 5)
    assert "200" in shown and "live" not in shown and "--exclude typo matches no key" in shown, shown
    put("martlet/rules//b/limit", "integer 100..")
    assert "failed validation" in kvctl(copy, 1)
    call("kv/deleterange", {"key": b64("martlet/rules//b/limit")})
    assert "no key to copy" in kvctl("import --from-prefix /typo --prefix /b --prune --force", 1)
    assert values("/b/", names) == before
    kvctl(copy)
    assert values("/b/", names) == ["20", "1", None, "live", "secret"]
    kvctl(f"{copy} --dry-run --exit-code")
    kvctl("undo /b/")
    assert values("/b/", names) == before

    kvctl("rollout start /b --from-prefix /a --exclude db/ --to name=web-1")
    assert [kvctl(f"get /b/limit --raw --as {name}") for name in ("web-1", "web-2")] == ["20", "200"]
    kvctl("rollout promote /b --no-require-applied")
    assert values("/b/", names) == ["20", "1", "1", "live", "secret"]


def copies_picked_keys_as_one_change(page: Page) -> None:
    store("/staging/", host="test", limit="20", new="<b>1", password="hunter1", same="1")
    store("/prod/", host="live", limit="200", old="1", password="hunter2", same="1")
    names = "host limit new old password"
    page.open("#/keys?in=/staging/")
    page.click("Compare", within=".path")
    page.until("the form", lambda: page.all("#to-prefix"))[0].send_keys("/prod", Keys.ENTER)
    page.shows(".counts", "3 different, 1 only in /staging/, 1 only in /prod/, 1 equal.")
    assert page.texts(".differences .name") == names.split()
    assert not page.all(".differences :checked, main b") and "hunter" not in page.driver.page_source
    for name in "limit", "new", "old":
        pick(page, name)
    store("/staging/", limit="2000")
    page.shows(".differences", "2000")
    page.click("Review 3 keys …")
    page.shows(".review", "Create 1 key, change 1 key, delete 1 key.")
    collect_edit(page, "/prod/password", "first")
    collect_edit(page, "/prod/password", "hunter3", "Update the pending change")
    page.click("Pending (4)")
    page.shows(".steps", "+hunter3")
    before = revision()
    page.all("#reason")[0].send_keys("release 7", Keys.ENTER)
    page.shows(".change-log", "4 keys under /prod/\trelease 7")
    assert revision() == before + 1 and values("/prod/", names) == ["live", "2000", "<b>1", None, "hunter3"]
    assert not page.all("#pending:not([hidden])")

    page.click("Details")
    page.click("Undo …")
    page.click("Create 1 key, change 2 keys, delete 1 key")
    page.shows(".change-log", "undo revision")
    assert values("/prod/", names) == ["live", "200", None, "1", "hunter2"]
    assert page.driver.switch_to.active_element.text == "Undo …"


def starts_a_review_at_its_first_key(page: Page) -> None:
    store("/long/", **{f"{number:02}": "1" for number in range(40)})
    page.open("#/compare?from=/long/&to=/copy/")
    page.shows(".counts", "40 only in /long/")
    page.evaluate("() => document.querySelectorAll('.differences input').forEach((box) => box.click())")
    assert page.evaluate("() => { const view = document.querySelector('main'); view.scrollTop = 500; "
                         "return view.scrollTop; }") > 0
    page.click("Review 40 keys …")
    page.shows(".review", "Create 40 keys.")
    assert page.evaluate("() => document.querySelector('main').scrollTop") == 0
    page.click("Discard all …")
    page.click("Discard", within="dialog")
    page.shows(".review", "There is none.")


def keeps_all_drafts_after_a_conflict(page: Page) -> None:
    store("/race/", calm="1", lines="a\nb\nc", gone="1")
    collect_edit(page, "/race/calm", "2")
    collect_edit(page, "/race/lines", "A\nb\nc")
    collect_deletion(page, "/race/gone")
    page.click("Review it")
    store("/race/", lines="a\nb\nC", gone="needed")
    before = revision()
    page.click("Save")
    page.shows(".review", "Nothing was saved, because 2 keys changed meanwhile.")
    page.click("Review the result")
    page.click("Save")
    page.shows(".review", "because 1 key changed")
    assert revision() == before
    page.all(".choice input")[0].click()
    page.click("Review the result")
    page.click("Save")
    page.shows("#notice", "Saved at revision")
    assert values("/race/", "calm lines gone") == ["2", "A\nb\nC", "needed"]


def stages_one_canary(page: Page) -> None:
    store("/shop/db/", host="a", password="a", old="a")
    for name in "web-1", "web-2":
        put(f"martlet/instances/{name}//shop/", json.dumps({"revision": 1}))
    collect_edit(page, "/shop/db/host", "b")
    collect_edit(page, "/shop/db/password", "b")
    collect_deletion(page, "/shop/db/old")
    page.click("Review it")
    page.until("the form", lambda: page.all("#way [value=some]"))[0].click()
    page.all("#to")[0].clear()
    page.all("#to")[0].send_keys("name=web-2")
    page.shows(".reach", "Reaches 1 of 2 readers: web-2")
    page.click("Save")
    page.shows(".review .failure", "cannot delete keys")
    page.click("Remove", within="[data-item='/shop/db/old']")
    page.click("Save")
    page.shows("#view", "2 staged values for name=web-2")
    assert kvctl("get /shop/db/password --raw --as web-2") == "b" and values("/shop/db/", "host password") == ["a", "a"]
    kvctl("rollout promote /shop/db --no-require-applied")
    assert values("/shop/db/", "host password old") == ["b", "b", "a"]


def marks_the_changed_part_of_a_line(page: Page) -> None:
    cases = [
        ("timeout: 10000", "timeout: 1000", ["timeout: 1000[0]", "timeout: 1000"]),
        ("a=1 b=20 c=3", "a=7 b=20 c=30", ["a=[1] b=20 c=3", "a=[7] b=20 c=3[0]"]),
        ("\U0001f600 e\u0301 ", "\U0001f601 e\u0300", ["[\U0001f600] [e\u0301] ", "[\U0001f601] [e\u0300]"]),
        ("one", "2", ["one", "2"]),
    ]
    page.open("#/rules")
    for old, new, expected in cases:
        marked = page.evaluate("""async (...texts) => [...(await import('./diff.js')).diffView(...texts).children]
            .map((line) => [...line.childNodes].slice(1)
                .map((node) => (node.tagName === 'MARK' ? `[${node.textContent}]` : node.textContent)).join(''))""",
                               old, new)
        assert marked == expected, marked


def saves_one_edit_with_enter(page: Page) -> None:
    put("/single", "1")
    page.open("#/keys?key=/single")
    page.click("Edit")
    page.write("2")
    page.click("Review")
    page.all("#reason")[0].send_keys("one key", Keys.ENTER)
    page.shows(".last-change", "one key")


def selects_the_rows_that_a_filter_shows(page: Page) -> None:
    store("/left/", **{"db/host": "1", "flags/a": "1", "flags/b": "1"})
    store("/right/", **{"db/host": "2", "flags/old": "1"})
    page.load("#/compare?from=/left/&to=/right/")
    page.until("the rows", lambda: len(page.texts(".differences .name")) == 4)
    page.all("#filter")[0].send_keys("FLAGS/")
    page.until("the filter applies", lambda: page.texts(".differences .name") == ["flags/a", "flags/b", "flags/old"])
    assert not page.all(".compare :checked")
    page.all("#pick-all")[0].click()
    pick(page, "flags/old")
    assert not page.all("#pick-all:checked")
    page.all("#filter")[0].send_keys(Keys.BACKSPACE * 6)
    page.until("all rows return", lambda: len(page.texts(".differences .name")) == 4)
    assert [box.is_selected() for box in page.all(".differences input")] == [False, True, True, False]
    page.click("Review 2 keys …")
    page.until("the review", lambda: page.all("#reason"))[0].send_keys("flags", Keys.ENTER)
    page.until("the write", lambda: values("/right/", "db/host flags/a flags/b flags/old") == ["2", "1", "1", "1"])


def deletes_nothing_for_a_partly_readable_source(page: Page) -> None:
    store("/from/", **{"open/a": "1", "closed": "1"})
    store("/to/", **{"open/b": "1", "closed": "2"})
    for name in "root", "eve":
        for command in f"user add {name}:secret", f"role add {name}", f"user grant-role {name} {name}":
            kvctl(command)
    kvctl("role grant-permission eve read /from/open/ --prefix")
    kvctl("role grant-permission eve readwrite /to/ --prefix")
    kvctl("auth enable")
    default_headers["authorization"] = call("auth/authenticate", {"name": "root", "password": "secret"})["token"]
    refusal = kvctl("--user eve:secret import --from-prefix /from --prefix /to --prune --force", 1)
    assert "needs read permission for all keys under /from/" in refusal
    assert values("/to/", "open/a open/b closed") == [None, "1", "2"]
    page.load("#/compare?from=/from/&to=/to/")
    page.until("the login", lambda: page.all("dialog[open] [name=name]"))
    page.press("eve", Keys.TAB, "secret", Keys.ENTER)
    page.shows(".compare", "You may not read all of /from/")
    assert page.texts(".differences label") == ["open/a create", "open/b"], page.texts(".differences label")
    assert [box.is_enabled() for box in page.all(".differences input")] == [True, False]


def hands_nothing_to_the_next_user(page: Page) -> None:
    """The previous behaviour has added the users."""
    def expire_token() -> None:
        page.evaluate("() => { sessionStorage['martlet-token'] = 'expired.1'; }")

    page.evaluate("() => sessionStorage.clear()")
    page.load("#/keys?key=/to/closed")
    page.until("the login", lambda: page.all("dialog[open] [name=name]"))
    page.press("eve", Keys.TAB, "secret", Keys.ENTER)
    page.click("Edit")
    page.write("eve's")
    page.click("Add to the pending change")
    expire_token()
    page.until("a new token", lambda: page.evaluate("() => sessionStorage['martlet-token'] !== 'expired.1'"))
    assert not page.all("dialog") and page.text("#pending") == "Pending (1)"

    call("auth/user/changepw", {"name": "eve", "password": "other"})
    name, password = page.until("the login", lambda: page.all("dialog[open] input"))
    assert name.get_attribute("value") == "eve"
    name.clear()
    name.send_keys("root")
    password.send_keys("secret", Keys.ENTER)
    page.until("the next user", lambda: "root" in page.driver.find_element("id", "user").text)
    page.shows(".value", "2")
    assert not page.all("#pending:not([hidden])") and "eve's" not in page.driver.page_source


run([
    copies_with_kvctl, copies_picked_keys_as_one_change, starts_a_review_at_its_first_key,
    keeps_all_drafts_after_a_conflict, stages_one_canary, marks_the_changed_part_of_a_line,
    saves_one_edit_with_enter, selects_the_rows_that_a_filter_shows, deletes_nothing_for_a_partly_readable_source,
    hands_nothing_to_the_next_user,
], globals())
