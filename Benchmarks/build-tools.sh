#!/usr/bin/env bash
# Builds what the benchmarks run: a member, as it is given to others, and the load generator.
#   Benchmarks/build-tools.sh --load-only    the load generator, for a member built by somebody else
# A benchmark passes its own arguments: --kvserver among them means the same.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

case " $* " in
*" --load-only "* | *" --kvserver"*) ;;
*) Scripts/build-release.sh ;;
esac
Scripts/build.sh kvload
