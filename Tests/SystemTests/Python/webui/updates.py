"""Every view is current or says that it is not, and an update keeps the focus and what is open.

Usage: updates.py PORT [BEHAVIOUR...]
"""

import json

from browser import Page
from page_harness import b64, call, put, run, writes

# Changes the responses whose URL ends in a method, as a restore or an outage would.
INTERCEPT = """(method, status, replacement) => {
    const original = window.fetch;
    window.fetch = async (url, options) => {
        const response = await original(url, options);
        if (!url.endsWith(method)) return response;
        const body = await response.json();
        const header = { ...body.header, ...replacement.header };
        return Response.json({ ...body, ...replacement, header }, { status });
    };
}"""
# Gets the applications and statuses as a view does, and counts the requests for their keys.
FLEET = """async () => {
    const [{ readApplications }, { followedStatuses }] = await Promise.all(
        [import('./applications.js'), import('./subscribers.js')]);
    const original = window.fetch;
    let reads = 0;
    window.fetch = (url, options) => {
        if (/^martlet.(apps|instances)/.test(atob(JSON.parse(options.body).key ?? ''))) reads += 1;
        return original(url, options);
    };
    const [applications] = await Promise.all([readApplications(null), followedStatuses()]);
    window.fetch = original;
    return { reads, names: applications.map(({ name }) => name) };
}"""
VERDICT = """async (prefix) => {
    const [{ readProgress }, { readRollouts }] = await Promise.all([import('./canaries.js'), import('./rollouts.js')]);
    const rollout = (await readRollouts()).find((each) => new TextDecoder().decode(each.prefix) === prefix);
    return (await readProgress(rollout)).verdict;
}"""


def focus(page: Page, selector: str) -> None:
    page.until(selector, lambda: page.evaluate("""(selector) => {
        document.querySelector(selector)?.focus();
        return document.activeElement.matches(selector);
    }""", selector))


def focused(page: Page) -> str:
    return page.evaluate("() => document.activeElement.matches('main, main *') && document.activeElement.innerText")


def stage(prefix: str, target: str) -> int:
    put(f"martlet/rollouts/values/{prefix}key", "staged")
    return int(put(f"martlet/rollouts/to/{prefix}", json.dumps({"to": target}))["header"]["revision"])


def updates_the_key_list(page: Page) -> None:
    call("kv/txn", writes(**{"/list/a": "first", "/list/b": "gone", "/list/password": "hunter2"}))
    page.open("#/keys?in=/list/&key=/list/b")
    page.click("••••••")
    page.shows(".pane", "gone")
    focus(page, ".entries a")
    call("kv/txn", writes(**{"/list/a": "second", "/list/b": None, "/list/c/d": "", "/list/z": "new"}))
    page.until("the update", lambda: page.texts(".entries a") == ["a\nsecond", "c/\n1", "password\nhunter2", "z\nnew"])
    assert focused(page) == "a\nsecond"
    page.shows(".news", "This key was deleted.")

    page.open("#/keys?in=/list/&find=third")
    page.shows(".foot", "0 keys found.")
    put("/list/a", "third")
    page.click("Search again")
    page.shows(".foot", "1 key found.")


def says_what_is_not_current(page: Page) -> None:
    def load() -> None:
        page.load("#/keys?in=/restored/&key=/restored/key")
        page.until("the member", lambda: page.text("#member"))
        for place in ".entries", ".pane":
            page.shows(place, "first")

    put("/restored/key", "first")
    load()
    page.evaluate(INTERCEPT, "maintenance/status", 200, {"header": {"cluster_id": "7"}})
    page.shows(".news", "The store was restored or replaced.")
    load()
    page.evaluate(INTERCEPT, "kv/range", 429, {"code": 8, "message": "too many requests"})
    put("/restored/key", "2")
    for place in ".browser", ".pane":
        page.shows(f"{place} .outdated", "This may be out of date. too many requests")


