# shellcheck shell=bash source=/dev/null
source ./harness.sh

local_member
script bin/kvagent <<'END'
exec "$PROGRAMS/kvagent" "$@" --dns none
END

scenario() {
    background start
    eventually curl -f http://127.0.0.1:8500/v1/catalog/services
    example register
    printed register '"ServiceName":"shop"'
    printed register /services/shop/
    prints 100 kvctl get shop/limit
    prints '{}' curl http://127.0.0.1:8500/v1/catalog/services
    example lock
    grep -q 'jobs/backup  *held .* backup ' logs/lock
    prints 'done' kvctl get jobs/result
    stop start

    background canary-agent
    eventually curl -f http://127.0.0.1:8500/v1/kv/shop/limit
    example canary
    grep -q '^200' logs/canary
    [ "$(curl -s 'http://127.0.0.1:8500/v1/kv/shop/limit?raw')" = 100 ]
    stop canary-agent
}
twice scenario
