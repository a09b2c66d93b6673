"""Cases for the rules that both kvctl and the web UI implement. agreement.py runs them through both."""

# What is typed, and what is stored, or None if it is rejected.
TARGETS = [
    ("10%", "10%"), (" 12.50 % ", "12.5%"), (".5%", "0.5%"), ("1e1%", "10%"), ("100%", "100%"),
    ("0%", None), ("101%", None), ("%", None), ("10", None), ("load=50%", None),
    ("tier=canary, region = eu", "region=eu,tier=canary"), ("a=b,", "a=b"), ("a=b=c", "a=b=c"), ("a=", "a="),
    ("=b", None), ("a=1,a=2", None), ("a=1, ,b=2", None), (",", None),
]

# A rollout's target, the next one, and whether it can be widened to that.
WIDENINGS = [
    ("10%", "10%", True), ("10%", "9.5%", False), ("a=1", "100%", True), ("a=1", "99%", False), ("10%", "a=1", False),
    ("a=1, b=2", "b=2", True), ("a=1", "a=1,b=2", False), ("a=1", "a=2", False),
]

# A rollout is for role=canary. The keys under martlet/instances/ before its start, and their changes after it; whether
# web has reported a failure; and the verdict. 0 stands for the rollout's revision, and a list is a trace.
RUNNING = {"revision": 1, "labels": {"role": "canary"}}
APPLIED = RUNNING | {"revision": 0, "inRollout": True, "rollouts": [0], "unaffectedBy": []}
TRACE = RUNNING | {"reader": "#trace"}
WEB, WEB_APPLIED = {"web/key": RUNNING}, {"web/key": APPLIED}
OLD, OLD_TRACE, OLD_GONE = {"old/key": RUNNING}, {"old/key (#trace)": [TRACE]}, {"old/key": None}
VERDICTS = [
    ({}, WEB_APPLIED, False, "proven"), ({}, {}, False, "untested"), ({}, WEB, False, "pending"),
    ({}, {"web/key": APPLIED | {"unready": True}}, False, "pending"),
    ({}, {"web/key": APPLIED | {"rollouts": [1]}}, False, "pending"),
    ({}, {"web/key": APPLIED | {"rollouts": [], "unread": [0]}}, False, "pending"),
    ({}, WEB, True, "failed"), ({}, {}, True, "failed"),
    # Lost during the rollout, also if it has started only then, or in an application.
    (WEB | OLD | OLD_TRACE, WEB_APPLIED | OLD_GONE, False, "pending"),
    (WEB, WEB_APPLIED | {"old/key (#trace)": [TRACE | {"inApp": True}]}, False, "pending"),
    # Lost before it, replaced, not selected, and not lost.
    (WEB | OLD_TRACE, WEB_APPLIED, False, "proven"),
    (WEB | OLD | OLD_TRACE, WEB_APPLIED | OLD_GONE | {"new/key": APPLIED}, False, "proven"),
    (WEB, WEB_APPLIED | {"old/key (#trace)": [TRACE | {"labels": {}}]}, False, "proven"),
    (WEB, WEB_APPLIED | {"web/key (#trace)": [TRACE]}, False, "proven"),
]

SUBSCRIBERS = {"web-1": {"region": "eu"}, "web-2": {"region": "eu", "tier": "a"}, "web-3": {}, "wéb": {"tier": "a"}}
# A target, a salt, and the subscribers that they select.
SELECTIONS = [
    ("30%", "a", ["web-3", "wéb"]), ("60%", "a", ["web-2", "web-3", "wéb"]),
    ("30%", "b", ["web-2", "wéb"]), ("60%", "b", ["web-1", "web-2", "wéb"]),
    ("region=eu", "a", ["web-1", "web-2"]), ("region=eu,tier=a", "a", ["web-2"]), ("region=", "a", []),
    ("name=web-3", "a", ["web-3"]), ("name=web-1,tier=a", "a", []), ("name=web-2,tier=a", "a", ["web-2"]),
]

