"""The page under /ui/ in a real browser, against a live cluster.

Usage: page.py PORT [BEHAVIOUR...]. Exits with 0 and prints "ok" when everything held.
"""

import concurrent.futures
import gzip
import json
import re
import sys
import urllib.error

from selenium.webdriver.common.keys import Keys

import browser
from page_harness import b64, call, get, put, request, run, writes


def serves_its_files_itself(page):
    with request("/ui/") as answer:
        tag = answer.headers["etag"]
        policy = answer.headers["content-security-policy"]
        assert answer.headers["content-type"] == "text/html; charset=utf-8"
        assert answer.headers["x-content-type-options"] == "nosniff"
        assert "default-src 'none'" in policy and "frame-ancestors 'none'" in policy, policy
        assert "unsafe" not in policy and b"://" not in answer.read()
    try:
        request("/ui/", headers={"If-None-Match": tag})
        raise AssertionError("the page was sent again")
    except urllib.error.HTTPError as error:
        assert error.code == 304 and error.headers["etag"] == tag, error
    plain = request("/ui/app.js").read()
    with request("/ui/app.js", headers={"Accept-Encoding": "br, GZIP;q=0.5"}) as answer:
        assert answer.headers["content-encoding"] == "gzip" and gzip.decompress(answer.read()) == plain
    assert request("/ui/app.js", headers={"Accept-Encoding": "gzip; q=0"}).read() == plain
    with request("/ui") as answer:
        assert answer.url.endswith("/ui/")


def shows_keys_and_values(page):
    put("/read/greeting", "hello")
    put("/read/web/config.json", '{"port":8080,"id":12345678901234567890,"tags":[]}')
    put("/read/web/config.yaml", "port: 8080\nhost: here\n")
    put("/read/web/image", b"\x89PNG\x00\xff")
    page.open()
    page.click("/read/")
    page.shows(".entries", "hello")
    assert page.texts(".entries a") == ["greeting\nhello", "web/\n3"], page.texts(".entries a")
    page.click("greeting")
    page.shows(".value", "hello")
    page.click("web/")
    page.click("config.json")
    # Numbers stay as they were written.
    page.shows(".value", '"id": 12345678901234567890,\n  "tags": []')
    page.shows(".facts", "JSON")
    page.click("config.yaml")
    page.shows(".facts", "YAML")
    page.click("image")
    page.shows(".value", "89 50 4e 47 00 ff")


def shows_markup_as_text(page):
    take = "document.title = 'taken'"
    attack = f'<script>{take}</script><img src=x onerror="{take}">'
    put("/markup/<b>bold", attack)
    page.open("#/keys?in=/markup/")
    page.click("<b>bold")
    page.shows(".value", attack)
    page.click("Edit")
    page.write(attack + "!")
    page.save()
    page.shows(".diff", "+" + attack + "!")
    assert not page.all("main b, main script, main img")
    assert page.driver.title == "Keys – Martlet"
    page.click("Discard")


def reaches_every_key(page):
    keys = [b"/odd/\xff\xfe", b"/odd/%2F?in=&key=#", b"/odd/a b\\x00", b"/odd/\x00\n",
            "/odd/\u202etxt".encode(), b"/odd//", b"\xff\xff", b"/"]
    for number, key in enumerate(keys):
        put(key, f"odd {number}")
    for number, key in enumerate(keys):
        page.open("#/keys" if key in (b"\xff\xff", b"/") else "#/keys?in=/odd/")
        # By what the list says, which nobody confuses with another key.
        name = {0: r"\xff\xfe", 1: "%2F?in=&key=#", 2: r"a b\\x00", 3: r"\x00\x0a",
                4: r"\xe2\x80\xaetxt", 5: "/", 6: r"\xff\xff", 7: "/"}[number]
        page.click(name, within=".entries")
        page.shows(".value", f"odd {number}")
        # And by the address, which can be kept and sent.
        page.load("#" + page.driver.current_url.partition("#")[2])
        page.shows(".value", f"odd {number}")


def edits_what_was_compared(page):
    put("/edit/text", "one\ntwo\nthree\n")
    page.open("#/keys?in=/edit/&key=/edit/text")
    page.shows(".value", "two")
    page.press("e")
    page.write("one\n2\nthree\n")
    page.save()
    page.shows(".diff", "−two")
    assert page.texts(".diff del") == ["−two"] and page.texts(".diff ins") == ["+2"]
    assert get("/edit/text") == b"one\ntwo\nthree\n"
    page.save()
    page.shows(".value", "2")
    assert get("/edit/text") == b"one\n2\nthree\n"

    # A new one, at the second try.
    page.press("n")
    page.until("there is a field for its name", lambda: page.all("#new-key"))
    page.press(Keys.ESCAPE)
    page.shows(".pane", "Choose a key")
    page.click("New key")
    page.until("there is the field again", lambda: page.all("#new-key"))
    page.press("new", Keys.TAB, "fresh")
    page.save()
    page.save()
    page.shows(".value", "fresh")
    assert get("/edit/new") == b"fresh"

    # Line ends, and leases, stay as they were.
    lease = call("lease/grant", {"TTL": 600})["ID"]
    put("/edit/dos", "a\r\nb\r\n", lease=lease)
    page.open("#/keys?key=/edit/dos")
    page.shows(".value", "a")
    page.press("e")
    page.write("a\nc\n")
    page.save()
    page.save()
    page.shows(".value", "c")
    assert get("/edit/dos") == b"a\r\nc\r\n"
    kept = call("kv/range", {"key": b64("/edit/dos")})["kvs"][0]
    assert kept["lease"] == lease, kept


