"""Unit tests of the life-cycle oracle's part for the Swift example."""

import unittest

from drill.lifecycle import oracle
from drill.lifecycle.greeters import GreeterView
from drill.lifecycle.observer import View
from drill.lifecycle.record import Record
from drill.lifecycle.store import Key

RECORD = Record({"/greeter/greeting": "new"}, greeters={"a": "host:1", "b": "host:2"})


def right_view():
    keys = {"/greeter/greeting": Key("new", modified=5), "greeter/announcement": Key("new", 1)}
    for number, name in enumerate("ab", 1):
        keys[f"/services/greeter/{name}"] = Key(f'{{"Addr": "host:{number}"}}', number)
        keys[f"greeter/election/{name}"] = Key(name, number, created=number)
        keys[f"martlet/instances/{name}//greeter/ (#1)"] = Key('{"revision": 5}', number)
    replies = ["a says new", "b says new"]
    return View(keys, {}, {}, [], {}, [], {"a": GreeterView(replies * 2, 1), "b": GreeterView(replies * 2, None)})


def subjects(view):
    return [finding.subject for finding in (
        *oracle.differences(RECORD, view), *oracle.false_claims(RECORD, view),
        *oracle.needless_losses(RECORD, right_view(), view))]


DAMAGE = {
    "registrations of greeter": lambda view: view.keys.pop("/services/greeter/a"),
    "leases lost to routine events": lambda view: view.keys.pop("/services/greeter/a"),
    "report of a": lambda view: view.keys.pop("martlet/instances/a//greeter/ (#1)"),
    "a, balanced calls": lambda view: view.greeters["a"].replies.append("a says old"),
    "b, balanced calls": lambda view: view.greeters["b"].replies.insert(2, "guest-1 says welcome"),
    "greeters' candidates": lambda view: view.keys.pop("greeter/election/b"),
    "greeters' leader": lambda view: setattr(view.greeters["a"], "token", None),
    "two greeters lead": lambda view: setattr(view.greeters["b"], "token", 2),
    "greeters' announcement": lambda view: view.keys.update({"greeter/announcement": Key("old", 1)}),
}


class Oracle(unittest.TestCase):
    def test_wrong_views(self):
        for subject, damage in DAMAGE.items():
            with self.subTest(subject):
                view = right_view()
                self.assertNotIn(subject, subjects(view))
                damage(view)
                self.assertIn(subject, subjects(view))


if __name__ == "__main__":
    unittest.main()
