#!/usr/bin/env bash
# The three ways of the containers guide under load, on one node of cluster.sh. The image has only
# shop.c, the static kvctl, and a shell for --check.
# shellcheck source=/dev/null
source "${0%/*}/common.sh"
cd /root || exit
core=/api/v1/namespaces/martlet
deployment=/apis/apps/v1/namespaces/martlet/deployments/shop
export GOGC=off MARTLET_ENDPOINTS=http://127.0.0.1:3379
[ ! -e shop.conf ] || export MARTLET_USER=root:example

# This archive of `docker save` is written by hand, because starting Docker takes much longer.
images() {
    install -D /share/kvctl image/usr/local/bin/kvctl
    install /share/shop image
    { echo /bin/sh; ldd /bin/sh | grep -o '/[^ ]*'; } | xargs cp -L --parents -t image
    tar -C image -cf layer.tar .
    jq -n --arg layer "sha256:$(sha256sum layer.tar | cut -d ' ' -f 1)" '{architecture: "amd64", os: "linux",
        config: {Cmd: ["/shop"]}, rootfs: {type: "layers", diff_ids: [$layer]}}' >config.json
    jq -n '[{Config: "config.json", Layers: ["layer.tar"], RepoTags: ["shop:1", "shop:2", "pause:latest"]}]' >manifest.json
    tar -c manifest.json config.json layer.tar | ctr -a /run/containerd-a/socket -n k8s.io images import -
}

