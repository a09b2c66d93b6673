# shellcheck shell=bash source=/dev/null disable=SC2154
source ./harness.sh

zones=("" east west)
city_member() { member "$1" --initial-cluster "$(three_members)" --zone "${zones[$1]}"; }
far_member() { start n3 kvserver --config-file n3.yaml; }
city_leads() { kvctl member list --zones | grep -E '(east|west) .* leader'; }
measured() { [ "$(kvctl member list --zones -w json | grep -o '"microseconds"' | wc -l)" = 6 ]; }
far_lags() { curl -fsS "${client_urls[1]}/metrics" "${client_urls[2]}/metrics" | grep -E '^martlet_peer_lag_seconds.* [1-9]'; }

scenario() {
    rm -rf n1 n2 /var/lib/martlet /var/lib/martlet.old
    block far.yaml >n3.yaml
    cat >>n3.yaml <<END
name: n3
data-dir: /var/lib/martlet
listen-client-urls: ${client_urls[3]}
listen-peer-urls: ${peer_urls[3]}
initial-cluster: $(three_members)
END
    for n in 1 2; do city_member $n; done
    far_member
    serving 1 2 3
    example list
    eventually measured
    eventually city_leads
    example list
    grep -E 'n3 +\| far +\| +0 ' logs/list
    eventually prints "n3 in far" kvctl doctor

    kvctl put /app/state saved --endpoints 10.0.0.3:2379
    stop n3
    eventually kvctl put /app/state stranded
    eventually far_lags
    stop n1 n2

    example restore || true
    printed restore "nothing was restored"
    fails test -e /var/lib/martlet.new/identity
    example restore "s/--name n3/--fence &/"
    printed restore "fences cluster"
    printed restore "this member stops n"
    mv /var/lib/martlet /var/lib/martlet.old
    mv /var/lib/martlet.new /var/lib/martlet
    far_member
    serving 3
    for n in 1 2; do city_member $n; done
    for n in 1 2; do eventually prints fenced kvctl endpoint status --endpoints "${client_urls[n]}"; done
    has_value /app/state saved --endpoints 10.0.0.3:2379
    stop n1 n2 n3
}
twice scenario
