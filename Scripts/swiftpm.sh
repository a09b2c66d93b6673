#!/usr/bin/env bash
# Runs `swift build` or `swift test` with the flags that make a cold build cheaper: no debug
# information, a precompiled header for the two copies of BoringSSL, and no optimization of modules
# whose speed does not matter.
#   Scripts/swiftpm.sh build release --product kvserver
#   Scripts/swiftpm.sh test debug --filter RaftCoreTests
# Use plain `swift build` for a debugger. Switching between the two rebuilds everything.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

case "${1-} ${2-}" in
"build debug" | "test debug") optimization=-O0 ;;
"build release" | "test release") optimization=-O2 ;;
*) echo "usage: swiftpm.sh build|test debug|release [ARGUMENT...]" >&2; exit 64 ;;
esac
action=$1 configuration=$2
shift 2

flags=(-c "$configuration" -debug-info-format none)
toolchain=$(dirname "$(command -v swiftc)")
[ -x "$toolchain/clang" ] || toolchain=$(dirname "$(readlink -f "$toolchain/swiftc")")
if [ -x "$toolchain/ld.lld" ]; then flags+=(-Xswiftc -use-ld=lld); fi

if [ "$configuration" = release ]; then
    MARTLET_COMMIT=$(Scripts/commit.sh)
    MARTLET_SWIFT_FRONTEND=$(dirname "$(readlink -f "$toolchain/swiftc")")/swift-frontend
    export MARTLET_COMMIT MARTLET_SWIFT_FRONTEND
    if [ -x "$MARTLET_SWIFT_FRONTEND" ]; then
        flags+=(-Xswiftc -driver-use-frontend-path -Xswiftc "$PWD/Scripts/swift-frontend.sh")
        # The driver would otherwise look for the Swift runtime beside that script.
        flags+=(-Xswiftc -resource-dir -Xswiftc "${MARTLET_SWIFT_FRONTEND%/bin/*}/lib/swift")
    fi
fi

# Each of BoringSSL's C++ files spends over a third of its time parsing the same standard headers.
# A precompiled header is valid only for the compiler and the options that SwiftPM uses.
header=$PWD/.build/precompiled/$configuration.h
compile() { "$toolchain/clang" -std=c++17 -fblocks -fPIC "$optimization" "$@" 2>/dev/null; }
precompile() {
    compile -include-pch "$header.pch" -fsyntax-only -x c++ /dev/null && return
    mkdir -p "${header%/*}"
    printf '#include <%s>\n' algorithm array atomic iterator memory optional string_view utility >"$header"
    compile -x c++-header -fpch-instantiate-templates "$header" -o "$header.pch"
}
if [ -z "${CC-}" ] && precompile; then flags+=(-Xcxx -include-pch -Xcxx "$header.pch"); fi

exec swift "$action" "${flags[@]}" "$@"
