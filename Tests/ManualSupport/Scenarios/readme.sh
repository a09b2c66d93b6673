# shellcheck shell=bash source=/dev/null
source ./harness.sh

scenario() {
    example up
    example failover
    printed failover killed
    grep -qx hello logs/failover

    background run
    eventually printed run "started with hello"
    eventually kvctl rollout status --app demo
    example change
    printed change "try French"
    eventually printed run "started with bonjour"
    stop run

    example lease
    [ "$(grep -cx /services/web/1 logs/lease)" = 1 ]
}
twice scenario

code=0
kvctl run /app/ -- sh -c 'exit 7' || code=$?
[ "$code" = 7 ]

# A service that dies cannot revoke its lease, so a leader must expire it: also the next one.
is_unregistered() { [ "$(kvctl get --prefix --count-only /services/)" = 0 ]; }
start service kvctl lease run --ttl 4s --put /services/web/2=address -- sleep infinity
eventually has_value /services/web/2 address
# shellcheck disable=SC2154  # harness.sh sets it.
kill -KILL "${pids[service]}"
Scripts/cluster.sh kill leader
eventually is_unregistered
