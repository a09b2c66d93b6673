"""The web UI writes what the user has asked for: all of it, once, and byte for byte.

Usage: writing.py PORT [BEHAVIOUR...]
"""

import contextlib
import json
import re
import threading

from selenium.webdriver.common.keys import Keys

from browser import AIM, Page
from page_harness import b64, call, default_headers, get, put, run, writes


def revision() -> int:
    return int(call("kv/txn", {})["header"]["revision"])


def import_keys(prefix: str, values: list[str], at_once: int = 64) -> None:
    """Writes one change in batches, as kvctl does."""
    default_headers["grpc-metadata-martlet-change"] = f"id=1;after={revision()}"
    pairs = [(f"{prefix}{number:04}", value) for number, value in enumerate(values)]
    for start in range(0, len(pairs), at_once):
        call("kv/txn", writes(**dict(pairs[start:start + at_once])), "an import")
    default_headers.clear()


def assert_refused(page: Page, error: str) -> None:
    before = revision()
    page.until("the action", lambda: page.all("dialog .danger:enabled"))[0].click()
    page.shows("#view .failure", error)
    assert revision() == before


def open_undo(page: Page, prefix: str) -> None:
    page.open(f"#/changes?in={prefix}")
    page.click("Details")
    page.click("Undo …")


def undoes_all_keys_or_none(page: Page) -> None:
    import_keys("/undo/", ["1"] * 99 + ["30s"])
    import_keys("/undo/", ["2"] * 100)
    put("martlet/rules//undo", "integer")
    open_undo(page, "/undo/")
    assert_refused(page, "the rule for /undo")
    call("kv/deleterange", {"key": b64("martlet/rules//undo")})
    before = revision()
    open_undo(page, "/undo/000")
    page.shows("dialog", "also reverts 90 keys outside /undo/000")
    page.click("Change 100 keys")
    page.shows("#notice", "Reverted 100 keys.")
    assert revision() == before + 1 and get("/undo/0099") == b"30s"

    # Beyond the limits of operations, of a request, and of an HTTP body.
    for count, size in (129, 1), (2, 900_000), (6, 900_000):
        import_keys(f"/limit{count}/", ["x" * size] * count, at_once=64 if size == 1 else 1)
        import_keys(f"/limit{count}/", ["2"] * count)
        open_undo(page, f"/limit{count}/")
        assert_refused(page, f"kvctl undo --revision {revision()}")


def undoes_manual_puts_of_leased_keys(page: Page) -> None:
    live, ended = (call("lease/grant", {"TTL": 3600})["ID"] for _ in range(2))
    # A key's lease before the change and after it, and its value and lease after the undo.
    cases = {
        "/ttl/added": ("0", live, [(b64("old"), "0")]), "/ttl/kept": (live, live, [(b64("old"), live)]),
        "/ttl/removed": (live, "0", [(b64("old"), live)]), "/ttl/ended": (ended, "0", []),
        "/ttl/taken": ("0", "0", [(b64("new"), live)]),
    }
    for key, (lease, _, _) in cases.items():
        put(key, "old", lease=lease)
    default_headers["grpc-metadata-martlet-change"] = "id=3"
    call("kv/txn", {"success": [{"request_put": {"key": b64(key), "value": b64("new"), "lease": lease}}
                                for key, (_, lease, _) in cases.items()]}, "")
    default_headers.clear()
    call("lease/revoke", {"ID": ended})
    put("/ttl/taken", "a process's", lease=live)
    page.open("#/changes?in=/ttl/added")
    page.click("Details")
    page.click("Revert …")
    page.shows("dialog .danger", "Change 1 key")
    page.all("dialog [type=radio]")[-1].click()
    page.shows("dialog", "Skips 5 keys attached to a lease.")
    page.click("Cancel")
    open_undo(page, "/ttl/")
    page.shows("dialog", "Later changes have written 1 key")
    page.click("Cancel")
    put("/ttl/taken", "new", lease=live)
    open_undo(page, "/ttl/")
    page.shows("dialog", "Skips 1 key attached to a lease.")
    page.click("Change 3 keys, delete 1 key")
    page.shows("#notice", "Reverted 4 keys.")
    for key, (_, _, expected) in cases.items():
        found = call("kv/range", {"key": b64(key)}).get("kvs", [])
        assert [(kv["value"], kv.get("lease", "0")) for kv in found] == expected, (key, found)


