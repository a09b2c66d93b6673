#!/usr/bin/env bash
# Compares kvagent's Consul API with Consul, at 5,000 instances and 1,000 blocking queries. It measures
# the time from a change to the last query's response, health queries per second, and memory.
# Takes two minutes, plus the build.
#   Benchmarks/consul.sh [--bin DIR]
# --bin DIR   use kvserver and kvagent from DIR instead of building them
set -euo pipefail
here=$(dirname "${BASH_SOURCE[0]}")
case ${1-} in -h | --help) ;; *) "$here/../Scripts/test-tools.sh" install consul h2load ;; esac
exec "$here/with-programs.sh" "${BASH_SOURCE[0]}" consul.py "kvserver kvagent" "$@"
