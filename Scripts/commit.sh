#!/usr/bin/env bash
# Prints the commit that the programs report: $MARTLET_COMMIT, or else that of this checkout, if any.
set -eu
cd "$(dirname "${BASH_SOURCE[0]}")/.."

if [ -n "${MARTLET_COMMIT-}" ]; then
    echo "$MARTLET_COMMIT"
elif [ -e .git ]; then
    git describe --always --dirty --abbrev=7 --exclude '*' 2>/dev/null || true
fi
