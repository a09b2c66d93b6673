#!/usr/bin/env bash
# Compares the CPU time of kvctl's commands with that of etcdctl, cp and diff. Takes a minute, plus the build.
#   [ETCDCTL=FILE] Benchmarks/commands.sh [--bin DIR]
# --bin DIR   use the installed kvserver and kvctl in DIR, instead of installing them in .build-compare
# ETCDCTL     the etcdctl to compare with (default: 3.5.1, which is installed there too)
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
if (($# == 0)); then
    "$root/Scripts/install.sh" --prefix "$root/.build-compare/installed" >&2
    set -- --bin "$root/.build-compare/installed/bin"
fi
exec "$root/Benchmarks/with-programs.sh" "${BASH_SOURCE[0]}" commands.py "kvserver kvctl" "$@"