def warns_of_a_discarded_key(page: Page) -> None:
    import_keys("/busy/", ["1"] * 30)
    for number in range(50):
        call("kv/put", {"key": b64("/busy/0029"), "value": b64(str(number))}, "")
    open_undo(page, "/busy/000")
    page.shows("dialog", "only the last versions")
    page.click("Cancel")


def refuses_a_partly_discarded_change(page: Page) -> None:
    import_keys("/discarded/", ["1"] * 4, at_once=2)
    page.load("#/rules")
    page.shows("h1", "Validation rules")
    # A real eviction would take a tenth of the quota.
    page.evaluate("""(beginning) => {
        const { json } = Response.prototype;
        Response.prototype.json = async function () { return { ...await json.call(this), beginning }; };
    }""", revision())
    open_undo(page, "/discarded/")
    page.shows("dialog", "discarded the first batches")
    assert not page.all("dialog .danger:enabled")


def reads_a_weight_with_a_line_end(page: Page) -> None:
    page.load()
    for value in "5\n", "5\r\n":
        entry = page.evaluate("async (...pair) => (await import('./instances.js')).readEntry(...pair)",
                              ".override:web:weight:a", value)
        assert entry.get("override") == {"weight": 5}, entry


def promotes_all_keys_or_none(page: Page) -> None:
    for prefix, count, error in [("/ruled/", 100, "the rule for /ruled/"),
                                 ("/a b/", 130, "rollout promote '/a b/' --no-atomic")]:
        import_keys("martlet/rollouts/values/" + prefix, ["2"] * (count - 1) + ["99"])
        put("martlet/rollouts/to/" + prefix, json.dumps({"to": "region=eu"}))
        put("martlet/rules//ruled/", "integer 1..10")
        page.open(f"#/keys?key={prefix}0000")
        page.click("Promote …")
        page.accept_untested()
        assert_refused(page, error)


@contextlib.contextmanager
def running_canary(name: str, status: dict):
    """Renews the lease of a status until the block ends, as if by a crash."""
    lease = call("lease/grant", {"TTL": 15})["ID"]
    put(f"martlet/instances/{name}//crash/", json.dumps(status), lease=lease)
    crashed = threading.Event()

    def renew() -> None:
        while not crashed.wait(0.5):
            call("lease/keepalive", {"ID": lease})

    renewer = threading.Thread(target=renew)
    renewer.start()
    try:
        yield lease
    finally:
        crashed.set()
        renewer.join()


def promotes_only_with_live_canaries(page: Page) -> None:
    put("martlet/rollouts/values//crash/a", "staged")
    staged = int(put("martlet/rollouts/to//crash/", json.dumps({"to": "100%"}))["header"]["revision"])
    status = {"revision": staged, "inRollout": True, "rollouts": [staged]}

    def open_dialog() -> None:
        page.open("#/keys?key=/crash/a")
        page.click("Promote …")
        page.shows("dialog", "Creates 1 key")
        assert not page.all("dialog #untested")

    def assert_not_promoted(cause: str) -> None:
        page.click("Promote", within="dialog")
        page.shows("dialog .failure", cause)
        assert get("/crash/a") is None
        page.click("Close", within="dialog")

    with running_canary("web-1", status) as lease:
        # Without the cancellation, the end of this lease would let the promotion continue.
        silent = call("lease/grant", {"TTL": 30})["ID"]
        put("martlet/instances/web-0//crash/", json.dumps(status), lease=silent)
        open_dialog()
        page.click("Promote", within="dialog")
        page.shows("dialog", "Checking that the canaries are still running")
        page.click("Cancel", within="dialog")
        call("lease/revoke", {"ID": silent})

        with running_canary("web-2", status):
            open_dialog()
        assert_not_promoted("web-2 crashed")

        open_dialog()
        put("martlet/instances/web-1//crash/", json.dumps(status | {"unready": True}), lease=lease)
        assert_not_promoted("Not ready with the staged values: web-1")

        put("martlet/instances/web-1//crash/", json.dumps(status), lease=lease)
        open_dialog()
        page.click("Promote", within="dialog")
        page.shows(".current > .value", "staged")
    call("lease/revoke", {"ID": lease})


def takes_no_election_for_a_renewal(page: Page) -> None:
    page.open()
    responses = [{"TTL": ttl, "header": {"raft_term": term}} for ttl, term in (("1", "2"), ("16", "3"), ("-1", "4"))]
    assert page.evaluate("""async (responses) => {
        const { fetch } = window;
        window.fetch = async (url, options) =>
            (String(url).endsWith('lease/timetolive') ? Response.json(responses.shift()) : fetch(url, options));
        const expired = await (await import('./renewals.js')).expiredAmong(['7'], null);
        window.fetch = fetch;
        return [...expired];
    }""", responses) == ["7"]


