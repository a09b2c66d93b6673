"""Passes the results of a quick run to `--rest`, whose verdict and count cover both."""

import hashlib
import json
import sys
import time
from pathlib import Path

from .processes import LOGS
from .report import Report

FILE: Path = LOGS / "quick.json"
#: What the quick level's results depend on.
INPUTS: tuple[str, ...] = ("Package.swift", "README.md", "Scripts/**/*", "Sources/**/*", "Tests/**/*")


def fingerprint() -> str:
    digest = hashlib.sha256()
    for file in sorted(file for pattern in INPUTS for file in Path().glob(pattern)):
        if file.is_file() and "__pycache__" not in file.parts:
            digest.update(bytes(file) + file.read_bytes())
    return digest.hexdigest()


def save(report: Report, inputs: str) -> None:
    """`inputs` is the fingerprint from before the build."""
    FILE.write_text(json.dumps({
        "inputs": inputs, "seconds": time.monotonic() - report.began, "total": report.total,
        "finished": report.finished, "skipped": report.skipped, "failed": report.failed,
    }))


def take() -> Report:
    remedy = "run Scripts/test.sh first, or Scripts/test.sh --all"
    if not FILE.exists():
        sys.exit(f"--rest must directly follow a finished run without options; {remedy}")
    saved = json.loads(FILE.read_text())
    if saved["inputs"] != fingerprint():
        sys.exit(f"files have changed since the last run; {remedy}")
    FILE.unlink()
    return Report(
        total=saved["total"], finished=saved["finished"], skipped=saved["skipped"], failed=saved["failed"],
        began=time.monotonic() - saved["seconds"])
