#!/usr/bin/env bash
# A modest client beside crowds, on Martlet and etcd. Three minutes, and the time to build. Needs Python 3.11.
#   Benchmarks/crowd.sh --help     lists the crowds and the options
exec "$(dirname "${BASH_SOURCE[0]}")/with-programs.sh" "${BASH_SOURCE[0]}" crowd kvserver "$@"
