#!/usr/bin/env bash
# Installs what the tests need and runs them. The last lines say how many ran, and what failed.
#   Scripts/test.sh                          unit tests of kvserver and kvctl, 50 simulations, the README's examples
#   Scripts/test.sh --rest                   after the plain command: the other tests, and the result of both runs
#   Scripts/test.sh --all                    both sets of tests in one run
#   Scripts/test.sh --filter RaftCoreTests   all tests whose TARGET.SUITE/FUNCTION() matches a regular expression
#   Scripts/test.sh --skip SystemTests       all tests that do not match
#   Scripts/test.sh --interop                tests with third-party programs that are too heavy for every run
#   Scripts/test.sh --interop --released DIR also compare the deliveries with those of the last release's programs
# A test whose tool or privilege is missing is skipped and listed. If CI is set, a missing tool fails.
set -euo pipefail
# Its arguments have paths that are relative to the caller's directory.
[ "${1-}" != --interop ] || exec "$(dirname "${BASH_SOURCE[0]}")/interop.sh" "${@:2}"
cd "$(dirname "${BASH_SOURCE[0]}")/.."

usage() { sed -n '2,10s/^# //p' Scripts/test.sh; }
case "${1-}" in
"" | --all | --rest | --filter* | --skip*) ;;
-h | --help) usage; exit ;;
*) usage >&2; exit 64 ;;
esac

Scripts/require-linux.sh
Scripts/require-swift.sh || exit 2
Scripts/install-packages.sh python3=python3 script=bsdutils
python3 -c 'import sys; sys.exit(sys.version_info < (3, 11) and "the tests need Python 3.11 or later")'
PYTHONPATH=Scripts exec python3 -B -m testrun "$@"
