#!/usr/bin/env bash
# Makes the package of 0.10.0 with that release's own script and units.
#   released-package.sh OUT [PROGRAMS]
# A plain build is much faster than the release build, but needs the Swift libraries in OUT/runtime.tar.
set -euo pipefail
out=$1 programs=${2-}
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
source=$(mktemp -d)
trap 'rm -rf "$source"' EXIT
git archive 51ddaf73 | tar -xC "$source"
if [ -z "$programs" ]; then
    for program in kvserver kvctl kvagent; do swift build -c release --product "$program" --package-path "$source"; done
    programs=$source/.build/release
else
    # The SBOM needs some build's list of dependencies.
    ln -s "$PWD/.build" "$source/.build"
fi
"$source/Scripts/package.sh" --bin "$programs" --out "$out"
ldd "$programs"/kv{server,ctl,agent} | awk '$3 ~ /\/swift\// { print substr($3, 2) }' | sort -u |
    tar -chf "$source/runtime.tar" -C / -T -
mv "$source/runtime.tar" "$out"