# One member outside of Kubernetes, with mTLS and passwords, behind the name of the manifests' Service.
member() {
    guide kubernetes certificates
    systemd-run -u member --same-dir -p Type=notify -E MARTLET_IDLE_POLL=0 kvserver --data-dir member \
        --listen-client-urls "https://10.0.0.1:2379,$MARTLET_ENDPOINTS" --listen-peer-urls http://127.0.0.1:3380 \
        --cert-file server.crt --key-file server.key --trusted-ca-file ca.crt --client-cert-auth --bcrypt-cost 4
    kvctl put /shop/theme light
    guide containers user <<<example
    kvctl user add root:example
    kvctl auth enable
    example containers profile >shop.conf
    kubectl create --validate=false -f /share/source/Packaging/kubernetes/base/namespace.yaml -f - <<END
apiVersion: v1
kind: Service
metadata: {name: martlet}
spec: {ports: [{port: 2379}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: martlet, labels: {kubernetes.io/service-name: martlet}}
addressType: IPv4
ports: [{port: 2379}]
endpoints: [{addresses: [10.0.0.1]}]
END
}

pods() { api "$core/pods" | jq -er "$1"; }
service() { api "$core/services/shop" | jq -er .spec.clusterIP; }
rollout() { kvctl rollout status --app shop "$@"; }
amend() { api "$deployment" -X PATCH -H 'Content-Type: application/strategic-merge-patch+json' -d "$1" >/dev/null; }
amend_container() { amend "$(jq -n ".spec.template.spec.containers = [{name: \"shop\", $1}]")"; }

is_deployed() {
    local count
    count=$(api "$deployment" | jq -e 'select(.status.observedGeneration == .metadata.generation)
        | [.spec.replicas, .status["replicas", "updatedReplicas", "availableReplicas"]] | select(min == max)[0]') &&
        pods ".items | length == $count"
}

# Waits until all pods are available, and checks that each serves THEME.
expect_theme() {
    local addresses address
    eventually is_deployed
    addresses=$(pods '.items[].status.podIP')
    for address in $addresses; do prints "^$1\$" curl -sS "http://$address:8000/"; done
}

# Applies the guide's manifest NAME.
apply() {
    kvctl put /shop/theme light
    example containers "$1" | kubectl apply --warnings-as-errors -f -
    expect_theme light
    eventually curl -sf "http://$(service)/"
}

# This cluster has no garbage collector.
remove() {
    amend '{"spec": {"replicas": 0}}'
    eventually pods '.items == []'
    api "$deployment" -X DELETE >/dev/null
}

# Runs a command during requests through the Service, and leaves their results in `responses`.
with_load() {
    touch loading
    : >responses
    python3 "${0%/*}/load.py" "$(service)" loading >responses &
    local load=$!
    eventually test -s responses
    "$@"
    rm loading
    wait "$load"
    sort responses | uniq -c
}

# Runs a command during which no request may fail, and no container may restart, even in a pod that is then deleted.
undisturbed() {
    local since
    since=$(pods .metadata.resourceVersion)
    with_load "$@"
    fails grep -q FAILED responses
    api "$core/pods?watch=1&timeoutSeconds=3&resourceVersion=$since" >events
    jq -en 'all(inputs; .type != "ERROR" and all(.object.status.containerStatuses[]?; .restartCount == 0))' events
}

change() {
    example containers change | sed "s/dark/$1/" | bash -e
    expect_theme "$1"
}

bad_change() {
    local code=0
    kvctl put /shop/theme "$1"
    rollout --wait || code=$?
    ((code == 1))
    expect_theme blue
    change blue
}

# Evicts one of two pods, and keeps its replacement from starting for 15 s after the command.
evict_and() {
    local node=(api /api/v1/nodes/a -X PATCH -H 'Content-Type: application/merge-patch+json' -o /dev/null -d) name
    "${node[@]}" '{"spec": {"unschedulable": true}}'
    name=$(pods '.items[0].metadata.name')
    api "$core/pods/$name/eviction" -H 'Content-Type: application/json' \
        -d "{\"apiVersion\": \"policy/v1\", \"kind\": \"Eviction\", \"metadata\": {\"name\": \"$name\"}}"
    eventually pods "all(.items[]; .metadata.name != \"$name\")"
    "$@"
    sleep 15
    "${node[@]}" '{"spec": {"unschedulable": false}}'
}

# The first way, with one replica.

deploy_reloading() {
    guide containers secret
    apply reload
}

good_reload() { undisturbed change blue; }
rejected_reload() { undisturbed bad_change crash; }

# The third way.

# Writes THEME, and runs the pipeline's step with a TIMEOUT.
export_theme() {
    kvctl put /shop/theme "$1"
    example containers export | sed "s/=5m/=$2/" | (cd plain && bash -e)
}

roll() {
    export_theme "$1" 5m
    expect_theme "$1"
}

deploy_plain() {
    remove
    install -D "${0%/*}/plain.yaml" plain/deployment.yaml
    example containers kustomization >plain/kustomization.yaml
    roll light
    eventually curl -sf "http://$(service)/"
}

bad_rollout() {
    fails export_theme "$1" 20s
    eventually pods '[.items[].status.containerStatuses[]? | select(.started) | .ready] | sort == [false, true, true]'
    roll blue
}

roll_during_eviction() {
    evict_and fails export_theme red 1s
    expect_theme red
}

good_rollout() { undisturbed roll blue; }
loopback_rollout() { undisturbed bad_rollout loopback; }
broken_rollout() { undisturbed bad_rollout broken; }
evicted_rollout() { undisturbed roll_during_eviction; }

# The second way.

deploy() {
    remove
    apply deployment
}

good_change() { undisturbed change dark; }

change_with_image() {
    kvctl put /shop/theme blue
    eventually prints updating rollout
    amend_container 'image: "shop:2"'
    eventually is_deployed
    rollout --wait
    expect_theme blue
    pods 'all(.items[]; .spec.containers[0].image == "shop:2")'
}

new_image() { undisturbed change_with_image; }

scale_down() {
    amend '{"spec": {"replicas": 2}}'
    expect_theme blue
}

two_replicas() { undisturbed scale_down; }

hanging_value() { undisturbed bad_change hang; }
crashing_value() { undisturbed bad_change crash; }
loopback_value() { undisturbed bad_change loopback; }
broken_value() { undisturbed bad_change broken; }

await_stall() {
    kvctl put /shop/theme red
    eventually prints 'STALLED: the last available' rollout
}

change_during_eviction() {
    evict_and await_stall
    rollout --wait
    expect_theme red
}

evicted_pod() { undisturbed change_during_eviction; }

rotate() {
    local ids id
    kvctl user add shop-2:example
    kvctl user grant-role shop-2 shop-app
    edit shop.conf 'user: shop' 'user: shop-2'
    guide containers secret
    ids=$(pods '.items[].metadata.uid')
    for id in $ids; do
        eventually cmp shop.conf "/var/lib/kubelet-a/pods/$id/volumes/kubernetes.io~secret/martlet/shop.conf"
    done
    kvctl user delete shop
    change green
}

rotated_secret() { undisturbed rotate; }

# The start outlasts the liveness probe's 30 s: first in a change, and then in a new pod.
start_slowly() {
    change slow
    amend '{"spec": {"replicas": 3}}'
    expect_theme slow
}

slow_start() { undisturbed start_slowly; }

# The control: if the Service ignores the readiness probe, the load must notice a bad value.
ignored_probe() {
    api "$core/services/shop" -X PATCH -H 'Content-Type: application/merge-patch+json' \
        -d '{"spec": {"publishNotReadyAddresses": true}}' >/dev/null
    kvctl put /shop/theme hang
    with_load eventually grep FAILED responses
}

"$@"
