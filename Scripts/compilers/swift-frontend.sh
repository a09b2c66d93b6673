#!/usr/bin/env bash
# The Swift compiler of Scripts/swiftpm.sh. Except for installation, it compiles the dependencies below
# without optimization, which takes a third of the time; SwiftPM cannot set that for a single dependency.
# None of them works on each request. After changing the list, run `swift package clean`.
set -eu

unoptimized=(
    ArgumentParser AsyncAlgorithms Configuration ConfigurationTesting CryptoExtras NIOEmbedded
    OrderedCollections ServiceLifecycle Subprocess SystemPackage X509
)
for module in "${unoptimized[@]}"; do
    if [[ -n ${MARTLET_SCRIPT_BUILD-} && " $* " == *" -module-name $module "* ]]; then set -- "$@" -Onone; fi
done

if [ -n "${MARTLET_COMPILER_MALLOC-}" ]; then export LD_PRELOAD=$MARTLET_COMPILER_MALLOC; fi
exec "$MARTLET_TOOLCHAIN/bin/swift-frontend" "$@"