def keeps_an_error_through_refreshes(page: Page) -> None:
    put("martlet/rollouts/values//error/a", "staged")
    put("martlet/rollouts/to//error/", json.dumps({"to": "10%"}))
    page.open("#/keys?key=/error/a")
    page.click("Promote …")
    page.shows("dialog", "Creates 1 key")
    put("/error/a", "a colleague's")
    page.accept_untested()
    assert_refused(page, "modified concurrently")
    put("martlet/rollouts/to//error/", json.dumps({"to": "20%"}))
    page.shows(".rollout", "20%")
    assert "modified concurrently" in page.text(".failure")


def edit(page: Page, key: str, value: bytes) -> None:
    put(key, value)
    page.open(f"#/keys?key={key}")
    page.click("Edit")


def does_one_thing_for_one_gesture(page: Page) -> None:
    def second_click(label: str) -> None:
        point = page.until(label, lambda: page.evaluate(AIM, "button", label))
        page.evaluate("() => aim.abort()")
        for kind in "mousePressed", "mouseReleased":
            page.driver.execute_cdp_cmd("Input.dispatchMouseEvent", {
                "type": kind, "button": "left", "clickCount": 2, **point})

    edit(page, "/gesture", b"1")
    page.write("2")
    page.click("Review")
    second_click("Save")
    page.driver.execute_cdp_cmd("Input.dispatchKeyEvent", {
        "type": "keyDown", "key": "Enter", "text": "\r", "windowsVirtualKeyCode": 13, "autoRepeat": True})
    page.click("Discard")
    assert get("/gesture") == b"1"

    lease = call("lease/grant", {"TTL": 3600})["ID"]
    call("memory/provisional", {"lease": lease, "txn": writes(**{"/gesture": "2"})}, "")
    page.open("#/changes?in=/gesture")
    second_click("Confirm")
    page.click("Revert now …")
    page.click("Change 1 key")
    page.until("the revert", lambda: get("/gesture") == b"1")


def asks_before_a_rule_for_all_keys(page: Page) -> None:
    page.open("#/rules")
    page.click("New rule …")
    page.all("#rule")[0].send_keys("integer")
    for typed, question in ("", "to all keys?"), ("/", "to all keys under /?"):
        page.until("the form", lambda: page.all("#rule-prefix"))[0].send_keys(typed, Keys.ENTER)
        page.shows("dialog", question)
        page.press(Keys.ENTER)
    page.until("the form", lambda: page.all("#rule-prefix"))[0].send_keys("port", Keys.ENTER)
    page.shows("#notice", "The rule is saved.")
    assert [get("martlet/rules/" + prefix) for prefix in ("", "/", "/port")] == [None, None, b"integer"]
    assert not page.all("dialog")


def keeps_a_canary_and_its_reason(page: Page) -> None:
    edit(page, "/draft", b"1")
    page.write("2")
    page.click("Review")
    page.all("#reason")[0].send_keys("carefully")
    page.all("#way [value=some]")[0].click()
    page.click("Rules")
    page.shows("h1", "Validation rules")
    page.driver.back()
    page.click("Review")
    page.click("Save")
    page.shows(".rollout", "carefully")
    assert get("/draft") == b"1"


def keeps_untouched_bytes(page: Page) -> None:
    def save() -> None:
        page.click("Review")
        page.click("Save")
        page.shows("#notice", "Saved at revision")

    for stored, trait, typed, expected in [
        (b"a\r\nb\nc\rd\r\ne", "mixed line ends", "new\na\nB\nc\ne\nf", b"new\r\na\r\nB\nc\re\r\nf"),
        ("café\r\n1".encode(), "CRLF line ends", "café €\nü", "café €\r\nü".encode()),
        (b"host ", "ends with a space", "host", b"host"),
    ]:
        edit(page, "/bytes", stored)
        page.shows("[for=new-value]", trait)
        page.write(typed)
        save()
        assert get("/bytes") == expected, get("/bytes")

    edit(page, "/bytes", b"caf\xe9")
    assert page.all("textarea")[0].get_attribute("value") == "63 61 66 e9"
    page.write("63 61 66 e8")
    save()
    assert get("/bytes") == b"caf\xe8"

    edit(page, "/bytes", "é \r\nb\r\n".encode())
    page.all("#line-ends option")[1].click()
    page.click("Review")
    assert len(page.all("del [data-code=CR]")) == len(page.all(".diff .space")) == 2
    page.click("Back to editing")
    save()
    assert get("/bytes") == "é \nb\n".encode()
    page.open("#/keys?in=/bytes&find=é")
    page.shows(".foot", "1 key found.")

    call("kv/txn", writes(**{f"/spaces/{name}": "" for name in (" a", "a ", "a  b", "a /b", "a b")}))
    page.open("#/keys?in=/spaces/")
    page.until("the names", lambda: page.texts(".entries .name") == [r"\x20a", r"a\x20", r"a \x20b", r"a\x20/", "a b"])