def updates_changes_and_rules(page: Page) -> None:
    call("kv/txn", writes(**{"/log/a": "opened"}), "older")
    page.open("#/changes?in=/log/")
    page.click("Details")
    page.shows(".expansion", "opened")
    call("kv/txn", writes(**{"/log/b": "1"}), "newer")
    page.shows(".change-log", "newer")
    assert "opened" in page.text(".expansion") and focused(page) == "Details"
    page.open("#/rules")
    page.shows("#view", "There are no validation rules.")
    put("martlet/rules//ruled/", "integer")
    page.shows("#view", "/ruled/ (prefix)")


def follows_a_canary_under_the_focus(page: Page) -> None:
    put("martlet/instances/web-1//b/", json.dumps({"revision": 1}))
    stage("/a/", "10%")
    revision = stage("/b/", "10%")
    page.open("#/changes")
    page.until("the statuses", lambda: page.all("#view details:not([hidden]) summary"))[0].click()
    focus(page, "[data-item='/b/'] button:last-child")
    put("martlet/rollouts/refusals//b//web-1", json.dumps({"rollout": revision, "reason": "exit code 3"}))
    page.shows("#view", "Failed on web-1: exit code 3")
    assert page.texts("#view h2") == ["Rollout of /b/", "Rollout of /a/"]
    assert "web-1//b/: revision 1" in page.text("#view")
    assert page.evaluate("() => document.activeElement.matches(`[data-item='/b/'] button:last-child`)")

    # The focus stays in the view, and not on another rollout's button.
    page.click("Promote …")
    page.accept_untested()
    page.click("Promote", within="dialog")
    page.until("its end", lambda: page.texts("#view h2") == ["Rollout of /b/"])
    assert focused(page).startswith("Rollout of /b/")
    page.click("Abort …")
    page.click("Abort", within="dialog")
    page.shows("#notice", "aborted")


def shows_trouble_first(page: Page) -> None:
    for name in "auth", "mail", "shop":
        put(f"martlet/apps/{name}/instances/1", json.dumps({"name": name, "state": "ready"}))
    put("martlet/apps/shop/stopped/1", "shop: exit code 1")
    put("martlet/apps/mail/stalled/1", "waiting")
    put("martlet/apps/mail/options/1", json.dumps({"put": [b64("/services/mail/1"), b64("/elsewhere"), "?", 7]}))
    # A restart in its turn is no alarm, unless the instance was sick before.
    for name, status in {"2": {}, "3": {"unhealthy": True}}.items():
        put(f"martlet/apps/mail/instances/{name}", json.dumps({"name": name, "state": "updating", **status}))
        put(f"martlet/apps/mail/options/{name}", json.dumps({"put": [b64(f"/services/mail/{name}")]}))
    page.open("#/changes")
    page.until("the order", lambda: page.texts(".applications h2") == [
        f"Application {name}" for name in ("shop", "mail", "auth")])
    page.open("#/services")
    page.shows(".service-list", "mail\t0\t0\t2\t1")
    page.until("a badge", lambda: page.all('nav a[title="2 critical instances"]'))
    page.click("mail")
    page.shows(".instances", "Withdrawn until it is ready: application mail")


def names_a_key_that_takes_precedence(page: Page) -> None:
    revision = int(call("kv/txn", writes(**{"/shared/x": "new", "/shop/x": "old"}))["header"]["revision"])
    for name, prefixes in {"a": ["/shared/", "/shop/"], "b": ["/shop/", "/shared/"], "c": ["/shared/", "/c/"]}.items():
        put(f"martlet/apps/layers/instances/{name}", json.dumps({
            "name": name, "state": "ready", "revision": revision, "prefixes": list(map(b64, sorted(prefixes)))}))
        put(f"martlet/apps/layers/options/{name}", json.dumps({"prefixes": list(map(b64, prefixes))}))
    for name, (first, last) in {"d": ["/shared/", "/shop/"], "e": ["/shop/", "/shared/"]}.items():
        put(f"martlet/instances/{name}/{first}", json.dumps({"revision": revision, "later": [last]}))
        put(f"martlet/instances/{name}/{last}", json.dumps({"revision": revision}))
    page.open("#/keys?key=/shared/x")
    page.until("the readers", lambda: page.texts(".readers dl > *") == [
        "This value, but /shop/x takes precedence", "a, d", "This value", "b, c, e"])


