#!/usr/bin/env bash
# Builds for arm64 on an x86-64 machine, with the Swift of Debian unstable, and tests under emulation.
#   Tests/Arm64/run.sh [--bin DIR] [NAME...]
# --bin DIR   the x86-64 kvserver, kvctl and kvsim to compare with; without it they are built
# NAME        run only the tests and checks that match this regular expression
# It keeps the compiler and the build in .build-arm64, and the logs in its root/source/.build/test-logs.
# Needs root and Linux 6.7.
set -euo pipefail
usage() { sed -n '2,/^set/s/^# //p' "$0"; }
fail() { echo "run.sh: $1" >&2; exit 2; }
case ${1-} in -h | --help) usage; exit ;; esac

bin=""
if [[ ${1-} == --bin && $# -gt 1 ]]; then
    bin=$(realpath -m "$2")
    shift 2
fi
[[ " $*" != *" -"* ]] || { usage >&2; exit 64; }
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
[ "$(uname -m)" = x86_64 ] || fail "this is $(uname -m), not x86_64; on arm64, run Scripts/test.sh"
[ "$(id -u)" = 0 ] || fail "making a Debian root needs root; use sudo"
Scripts/require-swift.sh
Scripts/install-packages.sh mmdebstrap=mmdebstrap rsync=rsync

programs=(kvserver kvctl kvsim)
if [ -z "$bin" ]; then
    Scripts/build.sh "${programs[@]}"
    bin=$PWD/.build/release
fi
for program in "${programs[@]}"; do
    [ -x "$bin/$program" ] || fail "$bin has no $program; omit --bin to build it"
done

mkdir -p .build-arm64
exec 9<.build-arm64
flock --nonblock 9 || fail "it is already running in this checkout; wait for it"
root=$PWD/.build-arm64/root
if [ ! -e "$root" ]; then
    echo "making a root of Debian unstable (log: $root.log)"
    Tests/Arm64/root.sh "$root" make
fi

# The x86-64 programs keep this machine's Swift runtime, which may be newer than the root's.
rm -rf "$root/x86"
mkdir -p "$root"/x86/{bin,lib}
for program in "${programs[@]}"; do
    ldd "$bin/$program" | awk '$1 ~ /swift|Foundation|dispatch|BlocksRuntime/ { print $3 }' |
        xargs cp --target-directory "$root/x86/lib" "$bin/$program"
    printf '#!/bin/sh\nLD_LIBRARY_PATH=/x86/lib exec /x86/lib/%s "$@"\n' "$program" >"$root/x86/bin/$program"
    chmod +x "$root/x86/bin/$program"
done

# Unchanged files keep their times, so that they are not compiled again.
rsync --recursive --links --perms --checksum --delete --exclude=.git --exclude-from=.gitignore . "$root/source"
# The root has no network.
if [ ! "$root/resolved" -nt "$root/source/Package.swift" ]; then
    swift package --package-path "$root/source" resolve >"$root.resolve.log" 2>&1 ||
        fail "cannot resolve the Swift packages; see $root.resolve.log"
    touch "$root/resolved"
fi
exec Tests/Arm64/root.sh "$root" run env PYTHONPATH=Scripts python3 -B Tests/Arm64/emulated.py "$@"
