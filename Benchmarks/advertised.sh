#!/usr/bin/env bash
# Fails if the programs miss the times and ratios in the manual. About 15 minutes; see --help.
exec "$(dirname "${BASH_SOURCE[0]}")/with-programs.sh" "${BASH_SOURCE[0]}" advertised "kvserver kvctl kvagent" "$@"