def overwrites_nobodys_change(page):
    put("/race/key", "first")
    page.open("#/keys?in=/race/&key=/race/key")
    page.shows(".value", "first")
    page.press("e")
    page.write("mine")
    put("/race/key", "theirs")
    page.shows(".news", "This key was changed")
    page.save()
    page.save()
    page.shows(".editor", "modified concurrently")
    assert get("/race/key") == b"theirs"
    assert page.texts(".choice .value") == ["theirs", "mine"]

    def keep_mine():
        page.all(".choice input")[1].click()
        page.click("Review the result")
    keep_mine()
    assert page.texts(".editor > .diff del, .editor > .diff ins") == ["−theirs", "+mine"]
    # Deleted while that was being read.
    call("kv/deleterange", {"key": b64("/race/key")})
    page.save()
    page.shows(".editor", "deleted concurrently")
    keep_mine()
    assert get("/race/key") is None
    page.save()
    page.shows(".value", "mine")
    assert get("/race/key") == b"mine"


def tells_a_keys_past(page):
    key = "/past/" + put("/past", "x")["header"]["revision"]
    for value in "first", "second":
        put(key, value)
    call("kv/deleterange", {"key": b64(key)})
    put(key, "third")
    page.open(f"#/keys?key={key}")
    page.shows(".past", "The key did not exist before that.")
    entries = [text.split(" ", 2)[2] for text in page.texts(".history summary")]
    assert entries == ["created, 5 B", "deleted", "version 2, 6 B", "created, 5 B"], entries
    page.all(".history summary")[2].click()
    page.shows(".history", "−first")
    page.click("Restore …")
    page.shows(".diff", "+second")
    page.save()
    page.shows(".value", "second")
    assert get(key) == b"second"

    revision = put(key, "fourth")["header"]["revision"]
    call("kv/compaction", {"revision": revision})
    page.open(f"#/keys?key={key}")
    page.shows(".past", "only manual changes are retained.")
    # The one that was put back here, and what it replaced.
    entries = page.texts(".history summary")
    assert len(entries) == 3 and "127.0.0.1" in entries[1], entries


def takes_changes_back(page):
    put("/undo/a", "good")

    def change(value, reason, within):
        page.open("#/keys?in=/undo/&key=/undo/a")
        page.click("Edit")
        page.write(value)
        page.click("Review")
        page.shows(".diff", "+" + value)
        page.all("#reason")[0].send_keys(reason)
        page.all("#way option")[within].click()
        page.click("Save")

    change("bad", "looks fine", 1)
    page.shows("#notice", "It awaits your confirmation.")
    assert get("/undo/a") == b"bad"
    page.open("#/changes?in=/undo/")
    page.shows("#view", "looks fine")
    page.click("Revert now …")
    page.shows("dialog .effects", "Changes 1 key\n/undo/a")
    page.click("Change 1 key")
    page.until("the old value is back", lambda: get("/undo/a") == b"good")

    change("worse", "no idea", 0)
    page.shows("#notice", "Saved at revision")
    # What is compacted is known all the same.
    revision = put("/undo/program", "1")["header"]["revision"]
    call("kv/compaction", {"revision": revision})
    page.open("#/changes?in=/undo/")
    page.shows(".change-log", "no idea")
    page.click("Details")
    page.shows(".expansion", "+worse")
    page.click("Revert …")
    page.shows("dialog .effects", "Changes 1 key\n/undo/a")
    page.all("dialog [type=radio]")[1].click()
    page.shows("dialog", "Skips 1 key whose old value is not retained.")
    page.click("Change 1 key")
    page.shows("#notice", "Reverted 1 key.")
    assert get("/undo/a") == b"good" and get("/undo/program") == b"1"


def change_rows(page: browser.Page) -> list[list[str]]:
    return [row.split("\t") for row in page.texts(".change-log tbody tr:not(.expansion)")]


