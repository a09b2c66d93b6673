#!/usr/bin/env bash
# Locks and transactions on kvagent beside Consul, with and without a client agent: the time to hand a
# lock over, fenced transactions per second, and the cost of 10,000 holders. Takes about six minutes.
#   Benchmarks/consul-locks.sh [--bin DIR]     DIR has kvserver and kvagent already
set -euo pipefail
here=$(dirname "${BASH_SOURCE[0]}")
case ${1-} in -h | --help) ;; *) "$here/../Scripts/test-tools.sh" install consul ;; esac
exec "$here/with-programs.sh" "${BASH_SOURCE[0]}" consul_locks.py "kvserver kvagent" "$@"
