#!/usr/bin/env bash
# The C compiler of Scripts/swiftpm.sh. Each of BoringSSL's 500 C++ files spends most of its time on the
# same headers, so the first file of each copy precompiles them, with SwiftPM's own options.
set -eu

clang=$MARTLET_TOOLCHAIN/bin/clang
[[ $* =~ /(C[A-Za-z]+BoringSSL)\.build/.*\.cc\.o$ ]] || exec "$clang" "$@"
precompiled=$MARTLET_PRECOMPILED/${BASH_REMATCH[1]}.pch
# BoringSSL must prefix its symbols with macros: a precompiled header would lose its pragmas.
set -- -U__PRAGMA_REDEFINE_EXTNAME "$@"

if [ ! -e "$precompiled" ]; then
    # The command ends with `-c SOURCE -o OBJECT`. If this fails, the file compiles by itself.
    "$clang" "${@:1:$#-4}" -x c++-header -fpch-instantiate-templates "${0%/*}/boringssl.h" \
        -o "$precompiled.$$" 2>/dev/null || exec "$clang" "$@"
    ln "$precompiled.$$" "$precompiled" 2>/dev/null || true
fi
exec "$clang" -include-pch "$precompiled" "$@"