def reverts_the_narrowest_scope(page: browser.Page) -> None:
    keys = ["/scope/a", "/scope/b", "/scope/c", "/scope/later", "/unrelated"]
    call("kv/txn", writes(**{"/scope/a": "old", "/scope/b": "old"}))
    call("kv/txn", writes(**{"/scope/a": "new", "/scope/b": None, "/scope/c": "new"}), reason="three")
    call("kv/txn", writes(**{"/scope/later": "program", "/unrelated": "program"}))
    page.open("#/changes")
    page.until("the newest change is first", lambda: [row[1:5] for row in change_rows(page)[:3]] == [
        ["127.0.0.1", "changed", "/scope/a", "three"], ["127.0.0.1", "deleted", "/scope/b", "three"],
        ["127.0.0.1", "created", "/scope/c", "three"]])
    page.click("Details")
    page.click("Revert …")
    page.shows("dialog .danger", "Change 1 key")
    assert len(page.all("dialog [type=radio]")) == 3
    page.all("dialog [type=radio]")[2].click()
    page.shows("dialog .effects", "Deletes 2 keys\n/scope/c\n/scope/later")
    page.all("dialog [type=radio]")[1].click()
    page.shows("dialog .danger", "Create 1 key, change 1 key, delete 1 key")
    page.all("dialog [type=radio]")[0].click()
    page.click("Change 1 key")
    page.shows(".change-log", "revert revision")
    assert [get(key) for key in keys] == [b"old", None, b"new", b"program", b"program"]

    put("/scope/c", "newer")
    page.all(".change-log [aria-expanded=true]")[0].click()
    page.all(".change-log button")[2].click()
    page.click("Revert …")
    page.shows("dialog .danger", "Create 1 key")
    page.all("dialog [type=radio]")[1].click()
    page.shows("dialog", "This also overwrites later changes of 1 key.")
    page.click("Create 1 key, delete 1 key")
    page.until("it is reverted", lambda: get("/scope/c") is None)
    assert [get(key) for key in keys] == [b"old", b"old", None, b"program", b"program"]


def revoke_button(page: browser.Page, lease: str) -> None:
    page.until("there is its button", lambda: page.driver.execute_script(
        "const b = document.querySelector(`[data-lease='${arguments[0]}']`); b?.click(); return !!b",
        lease))


def shows_what_a_lease_reverts(page: browser.Page) -> None:
    call("kv/txn", writes(**{"/pending/a": "old", "/pending/b": "old"}))
    lease = call("lease/grant", {"TTL": 3600})["ID"]
    txn = writes(**{"/pending/a": "new", "/pending/b": None, "/pending/c": "new"})
    call("memory/provisional", {"lease": lease, "txn": txn}, reason="")
    page.open("#/leases")
    page.shows(".leases", "Reverts a pending change of 3 keys")
    revoke_button(page, lease)
    page.shows("dialog .effects",
               "Creates 1 key\n/pending/b\nChanges 1 key\n/pending/a\nDeletes 1 key\n/pending/c")
    put("/pending/attached", "x", lease=lease)
    page.click("Create 1 key, change 1 key, delete 1 key")
    page.shows("dialog", "the effects have changed")
    assert get("/pending/a") == b"new"
    page.click("Create 1 key, change 1 key, delete 2 keys")
    page.shows("#notice", "The lease is revoked.")
    assert [get(f"/pending/{name}") for name in ("a", "b", "c", "attached")] == [b"old", b"old", None, None]


def marks_the_line_of_an_error(page: browser.Page) -> None:
    put("/lines/app.json", '{\n  "port": 80\n}')
    put("martlet/rules//lines/", "json")
    schema = 'schema {"properties": {"port": {"maximum": 65535}}}'
    put("martlet/rules//lines/app", schema)
    put("martlet/rules//lines/app.j", "exact integer")
    page.open("#/keys?in=/lines/&key=/lines/app.json")
    page.click("Edit")
    page.shows(".applied-rule", f"Validation rule for /lines/app: {schema}")
    page.shows(".numbers", "1\n2\n3")
    page.write('{\n"name": "shop",\n"port": 70000\n}')
    page.shows(".fault", "65535")
    assert page.text(".numbers") == "1\n2\n3\n4"
    marker, numbers = page.all(".marker")[0].rect, page.all(".numbers")[0].rect
    assert marker["y"] - numbers["y"] == 2 * marker["height"] == numbers["height"] / 2, (marker, numbers)
    page.click("Go to line 3")
    page.press(Keys.DELETE, Keys.DELETE)
    page.press("8", Keys.DELETE * 3)
    page.until("the value is valid", lambda: not page.text(".fault") and not page.all(".marker")[0].is_displayed())
    page.save()
    page.save()
    page.shows(".value", '"port": 8\n')

    page.open("#/rules")
    page.shows("#view", "/lines/app.j (key)\t\ninteger")
    page.click("New rule …")
    page.all("#rule-prefix")[0].send_keys("/lines/.env")
    page.all("#rule-exact")[0].click()
    page.all("#rule")[0].send_keys("env")
    page.click("Save")
    page.shows("#notice", "The rule is saved.")
    assert get("martlet/rules//lines/.env") == b"exact env"
    page.open("#/keys?key=/lines/.env")
    page.click("Create")
    page.write("A=1\nnot a setting")
    page.shows(".applied-rule", "Validation rule for this key: env")
    page.shows(".fault", "Go to line 2")
    page.click("Cancel")
    page.click("Discard")


