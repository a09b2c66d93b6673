# shellcheck shell=bash source=/dev/null disable=SC2154
source ./harness.sh

for n in 1 2 3; do member $n --initial-cluster "$(three_members)"; done
serving 1 2 3

scenario() {
    example connect
    kvctl put /app/state saved
    example backup
    [ "$(cat app/state)" = saved ]
    example dated
    kvctl snapshot status "$(sed -n 's/^Snapshot saved at //p' logs/dated)"
    example stream
    kvctl del /app/state
    kvctl put /other/state newer
    example prefix
    has_value /app/state saved
    has_value /other/state newer
    kvctl put /app/state lost

    # The copy takes the ports of host 5.
    spare="s,http://127.0.0.1:12379,${client_urls[5]},;s,http://127.0.0.1:12380,${peer_urls[5]},"
    block copy | sed "$spare" >copy.block
    start copy bash -euo pipefail -c "trap exit TERM; source ./copy.block"
    serving 5
    example inspect "$spare"
    printed inspect /app/state
    has_value /app/state saved --endpoints "${client_urls[5]}"
    has_value /app/state lost
    stop copy
    fails test -e backup-copy/fencing
    rm -r backup-copy

    stop n2
    rm -r n2
    background replace
    eventually printed replace ETCD_INITIAL_CLUSTER_STATE
    eventually printed replace "initial-cluster-state: existing"
    member 2 --initial-cluster "$(three_members)" --initial-cluster-state existing
    join replace
    has_value /app/state lost --endpoints 10.0.0.2:2379

    kvctl snapshot restore backup.snap --data-dir alone --no-fence 2>warning
    grep "a cluster of one member" warning
    rm -r alone

    stop n1 n2 n3
    for n in 1 2 3; do
        mv n$n /var/lib/martlet
        # After a failed restore, the old directory stays.
        mkdir /var/lib/martlet.new
        example swap || true
        [ -e /var/lib/martlet/identity ]
        example restore "s/--name n1/--name n$n/"
        fails test -e /var/lib/martlet.new/fencing
        example swap
        [ ! -e /var/lib/martlet.new ]
        mv /var/lib/martlet n$n
    done
    member 1 --initial-cluster "$(three_members)"
    eventually prints majority kvctl endpoint status --endpoints 10.0.0.1:2379
    fails kvctl put /app/state alone --command-timeout 1s
    for n in 2 3; do member $n --initial-cluster "$(three_members)"; done
    serving 1 2 3
    has_value /app/state saved --endpoints 10.0.0.3:2379
    touch /var/lib/martlet.~1~/audit.jsonl{,.1}
    example clean
    [ "$(cd /var/lib/martlet.~1~ && echo *)" = "audit.jsonl audit.jsonl.1" ]
}
twice scenario
