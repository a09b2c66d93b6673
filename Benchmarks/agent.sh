#!/usr/bin/env bash
# One agent with 100,000 instances: the cost of each kind of request beside a tenth of that fleet, then
# CPU time, disk writes and DNS latency under 100 changes a second. Ten minutes, and the time to build.
#   Benchmarks/agent.sh [--bin DIR]     DIR has kvserver and kvagent already
exec "$(dirname "${BASH_SOURCE[0]}")/with-programs.sh" "${BASH_SOURCE[0]}" agent.py "kvserver kvagent" "$@"
