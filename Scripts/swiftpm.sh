#!/usr/bin/env bash
# Runs `swift build` or `swift test` without debug information, and with shortcuts for a cold build.
# Its release build is the one that cluster.sh, the tests, the simulator and the API reference share.
#   Scripts/swiftpm.sh build release --product kvserver
# `build optimized` is the build that is installed. It optimizes every module, and is in .build-optimized.
# Use plain `swift build` for a debugger. Switching between the two rebuilds that configuration.
# MARTLET_COMPILER_WRAPPERS=off runs the compilers directly, without Scripts/compilers.
set -euo pipefail
case ${1-} in -h | --help) sed -n '2,/^set/s/^# //p' "$0"; exit ;; esac
cd "$(dirname "${BASH_SOURCE[0]}")/.."

case "${1-} ${2-}" in
"build release" | "build optimized" | "test release" | "build debug" | "test debug") ;;
*) echo "usage: swiftpm.sh build|test release|debug|optimized [ARGUMENT...]" >&2; exit 64 ;;
esac
wrappers=${MARTLET_COMPILER_WRAPPERS:-on}
[[ $wrappers =~ ^(on|off)$ ]] || { echo "swiftpm.sh: MARTLET_COMPILER_WRAPPERS must be on or off" >&2; exit 64; }

MARTLET_COMMIT=$(Scripts/commit.sh)
MARTLET_TOOLCHAIN=$(Scripts/toolchain.sh)
if [ "$2" = optimized ]; then
    directory=.build-optimized flags=(-c release --scratch-path .build-optimized)
    unset MARTLET_SCRIPT_BUILD
else
    directory=.build flags=(-c "$2")
    # It makes our modules testable, and leaves some unoptimized: see Package.swift and swift-frontend.sh.
    export MARTLET_SCRIPT_BUILD=1
fi
export MARTLET_COMMIT MARTLET_TOOLCHAIN MARTLET_PRECOMPILED=$PWD/$directory/precompiled

# Precompiled headers last for one build, so an upgrade of the system cannot outdate them.
mkdir -p "$MARTLET_PRECOMPILED"
exec 9<"$MARTLET_PRECOMPILED"
flock --nonblock 9 || { echo "waiting for another build in this checkout"; flock 9; }
rm -f "$MARTLET_PRECOMPILED"/*

# The wrappers and the other scripts rely on the commands and the directories of this build system.
flags+=(--build-system native -debug-info-format none)

# The rest only saves time, and each part is left out if the toolchain lacks its program.
has() { [ -x "$MARTLET_TOOLCHAIN/bin/$1" ]; }
if has ld.lld; then flags+=(-Xswiftc -use-ld=lld); fi
if [ "$wrappers" = on ] && has clang; then export CC=${CC:-$PWD/Scripts/compilers/clang.sh}; fi
if [ "$wrappers" = on ] && has swift-frontend; then
    flags+=(-Xswiftc -driver-use-frontend-path -Xswiftc "$PWD/Scripts/compilers/swift-frontend.sh")
    # The driver would otherwise look for the Swift runtime beside that script.
    flags+=(-Xswiftc -resource-dir -Xswiftc "$MARTLET_TOOLCHAIN/lib/swift")
    # The compiler is 5 % faster with jemalloc, which kvserver needs anyway. One that is built with
    # assertions, as Debian's is, crashes with it.
    if [ -e /usr/include/jemalloc/jemalloc.h ] && [[ $(swiftc --version 2>&1) != *+assertions* ]]; then
        export MARTLET_COMPILER_MALLOC=libjemalloc.so.2
    fi
fi

exec swift "$1" "${flags[@]}" "${@:3}"
