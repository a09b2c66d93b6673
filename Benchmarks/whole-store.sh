#!/usr/bin/env bash
# Measures the time and memory needed to read a whole store with Range, with RangeStream, and by an export
# to etcd's format. Takes two minutes, plus the build. Needs curl.
#   Benchmarks/whole-store.sh [--bin DIR]
# --bin DIR   use kvserver and kvctl from DIR instead of building them
exec "$(dirname "${BASH_SOURCE[0]}")/with-programs.sh" "${BASH_SOURCE[0]}" whole_store.py "kvserver kvctl" "$@"