def gives_new_values_to_some_first(page):
    put("/some/limit", "100")
    put("/some/other", "x")

    def start(to):
        page.open("#/keys?in=/some/&key=/some/limit")
        page.click("Edit")
        page.write("50")
        page.click("Review")
        page.shows(".diff", "+50")
        page.all("#way option")[3].click()
        field = page.all("#to")[0]
        field.clear()
        field.send_keys(to)
        page.click("Save")

    def decide(button, action, to=None, needs_consent=False):
        page.click(button)
        page.until("it asks", lambda: page.all("dialog #reason"))[0].send_keys("as agreed")
        if to:
            field = page.all("dialog #to")[0]
            field.clear()
            field.send_keys(to)
        if needs_consent:
            page.accept_untested()
        assert bool(page.all("dialog #untested")) == needs_consent
        page.click(action, within="dialog")

    start("some of them")
    page.shows(".editor", "is not a valid target")
    page.click("Discard")
    start("region=eu, tier=canary")
    page.shows("#notice", "The rollout has started")
    assert get("/some/limit") == b"100"
    # Another one for the same keys has to wait.
    start("10%")
    page.shows(".editor", "A rollout of /some/limit is already in progress.")
    page.click("Discard")

    page.open("#/changes")
    page.shows("#view", "1 staged value for region=eu,tier=canary")
    record = "martlet/rollouts/to//some/limit"
    revision = call("kv/range", {"key": b64(record)})["kvs"][0]["mod_revision"]
    refusal = json.dumps({"rollout": int(revision), "reason": "<b>too small"})
    put("martlet/rollouts/refusals//some/limit/web-3", refusal)
    page.shows("#view", "Failed on web-3: <b>too small")
    page.shows("#view", "Stopped after a failure")
    assert not [button for button in page.texts("#view button") if button == "Promote …"]
    decide("Retry …", "Apply", "50%", needs_consent=True)
    page.shows("#view", "1 staged value for 50%")
    page.until("nobody refuses it now", lambda: "Failed on" not in page.text("#view"))
    decide("Widen …", "Apply", "20%")
    page.shows(".failure", "already targets 50%")

    # A change beside it would be undone.
    put("/some/limit", "200")
    page.click("Promote …")
    page.shows(".failure", "/some/limit changed since the rollout began")
    # Nor is a deletion undone.
    call("kv/deleterange", {"key": b64("/some/limit")})
    page.open("#/keys")
    page.open("#/changes")
    page.click("Promote …")
    page.shows(".failure", "/some/limit changed since the rollout began")
    put("/some/limit", "200")
    decide("Abort …", "Abort")
    page.until("it is gone", lambda: get(record) is None)
    assert get("martlet/rollouts/values//some/limit") is None and get("/some/limit") == b"200"

    start("100%")
    page.shows("#notice", "The rollout has started")
    page.open("#/changes")
    page.click("Promote …")
    page.accept_untested()
    page.all("dialog #reason")[0].send_keys("as agreed")
    page.click("Promote", within="dialog")
    page.shows("#notice", "The rollout is promoted.")
    assert get("/some/limit") == b"50" and get("/some/other") == b"x" and get(record) is None
    page.shows(".change-log", "promoted\tRollout of /some/limit\tas agreed")
    page.open("#/changes?in=/some/")
    page.until("its events are listed", lambda: [row[2] for row in change_rows(page)] == [
        "changed", "promoted", "started for 100%", "ended", "widened to 50%",
        "started for region=eu,tier=canary"])
    page.all(".change-log button")[2].click()
    page.shows(".expansion", "Staged value of /some/limit\n+50")
    assert "martlet/" not in page.text("main")


