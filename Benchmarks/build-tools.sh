#!/usr/bin/env bash
# Builds what the benchmarks need: the release build of kvserver, and the load generator.
#   Benchmarks/build-tools.sh --load-only    build only the load generator; --kvserver FILE does the same
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

case "$*" in
"") Scripts/build-release.sh ;;
--load-only | --kvserver*) ;;
-h | --help) sed -n '2,3s/^# //p' Benchmarks/build-tools.sh; exit ;;
*) echo "build-tools.sh: unknown argument $*; see --help" >&2; exit 64 ;;
esac
Scripts/build.sh kvload
