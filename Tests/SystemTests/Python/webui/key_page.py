"""Managing configuration from the Keys view, as several users. It enables authentication.

Usage: key_page.py PORT [BEHAVIOUR...]
"""

import json
import urllib.error

from selenium.webdriver.common.keys import Keys

import edit_pairs
from browser import Page
from page_harness import b64, call, default_headers, get, put, run, writes

GRANTS = {
    "root": [],
    "bob": [("READWRITE", "/")],
    "dave": [("READWRITE", "/cart/"), ("READWRITE", "martlet/apps/cart/")],
    # Reads everything, and writes one prefix.
    "carol": [("READ", "/"), ("READ", "martlet/"), ("READWRITE", "/limited/own/")],
}
tokens: dict[str, str] = {}
# Counts the bytes that the page reads. What the browser has buffered of a cancelled response depends
# on timing, and so does the size of the last chunk before the cancellation.
COUNT_RECEIVED = """(() => {
    window.received = 0;
    const reader = ReadableStreamDefaultReader.prototype;
    const { read, cancel } = reader;
    reader.read = async function () {
        const part = await read.call(this);
        this.last = part.value?.length ?? 0;
        window.received += this.last;
        return part;
    };
    reader.cancel = function () {
        window.received -= this.last;
        return cancel.call(this);
    };
    Response.prototype.json = async function () {
        const text = await this.text();
        window.received += text.length;
        return JSON.parse(text);
    };
})()"""


def add_users() -> None:
    for name, grants in GRANTS.items():
        call("auth/user/add", {"name": name, "password": "secret"})
        call("auth/role/add", {"name": name})
        call("auth/user/grant", {"user": name, "role": name})
        for kind, prefix in grants:
            call("auth/role/grant", {"name": name, "perm": {
                "permType": kind, "key": b64(prefix), "range_end": b64(prefix[:-1] + "0")}})
    call("auth/enable", {})
    for name in GRANTS:
        tokens[name] = call("auth/authenticate", {"name": name, "password": "secret"})["token"]
    default_headers["authorization"] = tokens["root"]


def open_as(page: Page, user: str, address: str) -> None:
    """A behaviour keeps its user, because only its first `open` loads the page."""
    if not page.driver.current_url.startswith(page.url):
        page.driver.get(page.url + "icon.svg")
    page.driver.execute_script(
        "sessionStorage['martlet-token'] = arguments[0]; sessionStorage['martlet-user'] = arguments[1]",
        tokens[user], user)
    page.open(address)


def bob_writes(key: str, value: str | None, reason: str) -> None:
    call("kv/txn", writes(**{key: value}), reason, tokens["bob"])


def edit(page: Page, key: str, text: str) -> None:
    open_as(page, "root", f"#/keys?key={key}")
    page.click("Edit")
    page.write(text)


def save(page: Page) -> None:
    page.click("Review")
    page.click("Save")


def commit_unconfirmed(values: dict[str, str], reason: str) -> None:
    lease = call("lease/grant", {"TTL": 3600})["ID"]
    call("memory/provisional", {"lease": lease, "txn": writes(**values)}, reason, tokens["bob"])


def stage(prefix: str, values: dict[str, str]) -> None:
    record = json.dumps({"to": "10%", "salt": "s", "reason": "try it out"})
    call("kv/txn", writes(**{f"martlet/rollouts/values/{prefix}{name}": value for name, value in values.items()},
                          **{f"martlet/rollouts/to/{prefix}": record}), "try it out")


def buttons(page: Page) -> list[str]:
    """Reads them at once, because a view can replace them when it refreshes."""
    return page.driver.execute_script("""return [...document.querySelectorAll('#view button')]
        .filter((button) => button.checkVisibility()).map((button) => button.innerText)""")


def shows_author_rule_and_history(page: Page) -> None:
    put("martlet/rules//about/", "yaml")
    long = "".join(f"setting{number}: {number}\n" for number in range(300))
    bob_writes("/about/app.yaml", long, "first version")
    bob_writes("/about/app.yaml", long + "more: 1\n", "<b>one more")
    open_as(page, "root", "#/keys?key=/about/app.yaml")
    page.shows(".last-change", "Last changed by bob, ")
    page.shows(".last-change", ": <b>one more")
    page.shows(".applied-rule", "Validation rule for /about/: yaml")
    page.shows(".history", "first version")
    assert page.driver.execute_script("""return [...document.querySelectorAll('.history summary')].map((entry) => {
        const { x, y, height } = entry.getBoundingClientRect();
        return entry.contains(document.elementFromPoint(x + 5, y + height / 2));
    })""") == [True, True]

    # An application's write is not attributed to the last person.
    revision = put("/about/app.yaml", "a: 1\n")["header"]["revision"]
    page.click("Reload")
    page.shows(".last-change", "No author is recorded for this revision.")

    # The value that a manual change replaced outlives compaction, and so does the watch for changes.
    bob_writes("/about/app.yaml", "a: 2\n", "raise it")
    put("/about/other", "1")
    call("kv/compaction", {"revision": put("/about/other", "2")["header"]["revision"]})
    open_as(page, "root", "#/keys?key=/about/app.yaml")
    page.shows(".history", f"revision {revision}: version 3")
    bob_writes("/about/app.yaml", None, "obsolete")
    page.click("Reload")
    page.shows(".last-change", "Deleted by bob, ")


