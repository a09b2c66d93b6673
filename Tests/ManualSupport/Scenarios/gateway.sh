# shellcheck shell=bash source=/dev/null
source ./harness.sh

local_member

scenario() {
    background curl
    eventually printed curl '"created":true'
    printed curl '"value":"YmFy"'
    kvctl del foo
    eventually printed curl DELETE
    stop curl
}
twice scenario
