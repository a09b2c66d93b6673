#!/usr/bin/env bash
# Compares locks and transactions on kvagent and on Consul, with and without a Consul client agent.
# It measures the time to hand a lock over, fenced transactions per second, and the cost of 10,000 holders.
# Takes about six minutes, plus the build.
#   Benchmarks/consul-locks.sh [--bin DIR]
# --bin DIR   use kvserver and kvagent from DIR instead of building them
set -euo pipefail
here=$(dirname "${BASH_SOURCE[0]}")
case ${1-} in -h | --help) ;; *) "$here/../Scripts/test-tools.sh" install consul ;; esac
exec "$here/with-programs.sh" "${BASH_SOURCE[0]}" consul_locks.py "kvserver kvagent" "$@"