def reloads_the_list_with_the_key(page: Page) -> None:
    put("/reload/key", "before")
    open_as(page, "root", "#/keys?in=/reload/&key=/reload/key")
    for place in ".entries", ".current > .value":
        page.shows(place, "before")
    put("/reload/key", "after")
    page.click("Reload")
    page.shows(".entries", "after")


def pages_through_a_compacted_history(page: Page) -> None:
    for number in range(45):
        bob_writes("/versions/key", str(number), f"change {number}")
    call("kv/compaction", {"revision": put("/versions/other", "1")["header"]["revision"]})
    open_as(page, "root", "#/keys?key=/versions/key")
    page.click("Older")
    page.click("Older")
    page.shows(".past", "only manual changes are retained")
    assert [text.split()[-1] for text in page.texts(".history summary")] == [str(n) for n in reversed(range(45))]


def confirms_and_reverts(page: Page) -> None:
    # The list of pending changes names only their first 20 keys.
    keys = [f"/confirm/{number:02}" for number in range(30)]
    call("kv/txn", writes(**dict.fromkeys(keys, "old")))
    commit_unconfirmed(dict.fromkeys(keys, "new"), "risky")
    open_as(page, "root", "#/keys?in=/confirm/&key=/confirm/29")
    page.shows(".pending", "risky")
    page.click("Edit")
    page.shows(".cautions", "awaits confirmation")
    page.click("Cancel")
    page.click("Revert now …")
    page.click("Change 30 keys")
    page.shows(".current > .value", "old")
    page.until("the list has the old values", lambda: page.texts(".entries .preview") == ["old"] * 30)
    assert not page.text(".pending")

    # One that begins while the page is open appears by itself.
    commit_unconfirmed({"/confirm/29": "newer"}, "again")
    page.click("Confirm")
    page.shows(".current > .value", "newer")
    assert "pending" not in call("memory/wills", {}) and get("/confirm/29") == b"newer"


def manages_a_rollout(page: Page) -> None:
    call("kv/txn", writes(**{"/canary/limit": "100", "/canary/other": "x"}))
    stage("/canary/", {"limit": "50", "new": "1"})
    open_as(page, "root", "#/keys?key=/canary/other")
    page.shows(".rollout", "The rollout of /canary/ stages no value for this key.")
    page.open("#/changes")
    page.click("/canary/limit", within="[aria-label=Rollouts]")
    page.shows(".rollout", "2 staged values for 10%: try it out")
    assert page.texts(".rollout del, .rollout ins") == ["−100", "+50"]
    page.click("Edit")
    page.shows(".cautions", "A rollout stages another value for 10%.")
    page.click("Cancel")
    # The promotion covers the other keys' staged values too.
    page.click("Promote …")
    page.shows("dialog .effects", "Creates 1 key\n/canary/new\nChanges 1 key\n/canary/limit")
    page.shows("dialog .warning", "No reader that you can see has applied")
    page.click("Promote", within="dialog")
    assert page.all("dialog #untested:invalid") and get("/canary/new") is None
    page.click("Cancel", within="dialog")
    revision = call("kv/range", {"key": b64("martlet/rollouts/to//canary/")})["kvs"][0]["mod_revision"]
    status = {"revision": int(revision), "inRollout": True, "rollouts": [int(revision)]}
    for fields, warning in (({"unready": True}, "Not ready with the staged values: web-1"),
                            ({"unused": [b64("/canary/new")]}, "No effect on any canary so far: /canary/new."),
                            ({"unread": [int(revision)]}, "so far: /canary/limit"),
                            ({"unaffectedBy": [int(revision)]}, "so far: /canary/limit")):
        put("martlet/instances/web-1//canary/", json.dumps(status | fields))
        page.click("Promote …")
        page.shows("dialog .warning", warning)
        page.click("Cancel", within="dialog")
    put("martlet/instances/web-1//canary/", json.dumps(status | {"refusal": "<b>no number"}))
    page.shows(".stopped-change", "have failed on web-1: <b>no number")
    page.until("a badge", lambda: page.all('nav a[title*="1 failed reader"]'))
    put("martlet/instances/web-1//canary/", json.dumps(status))
    page.click("Promote …")
    page.shows("dialog .effects", "Creates 1 key")
    assert not page.all("dialog .warning, dialog #untested")
    page.click("Promote", within="dialog")
    page.shows(".current > .value", "50")
    call("kv/deleterange", {"key": b64("martlet/instances/web-1//canary/")})
    page.shows(".last-change", "try it out")
    assert not page.text(".rollout") and get("/canary/new") == b"1"