# A rollout's record, how much older the record was that a subscriber has failed with, and the rollout's state.
ROLLOUTS = [
    ('{"to":"10%"}', 0, "stopped"), ('{"to":"10%"}', 1, "running"), ('{"to":"10%","goesOn":true}', 0, "running"),
    ('{"to":"10%","isDraft":true}', 1, "draft"), ('{"to":"some"}', 1, "draft"), ('{"to":10}', 1, "draft"),
    ("{", 1, "draft"),
]

DRAINED = ('{"Addr":"h:80","status":"maintenance","weight":7,'
           '"appliedOverride":{"drain":"","weight":7,"registeredStatus":"warning","registeredWeight":3}}')
# Keys under the service prefix, and the address, status, weight and metadata of the instances of web.
INSTANCES = [
    ({"web/a": "http://h:80/", "web/b": "[::1]:80\n", "web/c": "::1:80", "web/h:81": "up"},
     ["h:80 passing 1", "[::1]:80 passing 1", "[::1]:80 passing 1", "h:81 passing 1"]),
    ({"web/a": "12:30:45", "web/b": "h", "web/c": "h:0", "web/d": "::1", "web/e": "ftp://h:21"}, []),
    ({"web/a": '{"HOST":"h","port":"80","weight":0,"node":null,"Metadata":{"a":"1","b":2}}'}, ["h:80 passing 0 a=1"]),
    ({"web/a": '{"Addr":"h:80","node":5}', "web/b": '{"Addr":"h:80","port":70000}', "web/h:80": '{"host":1}',
      "web/c": '{"Addr":"h:80","tags":[1]}', "web/d": '{"Addr":"h:80","status":"great"}'}, []),
    ({"web/a": '{"id":"a","name":"web","metadata":{"v":"1"},"endpoints":["grpc://h:90?isSecure=false","http://h:80"]}',
      "web/b": '{"metadata":null,"endpoints":[5,"unix:///run/s","h:1","https://[::1]:443/v1"]}',
      "web/c": '{"Addr":"h:81","endpoints":"other"}', "web/h:82": '{"endpoints":["grpc://h:90"]}'},
     ["h:90 passing 1 v=1", "[::1]:443 passing 1", "h:81 passing 1", "h:82 passing 1"]),
    ({"web/a": '{"endpoints":[]}', "web/b": '{"endpoints":["grpc://h"]}', "web/c": '{"endpoints":"grpc://h:1"}'}, []),
    ({".critical/web/a": "h:80"}, ["h:80 critical 1"]),
    ({"web/a/1": "h:80", ".override:web:drain:a%2F1": "", ".override:web:weight:a%2F1": "5\n"}, ["h:80 maintenance 5"]),
    ({"web/a": "h:80", ".override:web:weight:a": "70000"}, ["h:80 passing 1"]),
    ({".critical/web/a": DRAINED}, ["h:80 warning 3"]),
]

HELD = {"state": "stopped", "reason": "invalid"}
CRASH = {"goodRevision": 0, "revision": 3, "prefixes": ["a/"]}
# The changes 1, 2, ... of an application that reads a/ and b/. Every key holds "good" at 0, the proven revision.
CHANGES = [{"a/x": "1", "a/dev": "1"}, {"b/x": "1"}, {"a/y": None}, {"a/z": "1"}, {"a/z": "good"}, {"a/test": "1"},
           {"a/x": "2"}]
# The instances' statuses, the failure record, why the change has stopped, and the changes to undo.
APPLICATIONS = [
    ([], CRASH, "web: crash", [1, 3]),
    ([HELD], {**CRASH, "prefixes": ["a/", "b/"]}, "web: crash", [1, 2, 3]),
    ([HELD], {**CRASH, "goodRevision": 1}, "web: crash", [3]),
    ([HELD], {**CRASH, "revision": 6, "ignored": ["a/dev", "a/test"]}, "web: crash", [1, 3]),
    ([HELD], {**CRASH, "revision": 7}, "web: crash", [7, 1, 3, 6]),
    ([{"state": "updating"}], CRASH, None, []),
    ([{"state": "unready", "reason": "crash"}], None, None, []),
    ([{**HELD, "invalid": True, "seen": 2, "prefixes": ["b/"]}], None, "web: invalid", [2]),
    ([{**HELD, "invalid": True, "seen": 2, "prefixes": ["b/"]}], CRASH, "web: crash", [1, 2, 3]),
]

