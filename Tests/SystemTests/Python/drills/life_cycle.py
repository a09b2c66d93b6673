"""Unit tests of the life-cycle drill's oracle, time limits and plans."""

import json
import unittest

from drill.lifecycle import oracle, plan
from drill.lifecycle.events import EVENTS
from drill.lifecycle.observer import AgentView, View
from drill.lifecycle.oracle import Finding
from drill.lifecycle.processes import Start
from drill.lifecycle.record import ROLLING, WORKER_ADDRESS, Instance, Node, Record, Service
from drill.lifecycle.store import Key
from drill.lifecycle.timing import Claims, Recovery

VALUES = {"/shop/release": "new", "site/banner": "new", "/files/main": "new", "unit/listen": "new"}
RECORD = Record(VALUES, {"a": Node("a", "host", {1: Service(True)})}, {"s": Instance("s", "host:2")})


def right_view():
    leased = {
        "/services/web/w": json.dumps({"Addr": "host:1", "status": "passing", "node": "a"}),
        "/services/.node:a": "{}", "/services/shop/s": "host:2", "/services/worker/1": WORKER_ADDRESS,
        "martlet/apps/shop/instances/1": json.dumps({"name": "s", "state": "ready", "available": True}),
        **{f"martlet/instances/{name}": '{"revision": 5}'
           for name in ("a/site/ (templates)", "s//shop/ (#1)", "files//files/ (#2)")},
    }
    keys = {name: Key(value, modified=5) for name, value in VALUES.items()}
    keys |= {name: Key(value, lease=1) for name, value in leased.items()}
    keys |= {f"locks/job/{token}": Key("", lease=1, created=token) for token in (7, 8)}
    answers = {"site/banner": ["new"], "web": ["host:1"], "shop": ["host:2"], "worker": [WORKER_ADDRESS], "db": []}
    status = {
        "node": "a", "store": "reachable", "faults": [], "templates": [{"state": "up to date"}],
        "services": [{"address": "host:1", "status": "passing", "registered": True}]}
    agent = AgentView(status, dict(answers), dict(answers), ["host:1"], dict(answers), ["host"], [], "new", [])
    starts = [Start("s", 1, "new", True), Start("worker", 2, "none", True), Start("job-1", 3, "7", True)]
    return View(keys, {"a": agent}, {"main": "new"}, starts, {}, [])


def subjects(view, record=RECORD):
    return [finding.subject for finding in (
        *oracle.differences(record, view), *oracle.false_claims(record, view), *oracle.falling_tokens(view),
        *oracle.spreading_values(view), *oracle.wrong_answers(view),
        *oracle.needless_losses(record, right_view(), view))]


DAMAGE = {
    "store": lambda view: setattr(view, "keys", None),
    "worker": lambda view: view.exits.update(worker=1),
    "keys without a lease": lambda view: view.keys.update({"/services/shop/s": Key("host:2")}),
    "registrations of web": lambda view: view.keys.update(
        {"/services/.critical/web/w": view.keys.pop("/services/web/w")}),
    "registrations of shop": lambda view: view.keys.update({"/services/shop/old": Key("host:2", 1)}),
    "nodes": lambda view: view.keys.update({"/services/.node:old": Key("{}", 1)}),
    "application's status": lambda view: view.keys.pop("martlet/apps/shop/instances/1"),
    "reports of former subscribers": lambda view: view.keys.update({"martlet/instances/old/x": Key("{}", 1)}),
    "report of a": lambda view: view.keys.update({"site/banner": Key("new", modified=6)}),
    "contenders for the lock": lambda view: view.keys.pop("locks/job/8"),
    "tokens of running holders": lambda view: view.starts.append(Start("job-2", 4, "8", True)),
    "fencing tokens": lambda view: view.starts.append(Start("job-2", 4, "7", False)),
    "bad value crash1": lambda view: view.starts.extend([Start("s", 4, "crash1", False)] * 3),
    "programs of s": lambda view: view.starts.append(Start("s", 4, "old", True)),
    "programs of worker": lambda view: view.starts.pop(1),
    "watched directory": lambda view: view.files.update(deleted="old"),
    "a, file, web": lambda view: view.agents["a"].file.update(web=[]),
    "a, blocking query, site/banner": lambda view: view.agents["a"].blocking.update({"site/banner": ["old"]}),
    "a, SRV, db": lambda view: view.agents["a"].srv.update(db=["host:3"]),
    "a, A, web": lambda view: view.agents["a"].hosts.clear(),
    "a, AAAA": lambda view: view.agents["a"].ipv6.append("response code 2"),
    "a, indexes": lambda view: view.agents["a"].reused_indexes.append("web at index 5"),
    "a, unit": lambda view: setattr(view.agents["a"], "unit", "old"),
    "a leaves its unit down": lambda view: setattr(view.agents["a"], "unit", "down"),
    "a, watcher of all checks": lambda view: view.agents["a"].routed.clear(),
    "a, status": lambda view: view.agents["a"].status.update(store="denied"),
    "a, status of its file": lambda view: view.agents["a"].status["templates"][0].update(state="may be stale"),
    "a, status of its services": lambda view: view.agents["a"].status["services"][0].update(registered=False),
    'a says "up to date", site/banner': lambda view: view.agents["a"].file.update({"site/banner": ["old"]}),
    'a says "up to date", shop': lambda view: view.keys.pop("/services/shop/s"),
    'a says "registered", host:1 passing': lambda view: view.keys.pop("/services/web/w"),
    's says "available"': lambda view: view.keys.pop("/services/shop/s"),
    "s reports the newest revision": lambda view: view.starts.pop(0),
    "files reports the newest revision": lambda view: view.files.update(main="old"),
    "locks lost to routine events": lambda view: view.lost_locks.append("job-1"),
    "leases lost to routine events": lambda view: view.keys.clear(),
}


