#!/usr/bin/env bash
# The manifests and the procedures of the Kubernetes guide, on the cluster of cluster.sh.
# shellcheck source=/dev/null
source "${0%/*}/common.sh"
[ -d /root/Packaging ] || cp -r Packaging /root
cd /root || exit
base=Packaging/kubernetes/base
pods=/api/v1/namespaces/martlet/pods
members="$pods?labelSelector=app.kubernetes.io/name=martlet"
# The guest's own kvctl goes through CoreDNS, kube-proxy and the Service.
export GOGC=off LOCALDOMAIN=cluster.local RES_OPTIONS=ndots:5
variant=base scheme=http
if [ -e client.crt ]; then
    variant=tls scheme=https
    export MARTLET_CACERT=ca.crt MARTLET_CERT=client.crt MARTLET_KEY=client.key
fi
export MARTLET_ENDPOINTS=$scheme://martlet.martlet.svc:2379

# Runs a block of the guide for the installed variant, after an optional sed SCRIPT.
procedure() {
    local script
    script=$(example kubernetes "$1" | sed "s,-k $base,-k ${base%/*}/$variant,; s,=http:,=$scheme:,; ${2-}") &&
        bash -euo pipefail -c "$script"
}
pod() { api "$pods/martlet-$1" | jq -er "$2"; }
at() { kvctl --endpoints "$scheme://martlet-$1.martlet-members.martlet.svc:2379" "${@:2}"; }
logged() { prints "$2" api "$pods/martlet-$1/log"; }
ready='(.metadata.deletionTimestamp | not) and any(.status.conditions[]?; .type == "Ready" and .status == "True")'
has_ready() { api "$members" | jq -e ".items | length == $1 and all($ready)"; }
has_voters() {
    kvctl member list -w json | jq -e "[.members[] | select(.isLearner | not).name] | sort == [\"martlet-\(range($1))\"]"
}

expect_members() {
    eventually has_ready "$1"
    eventually has_voters "$1"
    eventually kvctl endpoint health --cluster
    api "$members" | jq -e 'all(.items[]; .status.containerStatuses[0].restartCount == 0)'
}

expect_zones() {
    api "$members" | jq -e '[.items[].spec.nodeName] | sort == ["a", "b", "c"]'
    for n in 0 1 2; do prints "martlet-$n\b.*\bzone-$(pod "$n" .spec.nodeName)\b" kvctl member list --zones; done
}

# Runs a command during writes. Every acknowledged write must then be on every member.
with_writes() {
    touch writing
    while [ -e writing ]; do
        key=/load/$EPOCHREALTIME
        if kvctl put "$key" value >/dev/null; then echo "$key"; else echo "$key" >&3; fi
        sleep 1
    done >acknowledged 3>failed &
    local writer=$!
    "$@"
    rm writing
    wait "$writer"
    wc -l acknowledged failed
    (($(wc -l <acknowledged) > 3 * $(wc -l <failed)))
    for n in 0 1 2; do
        at "$n" get --prefix /load/ --keys-only >stored
        fails grep -vxFf stored acknowledged
    done
}

# Runs a command during which the Service must accept every connection.
without_refusals() {
    local address
    address=$(api "${pods%/*}/services/martlet" | jq -er .spec.clusterIP)
    python3 -uc 'import socket, sys, time
while True:
    with socket.socket() as probe:
        print(probe.connect_ex((sys.argv[1], 2379)))
    time.sleep(0.1)' "$address" >connections &
    local prober=$!
    "$@"
    kill "$prober"
    sort connections | uniq -c
    [ "$(sort -u connections)" = 0 ]
}

validates() {
    kubectl kustomize "${base%/*}/$variant" | sed "$1" |
        kubectl apply --dry-run=server --validate=strict --warnings-as-errors -f - >verdict 2>&1
}

install_base() {
    kubectl apply -k "$base"
    eventually prints 'missing required label' pod 0 .status.conditions
    # Otherwise all pods would go to the first zone that exists.
    kubectl cordon a b c
    for node in a b c; do kubectl label node "$node" "topology.kubernetes.io/zone=zone-$node"; done
    kubectl uncordon a b c
    procedure install
    expect_members 3
    expect_zones
    has_enough_memory kubectl exec martlet-0 --
    kubectl exec martlet-0 -- sh -ec 'grep "^Seccomp:.2" /proc/1/status; ! touch /tmp/file'
    validates ''
    fails validates 's/Escalation: false/Escalation: true/'
    grep PodSecurity verdict
}

