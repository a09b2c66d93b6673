# shellcheck shell=bash source=/dev/null
source ./harness.sh

local_member
script shop <<'END'
trap 'echo "reloaded $(cat live/http/port)"' HUP
echo "started ${HTTP_PORT-} ${DB_HOST-}"
[ "${HTTP_PORT-}" != 0 ] || exit 1
while :; do sleep 0.05; done
END

scenario() {
    background run
    eventually printed run "started 8080 db.internal"
    kvctl put /shop/http/port 81
    eventually printed run "started 81 db.internal"
    stop run

    background canary
    eventually prints shop-1 kvctl rollout status
    kvctl rollout start /shop/http/port 0 --to region=eu
    eventually printed canary "restarting it with the previous values"
    eventually prints "exit code 1" kvctl rollout status
    kvctl rollout abort /shop/http/port
    stop canary

    background rolling
    eventually prints yes kvctl rollout status --app shop
    example wait
    printed wait ready
    example job
    printed job dark
    example skip
    printed skip OK
    stop rolling

    background signal
    eventually printed signal started
    kvctl put /shop/http/port 82
    eventually printed signal "reloaded 82"
    stop signal

    background check
    eventually printed check "started 82"
    kvctl put /shop/http/port ''
    eventually printed check "keeps its previous values"
    stop check

    background watch
    eventually printed watch "systemctl restart shop"
    kvctl put /shop/http/port 83
    eventually grep -x HTTP_PORT=83 /run/shop.env
    stop watch

    example files
    printed files "port: 80"
    example expand
    grep -qx 443 logs/expand
    example explain
    printed explain "profile prod"
}
twice scenario
