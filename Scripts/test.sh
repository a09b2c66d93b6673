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

export logs=.build/test-logs
rm -rf "$logs"
mkdir -p "$logs"

# Runs a command with a log of its own, and records its failure.
logged() {
    "${@:2}" >"$logs/$1.log" 2>&1 || echo "$1" >>"$logs/failed"
    echo "$1: $(tail -n 1 "$logs/$1.log")"
}

show_failures() {
    while read -r name; do
        echo "failed: $name"
        grep -m 20 -A 24 -e '✘.*recorded an issue' -e ': error: ' "$logs/$name.log" || tail -n 40 "$logs/$name.log"
    done <"$logs/failed"
}

# Starts a function that gets only idle processor time. Its process group ends with this script.
in_background() {
    set -m
    {
        set +m
        chrt --idle --pid 0 "$BASHPID" || renice -n 19 "$BASHPID"
        "$1"
    } </dev/null &
    set +m
    background=$!
    trap 'kill -- "-$background" 2>/dev/null' EXIT
}

await_background() {
    wait "$background"
    trap - EXIT
}

# SwiftPM locks its directory, so the release build needs another to run beside the debug build.
release=.build-test/release
build() { Scripts/swiftpm.sh build release --scratch-path "${release%/*}" "$@"; }

# Without a product, SwiftPM would also build the dependencies' tools, protoc among them.
build_programs() { build --target ClusterPrograms && build --product kvagent; }
build_tests() { logged "test build" Scripts/swiftpm.sh build debug --product martletPackageTests; }

# The debug build uses the cores that whole-module optimization leaves idle.
step "release and debug builds (logs: $logs)"
swift package resolve >"$logs/resolve.log" 2>&1 || { cat "$logs/resolve.log"; exit 1; }
in_background build_tests
logged "release build" build_programs
[ -e "$logs/failed" ] || await_background
if [ -e "$logs/failed" ]; then show_failures; exit 1; fi

export MARTLET_TEST_PROGRAMS=${MARTLET_TEST_PROGRAMS:-$PWD/$release}
tests() { "$PWD/.build/debug/martletPackageTests.xctest" --testing-library swift-testing --no-parallel "$@"; }
run_target() { logged "$1" tests --filter "^$1\\."; }
export -f logged tests run_target

# One process for each target, so that a busy test cannot hold up another one's tasks.
run_targets() { xargs -P "$(nproc)" -I{} bash -c 'run_target {}'; }

# These targets only compute and have no timeouts, so they can wait for the processor.
untimed='(Fuzzing|KVCore|Replica|Simulation|Validation|GoTemplate|TemplateFunctions|EtcdWire)Tests'
targets=$(tests --list-tests | cut -d. -f1 | sort -u | grep -vx SystemTests)

simulate() {
    build --product kvsim && "$release/kvsim" run --from 1 --seeds 1000 --all-bounds && "$release/kvsim" crash-points
}
count_allocations() { build --product kvmicro && "$release/kvmicro" --check Benchmarks/Micro/thresholds.txt; }
untimed_checks() {
    grep -Ex "$untimed" <<<"$targets" | run_targets &
    logged simulator simulate
    logged allocations count_allocations
    logged "API reference" Scripts/docc.sh
    wait
}

step "unit tests"
grep -Evx "$untimed" <<<"$targets" | run_targets

# Real processes have timeouts, so nothing competes with them. They leave most of the time idle.
step "system tests, and untimed checks in the background"
in_background untimed_checks
run_target SystemTests
await_background

step "done"
count=$(awk '/ Test run with [0-9]+ test/ { sum += $5 } END { print sum }' "$logs"/*Tests.log)
if [ -e "$logs/failed" ]; then
    show_failures
    echo "✘ Test run with $count tests failed after $SECONDS seconds."
    exit 1
fi
echo "✔ Test run with $count tests passed after $SECONDS seconds."
