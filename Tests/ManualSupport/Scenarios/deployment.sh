# shellcheck shell=bash source=/dev/null
source ./harness.sh

scenario() {
    block martlet.yaml >/etc/martlet/martlet.yaml
    example start
    printed start "it can start"
    printed start "needs 6"
    start n1 kvserver --config-file /etc/martlet/martlet.yaml
    for n in 2 3; do
        block martlet.yaml | for_host $n >n$n.yaml
        start n$n kvserver --config-file n$n.yaml
    done
    example connect
    serving 1 2 3

    example add
    block added.yaml | sed 's,^data-dir:.*,data-dir: n4,' >n4.yaml
    # The first round uses the manual's settings, and the second the printed ones.
    # shellcheck disable=SC2154
    if [ "$round" = 2 ]; then
        sed -i '/^name:/d; /^initial-/d' n4.yaml
        grep -E '^(name|initial-[a-z-]+): ' logs/add >>n4.yaml
    fi
    start n4 kvserver --config-file n4.yaml
    serving 4
    eventually prints "started, n4" kvctl member list
    kvctl member remove "$(member_id n4)"
    join n4
    rm -r n4

    kvctl put /app/greeting hello
    example space
    printed space /app/greeting
    stop n1 n2 n3
}
twice scenario