def merges_changes_to_different_lines(page: Page) -> None:
    put("/merge/lines", "a=1\r\n\r\nb=1\r\nc=1\r\n")
    edit(page, "/merge/lines", "a=mine\n\nb=1\nc=1\n")
    bob_writes("/merge/lines", "a=1\r\n\r\nb=bob\r\nc=1\r\nd=bob\r\n", "tune b")
    save(page)
    page.shows(".conflict", "bob, ")
    page.shows(".conflict", "tune b")
    page.shows(".editor", "your edit is merged")
    assert page.driver.switch_to.active_element.tag_name == "h3"
    assert get("/merge/lines") == b"a=1\r\n\r\nb=bob\r\nc=1\r\nd=bob\r\n"
    # The merged text is still an unsaved edit.
    page.click("Back to editing")
    page.click("Cancel")
    page.click("Cancel", within="dialog")
    put("/merge/lines", "a=1\r\n\r\nb=bob\r\nc=program\r\nd=bob\r\n")
    save(page)
    page.shows(".conflict", "no author is recorded")
    page.click("Save")
    page.shows("#notice", "Saved at revision")
    assert get("/merge/lines") == b"a=mine\r\n\r\nb=bob\r\nc=program\r\nd=bob\r\n"


def asks_where_changes_overlap(page: Page) -> None:
    theirs = "a=bob\nb=1\nc=bob\nd=1\ne=bob\n"
    put("/merge/same", "a=1\nb=1\nc=1\nd=1\ne=1\n")
    edit(page, "/merge/same", "a=mine\nb=1\nc=mine\nd=1\ne=1\n")
    bob_writes("/merge/same", theirs, "mine first")
    save(page)
    page.shows(".choices", "Line 3")
    # No key overwrites the other change, and neither does starting over.
    page.press(Keys.ENTER)
    page.save()
    page.click("Back to editing")
    save(page)
    page.shows(".choices", "Line 3")
    assert page.texts(".choice .value") == ["a=bob", "a=mine", "c=bob", "c=mine"]
    page.all(".choice input")[1].click()
    assert not page.all(".editor button.main")[0].is_enabled()
    page.all(".choice input")[2].click()
    page.click("Review the result")
    assert get("/merge/same") == theirs.encode()
    page.click("Save")
    page.shows("#notice", "Saved at revision")
    assert get("/merge/same") == b"a=mine\nb=1\nc=bob\nd=1\ne=bob\n"


def keeps_lines_that_both_append(page: Page) -> None:
    put("/merge/append", "a=1\n")
    edit(page, "/merge/append", "a=1\nmine=1\n")
    bob_writes("/merge/append", "a=1\nbob=1\n", "")
    save(page)
    page.shows(".choices", "Keep both")
    page.all(".choice input")[2].click()
    page.click("Review the result")
    page.click("Save")
    page.shows("#notice", "Saved at revision")
    assert get("/merge/append") == b"a=1\nbob=1\nmine=1\n"


def merges_by_the_table(page: Page) -> None:
    """Each letter is a line. A conflict is written as (mine|theirs)."""
    table = [
        ("abc", "Xbc", "aYc", "(Xb|aY)c"), ("abc", "bc", "ab", "b"), ("abc", "aXc", "aXc", "aXc"),
        ("abc", "Xabc", "abcY", "XabcY"), ("abc", "aXbc", "aYc", "a(Xb|Y)c"), ("abc", "abc", "Y", "Y"),
        ("abc", "aXc", "aYc", "a(X|Y)c"), ("abc", "ac", "aYc", "a(|Y)c"), ("abc", "abcX", "abcY", "abc(X|Y)"),
        ("abcd", "ad", "abYcd", "a(|bYc)d"), ("abcde", "aXe", "aYcZe", "a(X|YcZ)e"),
        ("ab", "XNb", "aNb", "(XN|aN)b"), ("", "X", "Y", "(X|Y)"), ("abc", "XYc", "Zbc", "(XY|Zb)c"),
        ("abcd", "ad", "aXYd", "a(|XY)d"), ("abc", "XYc", "aNbc", "(XY|aNb)c"),
        ("aobo", "aoboXo", "aobY", "aob(oXo|Y)"),
    ]
    open_as(page, "root", "#/keys")
    results = page.driver.execute_script("""
        return import('./merge.js').then(({ merge }) => arguments[0].map((texts) =>
            merge(...texts.map((text) => [...text].join('\\n'))).map((part) =>
                (Array.isArray(part) ? part.join('') : `(${part.mine.join('')}|${part.theirs.join('')})`)).join('')))
        """, [row[:3] for row in table])
    assert results == [row[3] for row in table], results


