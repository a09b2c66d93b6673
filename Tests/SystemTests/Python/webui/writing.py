"""The web UI writes what the user has asked for: all of it, once, and byte for byte.

Usage: writing.py PORT [BEHAVIOUR...]
"""

import json

from browser import Page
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


def undoes_all_keys_or_none(page: Page) -> None:
    def undo(prefix: str) -> None:
        page.open(f"#/changes?in={prefix}")
        page.click("Details")
        page.click("Undo …")

    import_keys("/undo/", ["1"] * 99 + ["30s"])
    import_keys("/undo/", ["2"] * 100)
    put("martlet/rules//undo", "integer")
    undo("/undo/")
    assert_refused(page, "the rule for /undo")
    call("kv/deleterange", {"key": b64("martlet/rules//undo")})
    before = revision()
    undo("/undo/000")
    page.shows("dialog", "also reverts 90 keys outside /undo/000")
    page.click("Change 100 keys")
    page.shows("#notice", "Reverted 100 keys.")
    assert revision() == before + 1 and get("/undo/0099") == b"30s"

    # Beyond the limits of operations, of a request, and of an HTTP body.
    for count, size in (129, 1), (2, 900_000), (6, 900_000):
        import_keys(f"/limit{count}/", ["x" * size] * count, at_once=64 if size == 1 else 1)
        import_keys(f"/limit{count}/", ["2"] * count)
        undo(f"/limit{count}/")
        assert_refused(page, f"kvctl undo --revision {revision()}")


def promotes_all_keys_or_none(page: Page) -> None:
    for prefix, count, error in ("/ruled/", 100, "the rule for /ruled/"), ("/a b/", 130, "rollout promote '/a b/'"):
        import_keys("martlet/rollouts/values/" + prefix, ["2"] * (count - 1) + ["99"])
        put("martlet/rollouts/to/" + prefix, json.dumps({"to": "region=eu"}))
        put("martlet/rules//ruled/", "integer 1..10")
        page.open(f"#/keys?key={prefix}0000")
        page.click("Promote …")
        assert_refused(page, error)


def keeps_an_error_through_refreshes(page: Page) -> None:
    put("martlet/rollouts/values//error/a", "staged")
    put("martlet/rollouts/to//error/", json.dumps({"to": "10%"}))
    page.open("#/keys?key=/error/a")
    page.click("Promote …")
    page.shows("dialog", "Creates 1 key")
    put("/error/a", "a colleague's")
    assert_refused(page, "modified concurrently")
    put("martlet/rollouts/to//error/", json.dumps({"to": "20%"}))
    page.shows(".rollout", "20%")
    assert "modified concurrently" in page.text(".failure")


run([
    undoes_all_keys_or_none, promotes_all_keys_or_none, keeps_an_error_through_refreshes,
], globals())
