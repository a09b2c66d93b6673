#!/usr/bin/env bash
# Measures how long a change takes to reach a program under `kvctl run`, and how `kvctl watch --dir`
# scales with the number of files. Takes a minute, plus the build.
#   Benchmarks/delivery.sh [--bin DIR]
# --bin DIR   use kvserver and kvctl from DIR instead of building them
exec "$(dirname "${BASH_SOURCE[0]}")/with-programs.sh" "${BASH_SOURCE[0]}" delivery.py "kvserver kvctl" "$@"
