#!/usr/bin/env bash
# The compiler frontend for Scripts/swiftpm.sh's release builds. It compiles the modules below without
# optimization, which takes a third of the time. SwiftPM cannot set that for a single dependency.
# None of them is on the serving path of kvserver or kvagent, or in the simulator or a load generator.
set -eu

previous=
for argument; do
    if [ "$previous" = -module-name ]; then
        case $argument in
        kvctl | kvagent | ClientCommand | ArgumentParser | KVRollouts | X509 | CryptoExtras | \
            AsyncHTTPClient | NIOHTTP2 | NIOSOCKS | NIOHTTPCompression)
            exec "$MARTLET_SWIFT_FRONTEND" "$@" -Onone
            ;;
        esac
    fi
    previous=$argument
done
exec "$MARTLET_SWIFT_FRONTEND" "$@"
