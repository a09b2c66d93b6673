#!/usr/bin/env bash
# Installs and runs swift-format, ShellCheck, ruff, mypy, eslint and gofmt, except on the files in Scripts/lint/exempt.txt.
# Also checks the Swift imports, the messages that the manual quotes, and that each planted bug still applies.
#   Scripts/lint.sh
set -euo pipefail
case ${1-} in -h | --help) sed -n '2,/^set/s/^# //p' "$0"; exit ;; esac
cd "$(dirname "${BASH_SOURCE[0]}")/.."

Scripts/test-tools.sh install linters
venv=.build/lint-venv

# In an empty repository every file that is not ignored is untracked, so a source archive works too.
git init --quiet --bare .build/lint.git 2>/dev/null
files() {
    git --git-dir .build/lint.git --work-tree . ls-files --others --exclude-standard "$@" |
        { grep -vxFf Scripts/lint/exempt.txt || true; }
}
check() { xargs --no-run-if-empty --delimiter='\n' "$@"; }

# One failed check does not hide the next.
set +e
status=0
trap 'status=1' ERR
files '*.sh' | check shellcheck
files '*.py' | check "$venv/bin/ruff" check --quiet --no-cache --select B,E,F,W --line-length 120
files '*.py' ':!Tests' | check "$venv/bin/mypy" --strict --follow-imports silent --cache-dir .build/mypy
# Only Debian's own node finds Debian's modules without NODE_PATH.
files '*.js' |
    NODE_PATH=/usr/share/nodejs check /usr/bin/eslint --format unix --no-eslintrc --config Scripts/lint/eslint.json
# gofmt can succeed although it prints a difference.
files '*.go' | check .build/test-gofmt -d | awk '{ print } END { exit NR > 0 }'
# go vet needs the client's sources, which only Scripts/interop.sh installs.
if Scripts/test-tools.sh check go >/dev/null; then Scripts/go-example.sh vet; fi
files '*.swift' ':!*/Generated/*' | check swift format lint --strict --parallel --configuration .swift-format
python3 Scripts/lint/check-imports.py
python3 Scripts/lint/check-messages.py
python3 Scripts/plant-bugs.py --check
python3 Scripts/planner-mutants.py --check
exit $status
