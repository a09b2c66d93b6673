#!/usr/bin/env bash
# Installs what the tests need and runs them all. The last lines say how many ran, and what failed.
#   Scripts/test.sh                          everything, as in CI
#   Scripts/test.sh --filter RaftCoreTests   the tests whose TARGET.SUITE/FUNCTION() matches a regular expression
#   Scripts/test.sh --skip SystemTests       the other tests
#   Scripts/test.sh --interop                real programs that are too heavy for every run
# A test whose tool or privilege is missing is skipped and listed. If CI is set, a missing tool fails.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

case "${1-}" in
--interop) exec Scripts/interop.sh ;;
"" | --filter* | --skip*) ;;
*) sed -n '2,7s/^# //p' Scripts/test.sh >&2; exit 64 ;;
esac

command -v swift >/dev/null || { echo "swift is not on PATH; install the Swift 6.3 toolchain" >&2; exit 2; }
Scripts/install-packages.sh python3=python3
PYTHONPATH=Scripts exec python3 -B -m testrun "$@"
