"""Fails if the manual quotes a message that no source file contains.

A quotation is a code span of three or more words that is no command, with … for its variable parts.
"""

import re
import sys
from pathlib import Path

PROGRAMS: set[str] = {"kvctl", "kvagent", "etcdctl", "etcdutl", "consul", "docker", "kubectl", "sudo", "systemctl"}


def unknown_quotations(page: str, source: str) -> list[str]:
    spans: list[str] = [" ".join(span.split()) for span in re.sub(r"(?s)```.*?```", "", page).split("`")[1::2]]
    return [
        span for span in spans
        if re.fullmatch(r"([a-z…]+[:;,]? ){2,}[a-z…]+", span) and span.split()[0] not in PROGRAMS
        and not all(part.strip() in source or f'echo "{part}"' in page
                    for part in re.split(r"…|^etcdserver:|^martlet:", span))]


def main() -> int:
    assert unknown_quotations("`a lost … message`, `a kept … message`", "a kept 1 message") == ["a lost … message"]
    source: str = "".join(path.read_text() for path in Path("Sources").rglob("*.swift"))
    # Drops comments, and joins the lines of long strings.
    source = re.sub(r'(?m)^ *//.*|\\\n *|"\s*\+ "', "", source)
    problems: list[str] = [
        f"{path}: no source file has the message `{span}`\n"
        for path in sorted(Path("docs").rglob("*.md")) for span in unknown_quotations(path.read_text(), source)]
    sys.stderr.writelines(problems)
    return int(bool(problems))


if __name__ == "__main__":
    sys.exit(main())
