#!/usr/bin/env bash
# Measures the cost of TLS and of password authentication. It runs the same workloads on a member with
# neither, on one with TLS, and on one with authentication. Takes three minutes, plus the build.
#   Benchmarks/security.sh [--bin DIR]
# --bin DIR   use kvserver and kvload from DIR instead of building them
exec "$(dirname "${BASH_SOURCE[0]}")/with-programs.sh" "${BASH_SOURCE[0]}" security.py "kvserver kvload" "$@"