def lists_what_breaks_a_rule(page):
    put("/ruled/port", "70000")
    put("/ruled/other", "80")

    def fill(field, text):
        page.all(f"dialog {field}")[0].clear()
        page.all(f"dialog {field}")[0].send_keys(text)

    page.open("#/rules")
    page.shows("#view", "There are no validation rules.")
    page.click("New rule …")
    fill("#rule-prefix", "/ruled/")
    fill("#rule", "integer 1..many")
    page.click("Save")
    page.shows("dialog .failure", "invalid validation rule")
    fill("#rule", "integer 1..65535")
    fill("#reason", "only ports")
    page.click("Save")
    page.shows("#view", "/ruled/: 1 value of 2 would be rejected")
    page.shows(".names", "/ruled/port: 70000 is greater than the maximum, 65535")
    assert get("martlet/rules//ruled/") == b"integer 1..65535"
    # A second one for the same keys isn't put over it unseen.
    page.click("New rule …")
    fill("#rule-prefix", "/ruled/")
    fill("#rule", "json")
    page.click("Save")
    page.shows("dialog .failure", "A rule for /ruled/ already exists")
    page.click("Cancel")

    page.click("/ruled/port")
    page.click("Edit")
    page.write("80x")
    page.click("Review")
    page.click("Save")
    page.shows(".editor", "80x")
    page.shows(".editor .failure", "the rule for /ruled/")
    page.click("Discard")

    page.open("#/rules")
    page.click("Edit …")
    fill("#rule", "integer 1..")
    page.click("Save")
    page.shows("#view", "/ruled/: 2 values checked, all valid.")
    page.click("Delete …")
    page.click("Delete the rule")
    page.shows("#view", "There are no validation rules.")
    assert get("martlet/rules//ruled/") is None
    page.open("#/changes?in=/ruled/")
    page.shows(".change-log", "created\tValidation rule for /ruled/\tonly ports")


def deletes_what_it_names(page):
    for name in "a", "b", "c/d":
        put(f"/gone/{name}", "x")
    page.open("#/keys?in=/gone/&key=/gone/a")
    page.click("Delete …")
    page.shows("dialog", "/gone/a")
    page.press(Keys.ESCAPE)
    page.until("Esc closes the dialog", lambda: not page.all("dialog"))
    assert get("/gone/a") == b"x"
    page.click("Delete …")
    page.click("Delete", within="dialog")
    page.shows("#notice", "Deleted /gone/a.")
    assert get("/gone/a") is None
    page.click("Delete all …")
    page.shows("dialog .names", "/gone/b\n/gone/c/d")
    # What comes while somebody reads that isn't deleted unseen.
    put("/gone/new", "x")
    page.click("Delete 2 keys")
    # The error outlasts the refresh of the list.
    page.shows(".entries", "new")
    page.shows(".browser", "Nothing was deleted")
    assert get("/gone/b") == b"x"
    page.click("Delete all …")
    page.click("Delete 3 keys")
    page.shows("#notice", "Deleted 3 keys.")
    assert get("/gone/b") is None and get("/gone/new") is None


def counts_leases_down(page):
    lease = call("lease/grant", {"TTL": 500})["ID"]
    put("/leased/key", "x", lease=lease)
    page.open("#/leases")
    page.shows(".leases", "/leased/key")
    name = f"{int(lease):x}"
    row = page.until("the lease is there", lambda: next(
        text for text in page.texts(".leases tbody tr") if text.startswith(name)))
    assert "8 min 20 s" in row and "/leased/key" in row, row

    def seconds_left(text):
        minutes, seconds = re.match(r"\w+\s+(\d+) min(?: (\d+) s)?", text).groups(0)
        return 60 * int(minutes) + int(seconds)
    later = seconds_left(row) - 2
    page.until("it counts down", lambda: any(
        text.startswith(name) and seconds_left(text) <= later for text in page.texts(".leases tbody tr")))
    revoke_button(page, lease)
    page.click("Delete 1 key")
    page.until("it has ended", lambda: get("/leased/key") is None)


def shows_consul_locks(page):
    records = {"locks/job": {"Session": "s1", "Agent": "a1"}, "agents/a1": "n1",
               "sessions/s1": {"Name": "<b>backup</b>", "Node": "n1", "TTL": "15s"},
               "locks/ended": {"Session": "s1", "Agent": "a2"}, "locks/deleted": {"Session": "s1"},
               "locks/released": {"LockIndex": 1}, "delays/waiting": ""}
    for key in "job", "ended", "released":
        put(key, "x")
    for key, value in records.items():
        put("martlet/consul/" + key, json.dumps(value))
    page.open("#/leases")
    page.shows(".locks", "waiting")
    assert [row.split() for row in page.texts(".locks tbody tr")] == [
        ["ended", "ending", "n1", "<b>backup</b>", "15s", "s1"], ["job", "held", "n1", "<b>backup</b>", "15s", "s1"],
        ["waiting", "delayed"]]
    page.open("#/keys?key=job")
    page.shows(".lock", "Locked by Consul session s1 (<b>backup</b>) on n1.")
    for key in ["job", "ended", "released", *("martlet/consul/" + key for key in records)]:
        call("kv/deleterange", {"key": b64(key)})


