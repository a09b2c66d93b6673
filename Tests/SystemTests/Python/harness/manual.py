"""The blocks of the guides that `Scripts/interop.sh` runs."""

import re
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[4]


def block(guide: str, name: str) -> str:
    text = (REPOSITORY / "docs/guides" / guide).read_text()
    return re.search(rf"runs it as {re.escape(name)} -->\n```\w+\n(.*?)```", text, re.DOTALL)[1]