def merges_as_intended_or_asks(page: Page) -> None:
    pairs = list(edit_pairs.pairs(seeds=500))
    open_as(page, "root", "#/keys")
    results = page.evaluate("""async (pairs) => {
        const { merge } = await import('./merge.js');
        return pairs.map((texts) => merge(...texts))
            .map((parts) => (parts.every(Array.isArray) ? parts.flat().join('\\n') : null));
    }""", [texts[:3] for texts in pairs])
    for texts, result in zip(pairs, results, strict=True):
        assert result in (None, texts[3]), (texts, result)
    assert results.count(None) < len(pairs) / 2


def shows_distant_edits_as_two_hunks(page: Page) -> None:
    def review(function: str) -> None:
        page.evaluate(f"() => {{ const field = document.querySelector('textarea'); field.value = {function}; }}")
        page.click("Review")

    put("/diff/routes", "".join(f"route{number}\n" for number in range(1, 5001)))
    open_as(page, "root", "#/keys?key=/diff/routes")
    page.click("Edit")
    review("'first\\n' + field.value.replace('route5000', 'last')")
    page.shows(".diff", "4,993 unchanged lines")
    marked = page.evaluate("""() => [...document.querySelectorAll('.numbered :is(ins, del)')]
        .map(({ dataset, innerText }) => `${dataset.old ?? dataset.new} ${innerText}`)""")
    assert marked == ["1 +first", "5000 −route5000", "5001 +last"], marked
    page.click("Back to editing")
    review("field.value.toUpperCase()")
    page.shows(".diff .gap", "8,001 more lines")
    page.click("Discard")


def keeps_asking_for_the_login(page: Page) -> None:
    put("/login", "1")
    edit(page, "/login", "2")
    page.evaluate("() => sessionStorage.removeItem('martlet-token')")
    for keys in [Keys.ESCAPE], [Keys.ESCAPE], ["stray"], [Keys.TAB, Keys.TAB, "secret", Keys.ENTER]:
        page.until("the login", lambda: page.all("dialog[open] [name=name]"))
        page.press(*keys)
    save(page)
    page.until("the write", lambda: get("/login") == b"2")


def warns_of_broken_documents(page: Page) -> None:
    put("/syntax/app.yaml", "a: 1\n")
    edit(page, "/syntax/app.yaml", "a: 1\nb: c: d\n")
    page.shows(".fault .warning", "This is not valid YAML: line 2")
    page.shows(".fault", "Go to line 2")
    page.click("Review")
    page.click("Save anyway")
    page.shows(".current .fault", "This is not valid YAML")
    assert get("/syntax/app.yaml") == b"a: 1\nb: c: d\n"

    # Without a file extension, the former value tells the format. Saving at once does not skip the warning.
    put("/syntax/settings", '{"a": 1}')
    edit(page, "/syntax/settings", '{"a": 1}')
    page.driver.execute_script("""
        document.querySelector('textarea').value = '{"a": 1,}';
        for (const step of ['review', 'save']) document.querySelector('.editor button.main').click();""")
    page.shows(".fault .warning", "This is not valid JSON")
    page.until("the editor takes input again", lambda: not page.all(".editor[inert]"))
    assert get("/syntax/settings") == b'{"a": 1}'
    page.click("Discard")

    for name, format_name in ("broken.toml", "TOML"), ("broken.yaml", "YAML"), ("broken.json", "JSON"):
        put(f"/syntax/{name}", "")
        edit(page, f"/syntax/{name}", "[a\n")
        page.shows(".editor .warning", f"This is not valid {format_name}")
        assert ("Format JSON" in page.texts(".editor button")) == (format_name == "JSON")
        page.click("Review")
        page.click("Discard")

    for key, value in [("/syntax/bom.json", "\ufeff{}"), ("/syntax/app.toml", '["a"]\nb = 1\n')]:
        put(key, "")
        edit(page, key, "")
        page.driver.execute_script("document.querySelector('textarea').value = arguments[0]", value)
        save(page)
        page.shows("#notice", "Saved at revision")
        assert get(key) == value.encode()


def checks_syntax_only_for_writable_keys(page: Page) -> None:
    def check(key: str) -> dict:
        return call("memory/checkvalues", {"kvs": [{"key": b64(key), "value": b64("[")}]}, token=tokens["carol"])

    assert "invalid YAML" in check("martlet/syntax/yaml//limited/own/x")["faults"][0]["reason"]
    for key in "martlet/syntax/yaml//limited/other/x", "martlet/syntax/xml//limited/own/x":
        try:
            raise AssertionError(check(key))
        except urllib.error.HTTPError as error:
            assert error.code == 403, error


