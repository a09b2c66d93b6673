#!/usr/bin/env bash
# Installs what the tests need and runs them all. The last lines say how many ran, and what failed.
#   Scripts/test.sh                          everything, as in CI
#   Scripts/test.sh --filter RaftCoreTests   some tests; the arguments go to `swift test`
#   Scripts/test.sh --interop                real programs that are too heavy for every run
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

if [ "${1-}" = --interop ]; then exec Scripts/interop.sh; fi

# A selected test installs the foreign programs that it needs, and fails if it cannot.
export MARTLET_TEST_TOOLS=install
if (($#)); then
    Scripts/install-packages.sh
    exec Scripts/swiftpm.sh test debug --disable-xctest --no-parallel --test-product martletPackageTests "$@"
fi

step() { echo "== ${SECONDS} s: $1"; }

step "tools and lint"
Scripts/test-tools.sh install
Scripts/lint.sh

# Without a product, SwiftPM would also build the dependencies' tools, protoc among them.
build() { for product; do Scripts/swiftpm.sh build release --product "$product"; done; }

# The simulator uses the cores that whole-module optimization leaves idle.
step "release build and simulator"
build kvsim
.build/release/kvsim run --from 1 --seeds 1000 --all-bounds >.build/simulator.log 2>&1 &
simulator=$!
trap 'kill "$simulator" 2>/dev/null' EXIT
Scripts/swiftpm.sh build release --target ClusterPrograms
build kvagent kvmicro
trap - EXIT
wait "$simulator" || { cat .build/simulator.log; exit 1; }
cat .build/simulator.log
.build/release/kvsim crash-points
.build/release/kvmicro --check Benchmarks/Micro/thresholds.txt

step "test build"
Scripts/swiftpm.sh build debug --product martletPackageTests
Scripts/docc.sh

export MARTLET_TEST_PROGRAMS=${MARTLET_TEST_PROGRAMS:-$PWD/.build/release}
export logs=.build/test-logs
rm -rf "$logs"
mkdir -p "$logs"
tests() { "$PWD/.build/debug/martletPackageTests.xctest" --testing-library swift-testing --no-parallel "$@"; }
run_target() {
    tests --filter "^$1\\." >"$logs/$1.log" 2>&1 || echo "$1" >>"$logs/failed"
    echo "$1: $(tail -n 1 "$logs/$1.log")"
}
export -f tests run_target

# One process for each target, so that a busy test cannot hold up another one's tasks.
step "unit tests (logs: $logs)"
tests --list-tests | cut -d. -f1 | sort -ru | grep -vx SystemTests |
    xargs -P "$(nproc)" -I{} bash -c 'run_target {}'

# Real processes have timeouts, so these tests get the machine to themselves.
step "system tests"
run_target SystemTests

step "done"
count=$(awk '/ Test run with [0-9]+ test/ { sum += $5 } END { print sum }' "$logs"/*.log)
if [ -e "$logs/failed" ]; then
    while read -r target; do
        echo "failed: $target"
        grep -m 20 -A 24 '✘.*recorded an issue' "$logs/$target.log" || tail -n 40 "$logs/$target.log"
    done <"$logs/failed"
    echo "✘ Test run with $count tests failed after $SECONDS seconds."
    exit 1
fi
echo "✔ Test run with $count tests passed after $SECONDS seconds."