def shows_changes_as_they_happen(page):
    page.open("#/live")
    page.until("there is the field", lambda: page.all("#prefix"))[0].send_keys(
        "/live/", Keys.ENTER)
    page.until("the address has it", lambda: page.driver.current_url.endswith("?in=/live/"))
    page.shows("main", "Watching.")
    put("/elsewhere", "x")
    put("/live/a", "one")
    page.shows(".changes", "one")
    put("/live/a", "two")
    call("kv/deleterange", {"key": b64("/live/a")})
    page.until("three changes", lambda: len(page.texts(".changes tbody tr")) == 3)
    rows = [text.split("\t")[2:] for text in page.texts(".changes tbody tr")]
    assert rows == [["deleted", "/live/a", ""], ["changed", "/live/a", "two"],
                    ["created", "/live/a", "one"]], rows
    page.click("Pause")
    put("/live/b", "three")
    page.click("Resume, 1 change")
    page.shows(".changes", "three")


def operates_services(page: browser.Page) -> None:
    markup = "<img src=x><b>down</b>"
    put("/services/db/10.0.0.9:5432", "")
    put("/services/db/broken", "{")
    put("/services/.node:n1", "{}")
    put("/services/web/a", '{"Addr":"10.0.0.1:80","tags":["<b>v1"],"weight":3}')
    put("/services/.critical/web/b/1", json.dumps({"host": "::1", "port": 81, "checks": [
        {"name": "<b>http", "status": "critical", "reason": markup}]}))
    page.open()
    page.click("Services")
    page.shows(".service-list", "db\t1\t0\t0\t0\t\nweb\t1\t0\t1\t0\t<b>v1")
    page.shows("main", "Skipped /services/db/broken")
    page.click("web")
    page.shows(".instances", "[::1]:81")
    page.shows(".instances pre", markup)

    def submit(opener: str, action: str, *keys: str) -> None:
        page.click(opener, within=".instances")
        page.until("the dialog is open", lambda: page.all("dialog[open]"))
        page.press(*keys)
        page.click(action, within="dialog")

    submit("Drain …", "Drain", markup)
    page.shows("#notice", "except for callers that read its key")
    page.shows(".instances", "Drained: " + markup)
    page.shows(".foot", "1 critical, 1 maintenance.")
    assert get("/services/.override:web:drain:a") == markup.encode()
    assert not page.all("main b, main img")
    submit("Weight …", "Save", "70000", Keys.TAB, "more traffic")
    page.shows("dialog", "from 0 to 65535")
    page.all("#weight")[0].send_keys(Keys.END, Keys.BACKSPACE * 4)
    page.click("Save", within="dialog")
    page.shows(".instances", "7 (registered 3)")
    assert get("/services/.override:web:weight:a") == b"7"

    # The owning agent's record reflects the overrides. Resuming does not wait for that agent.
    call("kv/deleterange", {"key": b64("/services/web/a")})
    page.shows(".instances", "drained (not registered)")
    put("/services/.critical/web/a", json.dumps({
        "host": "10.0.0.1", "port": 80, "status": "maintenance", "weight": 7,
        "checks": [{"name": "Service Maintenance Mode", "status": "critical"}],
        "appliedOverride": {"drain": "", "weight": 7, "registeredStatus": "warning",
                            "registeredWeight": 3, "addedCheck": True}}))
    page.shows(".instances", "drained (warning)\t7 (registered 3)")
    submit("Resume …", "Resume", "back again")
    page.shows(".foot", "1 warning, 1 critical.")
    assert "Maintenance" not in page.text(".instances")
    put("/services/.override:web:drain:b%2F1", "")
    page.shows(".instances", "drained (critical)")
    page.all("#filter")[0].send_keys("WARN")
    page.until("the filter applies", lambda: page.texts(".instances tbody th") == ["a"])
    page.click("Changes")
    for reason in (markup, "more traffic", "back again"):
        page.shows("main", reason)

    # A recreated node has two IDs. Another node's instance has the same plain ID.
    put("/services/.owner:queue:main", '{"node":"n1"}')
    for node in "n1", "n2":
        put(f"/services/queue/main@{node}", json.dumps({"Addr": "10.0.0.1:80", "node": node}))
    drains = [f"/services/.override:queue:drain:{name}" for name in ("main", "main@n1", "main@n2")]
    for key in drains:
        put(key, "repair")
    page.click("Services")
    page.click("queue")
    submit("Resume …", "Resume", "repaired")
    page.shows(".foot", "1 passing, 1 maintenance.")
    assert [get(key) for key in drains] == [None, None, b"repair"]
    assert get("/services/.owner:queue:main") is None

    put("/services/queue/first", json.dumps({"Addr": "10.0.0.3:80", "node": "n3"}))
    page.shows(".foot", "2 passing, 1 maintenance.")
    submit("Drain …", "Drain", "crashed")
    page.shows(".foot", "1 passing, 2 maintenance.")
    assert get("/services/.owner:queue:first") == b'{"node":"n3"}'