def lists_and_searches_values(page: Page) -> None:
    call("kv/txn", writes(**{
        "/list/a": "<b>one", "/list/b/deep": "x: 1\nhost: DB.example (main)\ny: 2\n", "/list/c": "", "/list/d": "\0\1",
        "/list/db.example (old)": "gone"}))
    open_as(page, "root", "#/keys?in=/list/")
    page.until("the values are listed",
               lambda: page.texts(".entries .preview") == ["<b>one", "empty", "2 B, binary", "gone"])
    page.press("/", "db.example (")
    # A pause in the typing starts a search for the text so far, which finds the same keys.
    page.shows(".entries mark", "DB.example (")
    page.shows(".foot", "2 keys found.")
    assert page.texts(".entries a") == ["b/deep\n… host: DB.example (main) …", "db.example (old)\ngone"]
    assert page.texts(".entries mark") == ["DB.example ("]
    page.all("#keys-only")[0].click()
    page.shows(".foot", "1 key found.")

    for start in 0, 75:
        call("kv/txn", writes(**{f"/matches/{number:03}": "same" for number in range(start, start + 75)}))
    page.open("#/keys?in=/matches/&find=same")
    page.shows(".foot", "100 keys found so far. Stopped after 100 keys, with 50 left.")
    page.click("Continue")
    page.shows(".foot", "150 keys found.")
    assert page.texts(".entries .name") == [f"{number:03}" for number in range(150)]


def bounds_the_values_that_it_reads(page: Page) -> None:
    def received() -> int:
        return page.driver.execute_script("return window.received")

    page.driver.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": COUNT_RECEIVED})
    # The small values make the steps grow just before the large ones begin.
    call("kv/txn", writes(**{f"/large/a{number:02}": "small" for number in range(20)}))
    for number in range(60):
        put(f"/large/b{number:02}", "x" * 500_000 + ("needle" if number == 59 else ""))
    open_as(page, "root", "#/keys?in=/large/")
    page.shows(".browser", "Stopped after 4.0 MB of values")
    assert 0 < received() < 8_000_000, received()
    shown = len([text for text in page.texts(".entries .preview") if text])
    page.click("Load more values")
    page.until("more values are shown", lambda: len([text for text in page.texts(".entries .preview") if text]) > shown)

    page.load("#/keys?in=/large/&find=needle")
    page.shows(".foot", "0 keys found so far. Stopped after")
    assert 20_000_000 < received() < 36_000_000, received()
    page.click("Continue")
    page.shows(".foot", "1 key found.")


def offers_only_permitted_actions(page: Page) -> None:
    call("kv/txn", writes(**{"/limited/own/a": "1", "/limited/other/a": "1", "/limited/other/b": "1"}), "both")
    put("martlet/rules//limited/other/", "integer")
    put("martlet/rules//limited/own/", "integer")
    put("/services/web/10.0.0.1:80", "")
    put("/limited/own/leased", "1", lease=call("lease/grant", {"TTL": 3600})["ID"])
    commit_unconfirmed({"/limited/other/b": "2"}, "not hers")
    stage("/limited/other/", {"b": "3"})

    open_as(page, "carol", "#/keys?in=/limited/other/&key=/limited/other/b")
    page.shows(".pending", "not hers")
    page.shows(".rollout", "+3")
    page.shows(".history", "created")
    page.all(".history summary")[-1].click()
    page.shows(".history", "+")
    page.press("e", "n")
    assert buttons(page) == [] and not page.all(".editor"), buttons(page)

    page.open("#/changes?in=/limited/own/a")
    page.shows("#view", "not hers")
    page.shows("#view", "1 staged value")
    page.click("Details")
    page.shows(".expansion", "Revert …")
    assert buttons(page) == ["Details", "Revert …", "Newer", "Older"], buttons(page)
    page.click("Revert …")
    page.shows("dialog", "Only /limited/own/a")
    assert "changed in revision" not in page.text("dialog")

    page.open("#/leases")
    page.shows(".leases", "Reverts a pending change")
    assert [row.count("Revoke") for row in page.texts(".leases tbody tr") if "Reverts" in row] == [0]
    assert [row.count("Revoke") for row in page.texts(".leases tbody tr") if "/leased" in row] == [1]
    page.open("#/rules")
    page.shows("#view", "/limited/own/")
    assert [button.accessible_name for button in page.all("#view button")] == ["Check /limited/own/"]
    page.open("#/services?name=web")
    page.shows(".instances", "10.0.0.1:80")
    assert buttons(page) == ["Open"], buttons(page)

    page.open("#/keys?in=/limited/own/")
    page.click("New key")
    page.write("5")
    page.all("#new-key")[0].send_keys(Keys.BACKSPACE, "ed")
    page.click("Review")
    page.shows(".editor", "do not grant read and write permission for /limited/owned")
    page.all("#new-key")[0].send_keys(Keys.BACKSPACE * 2, "/new")
    page.click("Review")
    assert len(page.texts("#way option")) == 3 and "Canary" not in page.text("#way")
    page.click("Save")
    page.shows(".last-change", "carol")