delete_leader() {
    leader=$(kvctl endpoint status --cluster -w json |
        jq -er '.[] | select(.Status.leader == .Status.header.member_id).Endpoint | scan("martlet-[0-9]")')
    kubectl delete pod "$leader"
    expect_members 3
}

deleted_pod() { with_writes without_refusals delete_leader; }

update() {
    sed -i 's/newTag: .*/newTag: next/' "$base/kustomization.yaml"
    procedure upgrade
    expect_members 3
}

rolling_update() {
    since=$(api "$members" | jq -r .metadata.resourceVersion)
    with_writes without_refusals update
    api "$members" | jq -e 'all(.items[]; .spec.containers[0].image == "martlet:next")'
    # In every state that the pods went through, at most one was unready. All exited in order.
    api "$members&watch=1&timeoutSeconds=3&resourceVersion=$since" >events
    jq -en "[foreach inputs.object as \$pod ({}; .[\$pod.metadata.name] = (\$pod | $ready); map(select(not)) | length)]
        | max == 1" events
    jq -en '[inputs | select(.type == "DELETED").object.status.containerStatuses[0].state.terminated.exitCode]
        == [0, 0, 0]' events
}

evict() {
    api "$pods/martlet-$1/eviction" \
        --json "{\"apiVersion\": \"policy/v1\", \"kind\": \"Eviction\", \"metadata\": {\"name\": \"martlet-$1\"}}"
}

eviction() {
    # With no node to go to, the evicted member stays away.
    kubectl cordon a b c
    eventually evict 2
    prints 'disruption budget' fails evict 1
    kubectl uncordon a b c
    expect_members 3
}

replace_member() {
    procedure discard
    eventually logged 1 'member replace'
    eventually pod 1 '.status.containerStatuses[0] | .started and (.ready | not)'
    procedure replace
    expect_members 3
}

lost_volume() {
    old=$(kvctl member list | grep -F ', martlet-1,')
    with_writes replace_member
    fails prints "^${old%%,*}," kvctl member list
}

backup() {
    kvctl put /load/before-the-backup value
    procedure backup
    file=$(procedure list | grep -o 'martlet-[^ ]*\.snap' | tail -n 1)
    file=$file eventually procedure fetch
    kvctl snapshot status backup.snap
}

# Restores the backup job's file after two volumes are lost.
restore() {
    kvctl get --prefix /load/ >expected
    kvctl put /load/after-the-backup value
    procedure idle
    eventually has_ready 3
    for n in 0 1; do procedure discard "s/martlet-1/martlet-$n/"; done
    head -c -100 backup.snap >truncated.snap
    fails procedure restore s/backup.snap/truncated.snap/
    kubectl exec martlet-0 -- test ! -e /var/lib/martlet/data
    procedure restore
    edit "$base/kustomization.yaml" STATE=new STATE=existing
    procedure resume
    expect_members 3
    expect_zones
    for n in 0 1 2; do at "$n" get --prefix /load/ --consistency=s | cmp - expected; done
}

grow_and_shrink() {
    edit "$base/statefulset.yaml" 'replicas: 3' 'replicas: 4'
    edit "$base/statefulset.yaml" ':2380"' $':2380,\\\n             '"$(example kubernetes entry)"
    without_refusals procedure grow
    expect_members 4
    cp "/share/source/$base/statefulset.yaml" "$base"
    procedure shrink
    kubectl rollout status statefulset/martlet --timeout=4m
    expect_members 3
}

scaling() { with_writes grow_and_shrink; }

uninstall() {
    kubectl delete -k "$base"
    rm -r Packaging
}

certificates() { procedure certificates; }

install_tls() {
    procedure install-tls
    expect_members 3
    validates ''
    (unset MARTLET_CERT MARTLET_KEY && fails at 1 get key)
    fails logged 1 martlet-client 2>/dev/null
    fails kvctl --endpoints https://martlet-1.martlet-members.martlet.svc:2380 get key
    eventually logged 1 martlet-client
}

"$@"