def tells_how_the_cluster_is(page):
    page.open("#/cluster")
    page.until("three members", lambda: len(page.texts(".members tbody tr")) == 3)
    page.until("all answer", lambda: page.text(".members").count("\treachable") == 3)
    assert page.text(".members").count("leader") == 1
    page.until("zones and priorities", lambda: page.text(".members").count("\teast-1\t0\t") == 3)
    page.until("round trips", lambda: page.text(".members").count("\teast-1\t0\t–") == 1)
    assert len(page.all(".charts svg")) == 3
    page.shows(".load tbody", "127.0.0.1")
    page.shows(".load .facts", "see its own web UI")


def focused(page):
    return page.driver.execute_script(
        "return document.activeElement.innerText.split('\\n')[0]")


def works_by_keyboard_alone(page):
    put("/keyboard/deep/key", "found")
    page.open("#/cluster")
    page.shows("main", "Cluster")
    page.press("?")
    page.shows("dialog", "new key")
    page.press(Keys.ESCAPE)
    page.until("Esc closes the dialog", lambda: not page.all("dialog"))
    page.press("/")
    page.until("/ leads to the search", lambda:
               page.driver.switch_to.active_element.get_attribute("id") == "search")
    page.press("keyboard/DEEP")
    page.shows(".entries", "/keyboard/deep/key")
    page.shows(".foot", "1 key found.")
    page.press(Keys.ENTER)
    page.press(Keys.ENTER)
    page.shows(".value", "found")
    page.press("/", Keys.ESCAPE)
    page.until("the search is over", lambda: "find" not in page.driver.current_url)
    page.press(Keys.ESCAPE)
    page.until("the key is closed", lambda: "key=" not in page.driver.current_url)
    page.shows(".entries", "/keyboard/")
    while focused(page) != "/keyboard/":
        page.press(Keys.ARROW_DOWN)
    page.press(Keys.ARROW_RIGHT)
    page.until("its first entry has the focus", lambda: focused(page) == "deep/")
    page.press(Keys.ARROW_LEFT)
    page.until("the folder has it again", lambda: focused(page) == "/keyboard/")


def says_when_the_member_is_unreachable(page):
    page.open("#/keys")
    page.until("it knows the member", lambda: page.text("#member"))

    def connect(is_connected):
        page.driver.execute_cdp_cmd("Network.enable", {})
        page.driver.execute_cdp_cmd("Network.emulateNetworkConditions", {
            "offline": not is_connected, "latency": 0, "downloadThroughput": -1,
            "uploadThroughput": -1})
    connect(False)
    page.shows("#trouble", "is unreachable")
    connect(True)
    page.until("all is well again", lambda: not page.text("#trouble"))
    page.driver.execute_cdp_cmd("Network.disable", {})


def finds_its_way_among_100_000_keys(page):
    def write(start):
        call("kv/txn", {"success": [
            {"request_put": {"key": b64(f"/many/{start // 10_000}/{number:06}"), "value": "eA=="}}
            for number in range(start, start + 100)]}, reason="bulk")
    # Concurrent writes share their syncs. Only the order of the last two is shown.
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        list(pool.map(write, range(0, 99_800, 100)))
    write(99_800)
    write(99_900)
    page.open("#/keys?in=/many/")
    page.until("ten folders", lambda: len(page.texts(".entries a")) == 10)
    assert page.texts(".entries a")[0] == "0/\n10,000"
    page.click("7/")
    page.until("a hundred keys", lambda: len(page.texts(".entries a")) == 100)
    page.click("More")
    page.until("a hundred more", lambda: len(page.texts(".entries a")) == 200)
    assert page.texts(".entries .name")[-1] == "070199"
    page.press("/", "79998")
    page.until("one is found", lambda: page.texts(".entries .name") == ["079998"])
    page.open("#/keys?in=/many/&find=099999")
    page.until("one is found at the end", lambda: page.texts(".entries .name") == ["9/099999"])


def pages_through_100_000_changes(page: browser.Page) -> None:
    """After `finds_its_way_among_100_000_keys`, which writes them."""
    def shows(first: int) -> None:
        expected = [f"/many/9/{number:06}" for number in range(first, first + 50)]
        page.until(f"the page starts at {first}", lambda: [row[3] for row in change_rows(page)] == expected)

    page.driver.execute_cdp_cmd("Network.clearBrowserCache", {})
    page.open("#/changes")
    shows(99_900)
    downloaded = page.driver.execute_script("""
        return performance.getEntries().filter(({ name }) => !/status$|member.list$/.test(name))
            .reduce((sum, entry) => sum + (entry.transferSize ?? 0), 0)""")
    print(f"downloaded {downloaded} bytes", file=sys.stderr)
    assert 10_000 < downloaded < 300_000, downloaded
    for button, first in [("Older", 99_950), ("Older", 99_800), ("Newer", 99_950)]:
        page.click(button)
        shows(first)