def isolates_right_to_left_text(page: Page) -> None:
    def assert_left_to_right(selector: str, *words: str) -> None:
        page.shows(selector, words[-1])
        places = page.driver.execute_script("""
            const walker = document.createTreeWalker(document.querySelector(arguments[0]), NodeFilter.SHOW_TEXT);
            const nodes = [];
            while (walker.nextNode()) nodes.push(walker.currentNode);
            return arguments[1].map((word) => {
                const node = nodes.find(({ data }) => data.includes(word));
                const range = new Range();
                range.setStart(node, node.data.indexOf(word));
                range.setEnd(node, node.data.indexOf(word) + word.length);
                return range.getBoundingClientRect().x;
            })""", selector, words)
        assert places == sorted(set(places)), (selector, places)

    key, value = "/rtl/אחד/שתיים/7", 'שם: 42 ["مرحبا", "عالم"] \u202eleft right'
    commit_unconfirmed({key: value}, "\u2069\u202eend")
    open_as(page, "root", f"#/keys?in=/rtl/&find=7&key={key}")
    assert_left_to_right(".pane h2", "rtl", "אחד", "שתיים", "7")
    assert_left_to_right(".entries .name", "אחד", "שתיים", "7")
    assert_left_to_right(".current > .value", "שם", "42", "مرحبا", "عالم", "left", "right")
    assert_left_to_right(".pending p", "bob", "end", "—", "rtl")
    assert page.driver.execute_script("return document.querySelector('.current > .value').textContent") == value
    page.open("#/changes?in=/rtl/")
    assert_left_to_right(".change-log .key", "אחד", "שתיים", "7")


def shows_a_stopped_rolling_change(page: Page) -> None:
    status = {"name": "web1", "state": "stopped", "revision": 41, "reason": "web2: exit code <3>"}
    put("martlet/apps/shop/instances/1f", json.dumps(status))
    put("martlet/apps/shop/failure", json.dumps({"instance": "web2", "reason": "exit code <3>"}))
    open_as(page, "carol", "#/changes")
    for text in ("Application shop", "web1\t41\theld\tno", "stopped by web2: exit code <3>"):
        page.until(text, lambda text=text: text in page.driver.execute_script("return document.body.innerText"))
    assert page.texts(".applications button") == []


def shows_a_stalled_rolling_change(page: Page) -> None:
    status = {"name": "web3", "state": "unready", "revision": 41, "lastFailure": "<b>port is busy"}
    put("martlet/apps/my shop/instances/1f", json.dumps(status))
    put("martlet/apps/my shop/stalled/2f", "waiting for <b>web3")
    open_as(page, "carol", "#/changes")
    for text in "unready\tno\t<b>port is busy", "stalled: waiting for <b>web3", "rollout status --app 'my shop'":
        page.shows(".applications", text)
    page.until("a badge", lambda: page.all('nav a[title*="1 stalled change"]'))


def count_failures(page: Page, prefix: str, names: list[str]) -> list[int]:
    return page.evaluate("""async (prefix, names) => {
        const { readApplications, readFailuresWith } = await import('./applications.js');
        const { readKey } = await import('./listing.js');
        const { signal } = new AbortController();
        const applications = await readApplications(signal);
        return Promise.all(names.map((name) => new TextEncoder().encode(prefix + name)).map(async (key) =>
            (await readFailuresWith(key, await readKey(key, '0', signal), applications, signal)).length));
    }""", prefix, names)


