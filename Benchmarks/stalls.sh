#!/usr/bin/env bash
# Measures how long operations on a large store block a member's event loop.
# Takes two minutes, plus the build.
#   Benchmarks/stalls.sh [--bin DIR]
# --bin DIR   use kvserver, kvctl and kvload from DIR instead of building them
exec "$(dirname "${BASH_SOURCE[0]}")/with-programs.sh" "${BASH_SOURCE[0]}" stalls.py "kvserver kvctl kvload" "$@"
