#!/usr/bin/env bash
# Builds what the benchmarks need: the release build of kvserver, and the load generator.
#   Benchmarks/build-tools.sh --load-only    build only the load generator
# Benchmarks pass their own arguments on, so --kvserver has the same effect as --load-only.
# With --list, nothing is built.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

case " $* " in
*" --list "*) exit ;;
*" --load-only "* | *" --kvserver"*) ;;
*) Scripts/build-release.sh ;;
esac
Scripts/build.sh kvload