def blames_an_agent_only_for_failed_keys(page: Page) -> None:
    old, new = (int(call("kv/txn", writes(**{"/agent/good": value, "/agent/bad": value}))["header"]["revision"])
                for value in ("old", "new"))
    put("martlet/instances/node//agent/ (templates)", json.dumps({
        "revision": old, "tried": new, "reader": "templates", "refusal": "no number",
        "blockedKeys": [b64("/agent/bad")]}))
    for key, version in {"bad": f"Version 1, revision {old}", "good": "This value"}.items():
        page.open(f"#/keys?key=/agent/{key}")
        page.shows(".readers", f"{version}\nnode")
        assert ("no number" in page.text(".stopped-change")) == (key == "bad")


def names_lost_readers(page: Page) -> None:
    def leave_traces(name: str, *prefixes: str, **fields: object) -> None:
        lease = call("lease/grant", {"TTL": 3600})["ID"]
        for prefix in prefixes:
            trace = {"revision": 1, "reader": "#trace", **fields}
            put(f"martlet/instances/{name}/{prefix} (#trace)", json.dumps([trace]), lease=lease)

    def shows(names: str, command: str) -> None:
        page.open("#/changes")
        page.shows(".lost-readers", f"old values: {names}.")
        assert page.text(".lost-readers code") == command

    put("/lost/a/key", "value")
    leave_traces("gone", "/lost/a/")
    leave_traces("instance", "/lost/a/", inApp=True)
    # One live status vouches for all traces on a lease.
    leave_traces("alive", "/lost/a/", "/lost/b/")
    put("martlet/instances/alive//lost/b/ (#7)", json.dumps({"revision": 1, "reader": "#7"}))
    shows("gone", "kvctl readers --forget gone")
    page.open("#/keys?key=/lost/a/key")
    page.shows(".readers code", "kvctl readers --forget gone")
    assert page.texts(".readers dl > *") == ["Lost, with an unknown version", "gone"]
    for name in "abcdefhijkl":
        leave_traces(name, "/lost/b/")
    shows("a, b, c, d, e, f, gone, h, i, j and 2 more", "kvctl readers /lost/ --forget-all")

    # Only the revision history shows that it was lost before the rollout.
    stage("/lost/a/", "name=gone")
    assert page.evaluate(VERDICT, "/lost/a/") == "untested"
    call("kv/compaction", {"revision": put("/lost/later", "")["header"]["revision"]})
    assert page.evaluate(VERDICT, "/lost/a/") == "pending"


def follows_the_fleet_without_reading_it(page: Page) -> None:
    def add(name: str) -> None:
        put(f"martlet/apps/{name}/instances/1", json.dumps({"name": name, "state": "ready"}))

    page.load("#/rules")
    page.shows("#view", "Validation rules")
    page.evaluate(FLEET)
    add("followed")
    # A slow machine may interrupt the watch, but then it resumes.
    page.until("no read", lambda: (seen := page.evaluate(FLEET))["reads"] == 0 and "followed" in seen["names"])
    page.evaluate("() => { WebSocket.prototype.send = function () { this.close(); }; }")
    add("unwatched")
    seen = page.evaluate(FLEET)
    assert seen["reads"] > 0 and "unwatched" in seen["names"], seen


run([
    updates_the_key_list, says_what_is_not_current, updates_changes_and_rules, follows_a_canary_under_the_focus,
    shows_trouble_first, names_a_key_that_takes_precedence, blames_an_agent_only_for_failed_keys, names_lost_readers,
    follows_the_fleet_without_reading_it,
], globals())