def fills_a_page_with_rows(page: Page) -> None:
    def subjects() -> list[str]:
        return [text.removesuffix(" under /rows/") for text in page.texts(".change-log .event")]

    for count in [60] * 50 + [3000]:
        import_keys("/rows/" + str(revision()), ["1"] * count)
    default_headers["grpc-metadata-martlet-change"] = "id=2"
    call("kv/deleterange", {"key": b64("/rows/"), "range_end": b64("/rows0")}, "clean up")
    default_headers.clear()
    page.open("#/changes?in=/rows/")
    page.until("50 rows", lambda: subjects()[1:] == ["3,000 keys"] + ["60 keys"] * 48)
    assert subjects()[0].startswith("Over ")
    page.click("Older")
    page.until("the rest", lambda: subjects() == ["60 keys"] * 2)


def shows_who_runs_a_value(page: Page) -> None:
    def report(place: str, applied: int, **fields: object) -> None:
        put(f"martlet/instances/{place}", json.dumps({"revision": applied, **fields}))

    def shows_readers(*lines: str) -> None:
        page.open("#/keys?key=/who/key")
        page.until(str(lines), lambda: page.texts(".readers dl > *") == list(lines))

    old = revision() + 1
    for value in "old", "new", "new":
        call("kv/txn", writes(**{"/who/key": value}), "")
    report("web-1//who/", old + 1, labels={"region": "eu"})
    report("web-2//who/key (templates)", old + 2, isKey=True, reader="templates")
    report("web-3//who/", old)
    report("other//who/k", old, isKey=True)
    for name, state, prefix in ("web-3", "stopped", "/who/"), ("job", "ready", "/who/"), ("far", "ready", "/far/"):
        put(f"martlet/apps/who/instances/{name}", json.dumps({
            "name": name, "state": state, "revision": old, "seen": old + 2, "prefixes": [b64(prefix)]}))
    behind = f"Version 1, revision {old}", "web-3"
    shows_readers("This value", "job, web-1, web-2", *behind)
    call("kv/compaction", {"revision": revision()})
    shows_readers("This value", "job, web-1, web-2", *behind)

    page.click("Edit")
    page.write("staged")
    page.click("Review")
    page.all("#way [value=some]")[0].click()

    def reach(target: str, text: str) -> str:
        page.all("#to")[0].clear()
        page.all("#to")[0].send_keys(target)
        page.shows(".reach", text)
        return page.text(".reach")

    reach("region=eu", "Reaches 1 of 3 readers: web-1")
    smallest = re.search(r"\d+%", reach("region=us", "Reaches none of 3 readers"))[0]
    promised = reach(smallest, "of 3 readers: web-")
    page.click("Save")
    page.click("Widen …")
    page.until("the same selection", lambda: page.text("dialog .reach") == promised)
    page.click("Cancel")
    report("web-1//who/", revision(), inRollout=True, rollouts=[revision()])
    shows_readers("The staged value", "web-1", "This value", "job, web-2", *behind)
    page.click("Abort …")
    page.click("Abort", within="dialog")
    page.shows(".readers", "A withdrawn staged value\nweb-1")


run([
    undoes_all_keys_or_none, undoes_manual_puts_of_leased_keys, refuses_a_partly_discarded_change,
    reads_a_weight_with_a_line_end, promotes_all_keys_or_none, keeps_an_error_through_refreshes,
    does_one_thing_for_one_gesture, asks_before_a_rule_for_all_keys, keeps_a_canary_and_its_reason,
    keeps_untouched_bytes, fills_a_page_with_rows, shows_who_runs_a_value, warns_of_a_discarded_key,
    promotes_only_with_live_canaries, takes_no_election_for_a_renewal,
], globals())