def repairs_a_stopped_rolling_change(page: Page) -> None:
    revision = int(call("kv/txn", writes(**{"/cart/port": "80"}))["header"]["revision"])
    bob_writes("/cart/port", "none", "a slip")
    failed = int(call("kv/txn", writes(**{"/cart/mode": "bad", "/cart/prod": "unread"}))["header"]["revision"])
    failure = {"instance": "web2", "reason": "exit code 3", "revision": failed, "ignored": [b64("/cart/prod")]}
    bob_writes("/cart/later", "kept", "a bystander")
    call("kv/deleterange", {"key": b64("martlet/apps/"), "range_end": b64("martlet/apps0")})
    put("martlet/apps/cart/proven//cart/", json.dumps({"revision": revision, "isOpen": True}))
    put("martlet/apps/cart/failure", json.dumps(failure))
    open_as(page, "dave", "#/keys")
    page.until("a badge", lambda: page.all('nav a[title*="stopped change"]'))
    blamed = count_failures(page, "/cart/", ["port", "mode", "prod", "later"])
    assert blamed == [1, 1, 0, 0], blamed
    page.open("#/keys?in=/cart/&key=/cart/port")
    page.shows(".stopped-change", "has stopped in the application cart (web2: exit code 3)")
    page.click("Review the change")
    page.click(f"Recorded changes of /cart/, good until revision {revision}")
    page.shows(".change-log", "a slip")
    page.click("Undo …", ".applications")
    page.shows("dialog", f"/cart/mode, revision {failed}, by an application")
    assert len(page.all("dialog [type=radio]")) == 2
    page.shows("dialog", "This may be only a part of the change")
    page.click("Change 1 key")
    page.until("the old value", lambda: get("/cart/port") == b"80")
    page.shows(".change-log", "undo revision")
    page.click("Undo …", ".applications")
    page.until("the dialog", lambda: page.all("dialog [type=radio]"))[-1].click()
    page.shows("dialog", "also reverts 1 key outside the application cart: /cart/prod")
    page.click("Delete 2 keys")
    page.until("the deletion", lambda: get("/cart/mode") is None)
    assert get("/cart/prod") is None and get("/cart/later") == b"kept"
    page.click("Retry", ".applications")
    page.until("the retry", lambda: get("martlet/apps/cart/failure") is None)


def blames_a_deletion_and_a_repeated_value(page: Page) -> None:
    def write(**values: str | None) -> int:
        keys = {f"/till/{name}": value for name, value in values.items()}
        return int(call("kv/txn", writes(**keys))["header"]["revision"])

    good = write(deleted="1", repeated="1", repaired="1", unchanged="1", deleted_later="1")
    failed = write(deleted=None, repeated="bad", repaired="bad")
    write(repeated="bad", repaired="2", unchanged="1", deleted_later=None)
    put("martlet/apps/till/proven//till/", json.dumps({"revision": good, "isOpen": True}))
    put("martlet/apps/till/failure", json.dumps({"instance": "web2", "reason": "exit code 3", "revision": failed}))
    open_as(page, "root", "#/keys?key=/till/deleted")
    page.shows(".stopped-change", "A change that deleted this key has stopped in the application till")
    blamed = count_failures(page, "/till/", ["repeated", "repaired", "unchanged", "deleted_later", "absent"])
    assert blamed == [1, 0, 0, 0, 0], blamed
    call("kv/deleterange", {"key": b64("martlet/apps/till/"), "range_end": b64("martlet/apps/till0")})


def undoes_an_import(page: Page) -> None:
    def rows() -> list[str]:
        return [row.split("\t")[3] for row in page.texts(".change-log > tbody > tr:not(.expansion)")]

    after = call("kv/txn", {})["header"]["revision"]
    for batch in "ab":
        default_headers["grpc-metadata-martlet-change"] = f"id=7;after={after}"
        call("kv/txn", writes(**{f"/import/{batch}{number}": "v" for number in range(64)}), reason="deploy")
        del default_headers["grpc-metadata-martlet-change"]
        bob_writes(f"/import/beside-{batch}", "kept", "a bystander")
    put("/import/a1", "third")
    open_as(page, "bob", "#/changes?in=/import/")
    page.until("one row", lambda: rows() == ["/import/beside-b", "128 keys under /import/", "/import/beside-a"])
    page.all(".change-log button")[1].click()
    page.click("Undo …", ".change-log")
    page.shows("dialog", "Later changes have written 1 key")
    page.click("Cancel")
    put("/import/a1", "v")
    page.click("Undo …", ".change-log")
    page.click("Delete 128 keys")
    page.until("its row", lambda: rows()[:2] == ["128 keys under /import/", "/import/beside-b"])
    assert [get(f"/import/{name}") for name in ("a1", "b1", "beside-a")] == [None, None, b"kept"]


def masks_secrets(page: Page) -> None:
    for key, value in {"db_password": "hunter2", "env": "API_KEY=hunter3", "myPass": "hunter", "z": "plain"}.items():
        put(f"/masked/{key}", value)
    for key, value in {"max_tokens": "4096", "model": '{"maxTokens": 512}', "site_admin_tokens": "hunter"}.items():
        put(f"/masked/{key}", value)
    put("/masked/oauth", "maxTokenSecret: hunter")
    open_as(page, "root", "#/keys?in=/masked/")
    page.shows(".entries", "4096")
    page.shows(".entries", "512")
    page.shows(".entries", "plain")
    assert "hunter" not in page.driver.page_source
    page.click("••••••")
    page.shows(".entries", "hunter2")
    page.open("#/live?in=/masked/")
    page.shows("main", "Watching")
    put("/masked/db_password", "hunter4")
    page.click("••••••")
    page.shows(".changes", "hunter4")