def knows_a_truncated_change(page: browser.Page) -> None:
    """After `finds_its_way_among_100_000_keys`, which writes them."""
    put("/many/last", "1")

    def despite_timeouts(method: str, body: dict, reason: str | None = None) -> dict | None:
        """On a slow machine, the deletion times out, and its retry is rejected while it is being applied."""
        try:
            return call(method, body, reason)
        except urllib.error.HTTPError as error:
            assert error.code in (429, 503), error
            return None

    everything = {"key": b64("/many/"), "range_end": b64("/many0")}
    page.until("the keys are deleted", lambda: despite_timeouts("kv/deleterange", everything, "too many"))
    call("kv/compaction", {"revision": put("/after", "1")["header"]["revision"]})
    page.open("#/changes?in=/many/")
    page.shows(".change-log", "too many")
    page.click("Details")
    page.shows(".expansion", "lists only some of them")
    page.click("Revert …")
    page.shows("dialog", "All keys changed in revision")
    page.all("dialog [type=radio]")[1].click()
    page.shows("dialog", "keys. Run: kvctl undo --revision ")
    page.all("dialog [type=radio]")[2].click()
    page.shows("dialog", "Only a backup has the others.")


def says_that_it_is_read_only(page):
    """Only where two of three members are gone."""
    page.open("#/keys")
    page.shows("#trouble", "Read-only: there is no leader")


def log_out(page):
    """The page reloads, which only WebDriver's own commands wait for."""
    page.shows("#user button", "Log out")
    page.all("#user button")[0].click()
    page.until("it asks for a login", lambda: page.all("dialog [name=password]"))


def asks_who_you_are(page):
    """Only where users count: alice, whose password is secret, has /alice/."""
    page.open()
    page.shows("dialog", "Log in to Martlet")
    for password, expected in [("guess", "invalid user ID or password"), ("secret", "")]:
        for selector, text in [("[name=name]", "alice"), ("[name=password]", password)]:
            field = page.all(f"dialog {selector}")[0]
            field.clear()
            field.send_keys(text)
        page.all("dialog button")[0].click()
        if expected:
            page.shows("dialog", expected)
    page.until("the dialog is gone", lambda: not page.all("dialog"))
    page.shows(".entries", "page")
    page.shows("#user", "alice")
    page.click("All keys")
    page.until("only her prefix is listed", lambda: page.texts(".entries .name") == ["/alice/"])
    page.load("#/keys?key=/alice/page")
    page.click("Edit")
    page.write("2")
    page.shows(".applied-rule", "You may not read the validation rules")
    page.save()
    page.save()
    page.shows(".value", "2")
    for address, expected in [
            ("cluster", "leader"), ("leases", "/alice/leased"), ("live", "Watching the keys that you may read."),
            ("changes", "alice\tchanged\t/alice/page"), ("changes", "read permission for rolling changes"),
            ("rules", "read permission for the validation rules"),
            ("services", "read permission for all of /services/"), ("keys?in=/bob/", "read permission for /bob/")]:
        page.load(f"#/{address}")
        page.shows("#view", expected)
        assert "permission denied" not in page.text("#view") and "hidden" not in page.text("#view"), address
    log_out(page)
    page.shows("dialog", "Log in to Martlet")
    assert not page.text("#view") and page.driver.execute_script("return sessionStorage.length") == 0


def shows_the_load_to_root(page: browser.Page) -> None:
    """Only with the users root and alice, and after a request of the user <b>bold."""
    def log_in(name: str) -> None:
        page.shows("dialog", "Log in to Martlet")
        page.all("dialog [name=name]")[0].send_keys(name)
        page.all("dialog [name=password]")[0].send_keys("secret")
        page.all("dialog button")[0].click()

    page.open("#/cluster")
    log_in("root")
    page.shows(".load .facts", "client memory")
    page.shows(".load tbody", "n0\t127.0.0.1\t<b>bold\t0\t0\t0 B\t0 B")
    page.shows(".load tbody", "\troot\t")
    assert not page.all(".load b")
    log_out(page)
    log_in("alice")
    page.shows("#user", "alice")
    page.load("#/cluster")
    page.shows(".load", "Only users with the root role")
    assert not page.all(".load table")


behaviours = [
    serves_its_files_itself, shows_keys_and_values, shows_markup_as_text, reaches_every_key,
    edits_what_was_compared, overwrites_nobodys_change, tells_a_keys_past, takes_changes_back,
    gives_new_values_to_some_first, lists_what_breaks_a_rule, deletes_what_it_names,
    counts_leases_down, shows_consul_locks, shows_changes_as_they_happen, tells_how_the_cluster_is,
    works_by_keyboard_alone, says_when_the_member_is_unreachable, finds_its_way_among_100_000_keys,
    pages_through_100_000_changes, knows_a_truncated_change,
]
run(behaviours, globals())
