# shellcheck shell=bash source=/dev/null
source ./harness.sh

# Revisions, ports, column widths and the instance that goes first differ between runs. The wait can
# also end before every instance has reported that it is held, and before the failed one has recovered.
normalized() {
    sed -E -e 's/updating +no( +revision)/held yes\1/' \
        -e 's/by [^ ]+@[^ ]+ \(unverified\)/by AUTHOR/; s/process [0-9]+ on [^ ]+/PROCESS/' \
        -e 's/^shop-. +[0-9]+ +(held|waiting)/shop-N N held/; s/(revision |by shop-)[0-9]+/\1N/; s/ +/ /g; s/ $//' >"$1"
    grep -v '^shop-N' "$1"
    sed -n '/^shop-N/p' "$1" | sort
}

# replay N CODE: runs the transcript's Nth command at a terminal, and answers yes to a question. It compares the
# exit code, the standard output and the question.
replay() {
    local code=0 question
    block transcript | awk -v step="$1" '/^\$ / { count++ } count == step' >step
    # kvctl asks only if its standard error is a terminal too, so an outer `script` provides a second one.
    # shellcheck disable=SC2016
    NO_COLOR=1 STEP=$(sed -n '1s/^\$ //p' step) command script -qec \
        'errors=$(tty); echo y | script -qec "$STEP 2>$errors" /dev/null >logs/replay' \
        /dev/null </dev/null >logs/replay-errors || code=$?
    sed -i 's/\r$//; /^y$/d' logs/replay
    question=$(sed -n 's/ y$//p' step)
    [ "$question" = "$(grep -o '^.* \[y/N\]' logs/replay-errors)" ] &&
        diff <(sed '1d; / y$/d' step | normalized expected) <(normalized actual <logs/replay) && [ "$code" = "$2" ]
}

has_instances() { [ "$(kvctl get --prefix --count-only martlet/apps/shop/instances/)" = "$1" ]; }

rolling_change() {
    : >shop.log
    background instances
    eventually has_instances 3
    kvctl rollout status --app shop --wait

    [ "$(block transcript | grep -c '^\$ ')" = 2 ]
    replay 1 1
    replay 2 0
    [ "$(grep -c 'restarting sh for revision' shop.log)" = 1 ]
    grep -q 'restarting it with the previous values' shop.log

    example change
    printed change "more traffic"
    stop instances
    eventually has_instances 0
}

scenario() {
    example up
    rolling_change

    example failover
    printed failover killed
    grep -qx hello logs/failover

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
