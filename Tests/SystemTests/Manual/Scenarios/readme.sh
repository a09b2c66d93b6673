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