def hides_marked_keys(page: Page) -> None:
    def is_hidden() -> bool:
        return "planted" not in page.driver.page_source

    for value in "planted-1", "planted-2":
        call("kv/put", {"key": b64("/marked/a/url"), "value": b64(value)}, reason="rotation")
    call("kv/txn", writes(**{"/marked/b/url": "other", "/marked/a/urls": "plain"}))
    put("martlet/secrets//marked/a/url", "exact secret")
    # Bob may read nothing under martlet/.
    open_as(page, "bob", "#/keys?in=/marked/a/&key=/marked/a/url")
    page.shows(".entries", "plain")
    page.shows(".history", "version 2")
    page.all(".history summary")[0].click()
    page.shows(".history", "Show the secret value")
    assert is_hidden()
    page.click("Show the secret value", ".history")
    page.shows(".history", "planted-1")
    page.click("Edit")
    page.write("planted-3")
    page.click("Review")
    page.shows(".editor", "Show the secret value")
    assert is_hidden()
    page.click("Save")
    page.until("it is saved", lambda: get("/marked/a/url") == b"planted-3")

    page.open("#/keys?in=/marked/")
    page.all("#search")[0].send_keys("nted-")
    page.shows(".entries", "••••••")
    assert "nted-3" not in page.driver.page_source
    page.open("#/changes?in=/marked/a/")
    page.click("Details")
    page.shows(".expansion", "Show the secret value")
    assert is_hidden()
    page.open("#/compare?from=/marked/a/&to=/marked/b/")
    page.shows(".differences", "plain")
    assert is_hidden() and "other" not in page.text(".differences")
    page.shows(".differences", "secret; edit it on its page")
    page.open("#/live?in=/marked/")
    page.shows("main", "Watching")
    put("/marked/a/url", "planted-4")
    page.shows(".changes", "••••••")
    assert is_hidden()

    def follows_a_new_mark() -> bool:
        put("/marked/a/urls", "plain")
        return page.texts(".changes .preview")[:2] == ["••••••"] * 2

    put("martlet/secrets//marked/", "secret")
    page.until("the page has the new mark", follows_a_new_mark)


def hides_reserved_keys_in_live(page: Page) -> None:
    open_as(page, "root", "#/live")
    page.shows("main", "Watching")
    put("martlet/apps/live/retry", "hidden")
    put("/live", "ordinary")
    page.shows(".changes", "ordinary")
    assert "hidden" not in page.text(".changes")
    page.all("#reserved")[0].click()
    put("martlet/apps/live/retry", "included")
    page.shows(".changes", "included")
    page.all("#prefix")[0].send_keys("m", Keys.ENTER)
    page.until("a new watch", lambda: "included" not in page.text(".changes"))
    assert page.all("#reserved")[0].is_selected()
    page.open("#/live?in=martlet/apps/")
    page.shows("main", "Watching")
    put("martlet/apps/live/retry", "requested")
    page.shows(".changes", "requested")


def finds_leases_and_critical_instances(page: Page) -> None:
    record = json.dumps({"Addr": "a:1", "node": "n1", "zone": "west", "metadata": {"rack": "<7>"}})
    for key in "/services/.critical/cart/1", "/leased":
        call("kv/put", {"key": b64(key), "value": b64(record), "lease": call("lease/grant", {"TTL": 3600})["ID"]})
    open_as(page, "root", "#/services?name=cart")
    for text in "zone west", "rack=<7>":
        page.shows(".instances", text)
    page.until("a badge", lambda: page.all('nav a[title="1 critical instance"]'))
    page.driver.get(page.url.removesuffix("ui/") + "#/leases")
    page.shows("table.leases", "/leased")
    page.all("#filter")[0].send_keys("/services/")
    page.until("one lease", lambda: page.texts("table.leases .bound") == ["/services/.critical/cart/1"])


add_users()
run([
    shows_author_rule_and_history, pages_through_a_compacted_history, confirms_and_reverts, manages_a_rollout,
    merges_changes_to_different_lines, asks_where_changes_overlap, keeps_lines_that_both_append, merges_by_the_table,
    warns_of_broken_documents, checks_syntax_only_for_writable_keys, lists_and_searches_values,
    bounds_the_values_that_it_reads, offers_only_permitted_actions, isolates_right_to_left_text,
    shows_a_stopped_rolling_change, repairs_a_stopped_rolling_change, undoes_an_import, masks_secrets,
    hides_marked_keys,
    hides_reserved_keys_in_live, finds_leases_and_critical_instances, blames_a_deletion_and_a_repeated_value,
    reloads_the_list_with_the_key, shows_a_stalled_rolling_change, merges_as_intended_or_asks,
    shows_distant_edits_as_two_hunks, keeps_asking_for_the_login,
], globals())