# Two prefixes, the store's keys, and what makes the second prefix equal to the first: "+" creates, "~" changes and "-"
# deletes a key. None if the prefixes are refused. A value in a list is attached to a lease.
COMPARISONS = [
    ("s/", "p/", {"s/a": "1", "s/b": "1", "s/c/d": "", "p/a": "1", "p/b": "1 ", "p/e": ""}, ["~p/b", "+p/c/d", "-p/e"]),
    ("s", "p", {"s": "own", "s/": "1", "s2/a": "1", "p": "other", "p2/a": "1"}, ["+p/"]),
    ("s-", "p/", {"s-a": "1", "s-.git/x": "1", "s-%value": "1", "s-b//..": "1"},
     ["+p/%value", "+p/.git/x", "+p/a", "+p/b//.."]),
    ("s/", "p/", {"s/\u00e9": "1", "p/e\u0301": "1", "s/v": "\u00e9", "p/v": "e\u0301"},
     ["-p/e\u0301", "~p/v", "+p/\u00e9"]),
    ("s/", "p/", {"s/a": "1", "s/b": ["1"], "s/c": ["1"], "p/a": ["1"], "p/c": "2", "p/d": ["1"]}, ["~p/a"]),
    ("s/", "p/", {"s/a": "1", "p/a": "1"}, []),
    ("s/", "p/", {"p/a": "1"}, []),
    ("s/", "p/", {"s/a": ["1"], "p/b": "1"}, []),
    ("s/", "martlet/x/", {"s/a": "1", "martlet/x/b": "1"}, ["+martlet/x/a"]),
    ("s/", "s", {"s/a": "1"}, None), ("s/", "s/p/", {"s/a": "1"}, None), ("s/p/", "s/", {"s/p/a": "1"}, None),
    ("", "p/", {"s/a": "1"}, None), ("s/", "", {"s/a": "1"}, None), ("martlet/rollouts/values/s/", "p/", {}, None),
]

# The values that the key "r/key" has had, oldest first. In the records below, a revision is an index of this list.
VERSIONS = ["current", "other", None, "current"]
INSTANCE = {"name": "web", "available": True, "probe": 0, "prefixes": ["r/"]}
# The reserved keys, and what each reader that is listed has.
READERS = [
    ({"instances/web/r/": {"revision": 0}, "instances/db/r/": {"revision": 3}}, {"web": "current", "db": "current"}),
    ({"instances/web/r/": {"revision": 1}, "instances/db/r/": {"revision": 2}}, {"web": "other", "db": "other"}),
    ({"instances/web/r/": {"revision": 1, "refusal": "no"}}, {"web": "other"}),
    ({"instances/web/r/k": {"revision": 1, "isKey": True}, "instances/db/s/": {"revision": 1}}, {}),
    ({"apps/shop/instances/1": INSTANCE | {"state": "ready", "revision": 1, "seen": 3}}, {"web": "current"}),
    ({"apps/shop/instances/1": INSTANCE | {"state": "starting", "revision": 1, "seen": 3}}, {"web": "current"}),
    ({"apps/shop/instances/1": INSTANCE | {"state": "waiting", "revision": 1, "seen": 3},
      "instances/web/r/": {"revision": 3, "inApp": True}}, {"web": "other"}),
    ({"apps/shop/options/1": {"name": "web", "prefixes": ["r/"], "put": []}}, {"web": "lost"}),
    ({"apps/shop/options/1": {"name": "web", "prefixes": ["r/"], "put": []},
      "apps/shop/instances/2": INSTANCE | {"state": "ready", "revision": 3}}, {"web": "current"}),
]