class Oracle(unittest.TestCase):
    def test_right_view(self):
        self.assertEqual(subjects(right_view()), [])

    def test_wrong_views(self):
        for subject, damage in DAMAGE.items():
            with self.subTest(subject):
                view = right_view()
                damage(view)
                self.assertIn(subject, subjects(view))

    def test_lost_drain(self):
        record = Record(VALUES, RECORD.nodes, RECORD.instances, drains={("a", 1)})
        self.assertLessEqual({"registrations of web", "a, SRV, web"}, set(subjects(right_view(), record)))

    def test_unnoticed_cut(self):
        record = Record(VALUES, RECORD.nodes, RECORD.instances, cut_off={"a"})
        self.assertEqual(subjects(right_view(), record), ['a says "reachable"'])


class Timing(unittest.TestCase):
    def verdict(self, wrong_seconds, topic="web", has_goal=True):
        recovery = Recovery(Record(waits={ROLLING}), has_goal)
        for second in range(1000):
            recovery.add(second, [Finding("x", "", (topic,))] * (second in wrong_seconds))
            if recovery.is_over:
                return " ".join(recovery.failures)
        self.fail("no verdict")

    def test_goal(self):
        self.assertEqual(self.verdict(range(15)), "")
        self.assertIn("late", self.verdict(range(17)))
        self.assertIn("still wrong", self.verdict(range(0, 1000, 2)) + self.verdict(range(1, 1000, 2)))

    def test_wait_applies_to_its_topic(self):
        self.assertEqual(self.verdict(range(30), "shop"), "")
        self.assertIn("late", self.verdict(range(40), "shop"))

    def test_without_goal(self):
        self.assertEqual(self.verdict(range(100), has_goal=False), "")
        self.assertIn("still wrong", self.verdict(range(1000), has_goal=False))

    def test_only_a_lasting_claim_fails(self):
        claims = Claims(Record(), has_goal=True)
        for second in range(30):
            claims.add(second, [Finding("lasting", "")] + [Finding("brief", "")] * (second % 10 > 0))
        self.assertEqual(list(claims.failures), ["lasting"])


class BadValues(unittest.TestCase):
    def test_a_value_may_spread_only_without_instances(self):
        view = right_view()
        view.keys["/shop/fault"] = Key("crash1-")
        view.starts.extend([Start("s", 4, "crash1-new", False)] * 3)
        self.assertTrue(list(oracle.spreading_values(view, oracle.unread_values(view))))
        del view.keys["martlet/apps/shop/instances/1"]
        self.assertFalse(list(oracle.spreading_values(view, oracle.unread_values(view))))


class Plans(unittest.TestCase):
    def test_seeds_repeat_and_cover_all_events(self):
        covered = set()
        for seed in range(100):
            self.assertEqual(plan.choose(seed, 5), plan.choose(seed, 5))
            earlier = set()
            for steps in plan.choose(seed, 5):
                names = {step.event.name for step in steps}
                self.assertTrue("restore" not in names or "backup" in earlier)
                earlier |= names
            covered |= earlier
        self.assertLessEqual(set(EVENTS), covered)


if __name__ == "__main__":
    unittest.main()
