"""Compares today's programs with the records of a release, and exits with what differs.

released.py state PORT RECORD [IGNORED_PART...]
released.py options PROGRAM_DIRECTORY RECORD
"""

import base64
import http.client
import json
import re
import subprocess
import sys
from pathlib import Path

from harness import HANG_SECONDS


def b64(text):
    return base64.b64encode(text.encode()).decode()


def state(port):
    connection, headers = http.client.HTTPConnection("127.0.0.1", port, timeout=HANG_SECONDS), {}

    def call(path, **body):
        connection.request("POST", "/v3/" + path, json.dumps(body).encode(), headers)
        response = json.load(connection.getresponse())
        return {"code": response["code"]} if "error" in response else response

    def log_in(name):
        response = call("auth/authenticate", name=name, password="sample-" + name)
        headers["Authorization"] = response["token"]

    everything = {"key": "AA==", "range_end": "AA=="}
    found = {"stranger": call("kv/range", **everything)}
    log_in("root")
    found["keys"] = call("kv/range", **everything)
    found["history"] = {
        str(r): call("kv/range", key=b64("/hist/"), range_end=b64("/hist0"), revision=r)
        for r in (99, 100, 200, 300)
    }
    found["kept"] = call("memory/history", **everything).get("changes")
    found["wills"] = call("memory/wills")
    found["leases"] = []
    for lease in sorted(item["ID"] for item in call("lease/leases").get("leases", [])):
        info = call("lease/timetolive", ID=lease, keys=True)
        found["leases"].append([lease, info.get("grantedTTL"), sorted(info.get("keys", []))])
    found["users"] = [
        [name, call("auth/user/get", name=name).get("roles", [])]
        for name in call("auth/user/list")["users"]
    ]
    found["roles"] = [
        [name, call("auth/role/get", role=name).get("perm", [])]
        for name in call("auth/role/list")["roles"]
    ]
    found["members"] = sorted(
        [m["ID"], m.get("name"), m["peerURLs"], m.get("isLearner", False)]
        for m in call("cluster/member/list")["members"]
    )
    invalid = {"config/port": "70000", "config/app.json": "{}"}
    found["rules"] = [call("kv/put", key=b64(k), value=b64(v)) for k, v in invalid.items()]
    log_in("alice")
    found["rights"] = [call("kv/range", key=b64(k)) for k in ("config/port", "/hist/k1")]
    return found


def within(old, new):
    """Later versions may add fields, and nothing else."""
    if isinstance(old, dict):
        return isinstance(new, dict) and all(k in new and within(old[k], new[k]) for k in old)
    if isinstance(old, list):
        return isinstance(new, list) and len(old) == len(new) and all(map(within, old, new))
    return old == new


def missing_options(directory, record):
    """Each line of the record is a command, a colon, and its flags and subcommands."""
    for line in record.splitlines():
        command, options = line.split(":")
        program, *words = command.split()
        text = subprocess.check_output([f"{directory}/{program}", *words, "--help"], text=True)
        if "kvctl help options" in text:
            text += subprocess.check_output([f"{directory}/{program}", "help", "options"], text=True)
        offered = set(re.findall(r"[\w-]+", text))
        yield from (f"{command} {option}" for option in options.split() if option not in offered)


def main():
    mode, target, file, *ignored = sys.argv[1:]
    record = Path(file).read_text()
    if mode == "state":
        old, new = json.loads(record), state(int(target))
        wrong = [part for part in old if part not in ignored and not within(old[part], new[part])]
    else:
        wrong = sorted(set(missing_options(target, record)) ^ set(ignored))
    sys.exit(", ".join(wrong) or 0)


main()
