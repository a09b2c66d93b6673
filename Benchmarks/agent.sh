#!/usr/bin/env bash
# Measures one agent with 100,000 service instances. It compares the cost of each kind of request with
# that at 10,000 instances, and then measures CPU time, disk writes and DNS latency at 100 changes a second.
# Takes ten minutes, plus the build.
#   Benchmarks/agent.sh [--bin DIR]
# --bin DIR   use kvserver and kvagent from DIR instead of building them
exec "$(dirname "${BASH_SOURCE[0]}")/with-programs.sh" "${BASH_SOURCE[0]}" agent.py "kvserver kvagent" "$@"
