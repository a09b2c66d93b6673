#!/usr/bin/env bash
# How long a change takes to reach a program under `kvctl run`, and how `kvctl watch --dir` scales
# with the number of files. Takes a minute, plus the time to build.
#   Benchmarks/delivery.sh [--bin DIR]     DIR already has kvserver and kvctl
exec "$(dirname "${BASH_SOURCE[0]}")/with-programs.sh" "${BASH_SOURCE[0]}" delivery.py "kvserver kvctl" "$@"
