#!/usr/bin/env bash
# Makes the package of 0.11.0 with that release's own script and units.
#   released-package.sh OUT [PROGRAMS]
set -euo pipefail
out=$1 programs=${2-}
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
source=$(mktemp -d)
trap 'rm -rf "$source"' EXIT
git archive 1d0bbdcc | tar -xC "$source"
"$source/Scripts/package.sh" ${programs:+--bin "$programs"} --out "$out"
