#!/usr/bin/env bash
# Lists the functions and branches of consensus, store, log and replica that neither a simulation run nor
# a unit test of those modules executes. It fails unless Scripts/unentered.txt gives a reason for each.
#   Scripts/sim-coverage.sh                 the seeds of CI; takes 15 minutes the first time
#   Scripts/sim-coverage.sh --seeds 5000    more seeds
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
case "${1-}" in -h | --help) sed -n '2,/^set/s/^# \{0,1\}//p' "$0"; exit ;; esac

build=.build-coverage
tools=$(Scripts/toolchain.sh)/bin
export MARTLET_SCRIPT_BUILD=1 MARTLET_TEST_TARGET=RaftCoreTests,KVCoreTests,DurableLogTests,ReplicaTests
for product in kvsim martletPackageTests; do
    swift build -c release -debug-info-format none --product "$product" --scratch-path "$build" \
        -Xswiftc -profile-generate -Xswiftc -profile-coverage-mapping
done

# Writes the coverage of a program's runs to NAME.json.
measure() {
    local name=$1 program=$2
    "$tools/llvm-profdata" merge -o "$build/$name.profdata" "$build/profiles/$name"-*.profraw
    "$tools/llvm-cov" export "$program" -instr-profile "$build/$name.profdata" \
        Sources/RaftCore Sources/Store/KVCore Sources/Store/DurableLog Sources/Store/Replica >"$build/$name.json"
}

rm -rf "$build/profiles"
export LLVM_PROFILE_FILE=$PWD/$build/profiles/simulation-%p.profraw
"$build/release/kvsim" run --from 1 --seeds 1000 "$@"
"$build/release/kvsim" run --from 1 --restores
measure simulation "$build/release/kvsim"
export LLVM_PROFILE_FILE=$PWD/$build/profiles/tests-%p.profraw
"$build/release/martletPackageTests.xctest" --testing-library swift-testing 2>&1 | tee "$build/tests.log" | tail -1
measure tests "$build/release/martletPackageTests.xctest"
python3 Scripts/uncovered.py "$build/simulation.json" "$build/tests.json" Scripts/unentered.txt
