#!/usr/bin/env bash
# How fast members take a fleet's TLS handshakes and logins in a rolling restart. One minute, and the time to build.
#   Benchmarks/reconnect.sh --help     describes the method and the options
exec "$(dirname "${BASH_SOURCE[0]}")/with-programs.sh" "${BASH_SOURCE[0]}" reconnect "kvserver kvctl kvload" "$@"
