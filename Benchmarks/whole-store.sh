#!/usr/bin/env bash
# Time and memory for reading a whole store: Range, RangeStream and the export to etcd's format.
# Takes two minutes, plus the time to build. Needs curl.
#   Benchmarks/whole-store.sh [--bin DIR]     DIR already has kvserver and kvctl
exec "$(dirname "${BASH_SOURCE[0]}")/with-programs.sh" "${BASH_SOURCE[0]}" whole_store.py "kvserver kvctl" "$@"
