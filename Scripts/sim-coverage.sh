#!/usr/bin/env bash
# Lists the functions and branches of consensus, store, log and replica that no simulation run executes.
#   Scripts/sim-coverage.sh                 the seeds of CI; takes 5 minutes the first time
#   Scripts/sim-coverage.sh --seeds 5000    more seeds
# Code for which Scripts/unentered.txt gives a reason is omitted.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
case "${1-}" in -h | --help) sed -n '2,/^set/s/^# \{0,1\}//p' "$0"; exit ;; esac

build=.build-coverage
tools=$(Scripts/toolchain.sh)/bin
swift build -c release --product kvsim --scratch-path "$build" \
    -Xswiftc -profile-generate -Xswiftc -profile-coverage-mapping
rm -rf "$build/profiles"
LLVM_PROFILE_FILE="$PWD/$build/profiles/%p.profraw" "$build/release/kvsim" run --from 1 --seeds 1000 "$@"
LLVM_PROFILE_FILE="$PWD/$build/profiles/%p.profraw" "$build/release/kvsim" run --from 1 --restores
"$tools/llvm-profdata" merge -o "$build/worlds.profdata" "$build"/profiles/*.profraw
"$tools/llvm-cov" export "$build/release/kvsim" -instr-profile "$build/worlds.profdata" \
    Sources/RaftCore Sources/Store/KVCore Sources/Store/DurableLog Sources/Store/Replica >"$build/worlds.json"
python3 Scripts/uncovered.py "$build/worlds.json" Scripts/unentered.txt
