#!/usr/bin/env bash
# Measures the time and memory needed to read a whole store with Range, with RangeStream, and by an export
# to etcd's format. Then it measures a store of 500 MB: disk writes, a backup, freeing space and a catch-up.
# Takes five minutes, plus the build. Needs curl, and 5 GB on a disk in TMPDIR.
#   Benchmarks/whole-store.sh [--bin DIR]
# --bin DIR   use kvserver and kvctl from DIR instead of building them
exec "$(dirname "${BASH_SOURCE[0]}")/with-programs.sh" "${BASH_SOURCE[0]}" whole_store.py "kvserver kvctl" "$@"
