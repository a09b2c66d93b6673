#!/usr/bin/env bash
# Measures one rolling change with `--max-unavailable 25%`, for 30 and for 300 instances of `kvctl run --app`
# on this machine: the time of `put --wait`, and each instance's CPU time and traffic from the store.
#   [INSTANCES="30 300"] Benchmarks/rolling.sh [--bin DIR]
# --bin DIR   use kvserver and kvctl from DIR instead of building them
exec "$(dirname "${BASH_SOURCE[0]}")/with-programs.sh" "${BASH_SOURCE[0]}" rolling.py "kvserver kvctl" "$@"
