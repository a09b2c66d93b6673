#!/usr/bin/env bash
# Makes the guest a Kubernetes cluster: a control plane on Martlet, kube-proxy, CoreDNS and three nodes, or one.
# Each node has its own kubelet and containerd. They share the kernel and a bridge.
# shellcheck source=/dev/null
source "${0%/*}/common.sh"
tag=$(sed -n 's/^ *image: //p' compose.yaml)
nodes=(a b c)
address=10.0.0.1
config=/root/.kube/config
mkdir -p /etc/kubernetes /etc/cni/net.d /root/.kube
cd /etc/kubernetes || exit

# Garbage collection is a large part of the work under emulation.
daemon() { systemd-run -u "$1" -E GOGC=400 --same-dir "${@:2}"; }

runtime() {
    cat >"containerd-$1.toml" <<END
version = 2
root = "/var/lib/containerd-$1"
state = "/run/containerd-$1"
grpc.address = "/run/containerd-$1/socket"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "docker.io/library/pause:latest"
cni.bin_dir = "/usr/lib/cni"
END
    daemon "containerd-$1" -p Type=notify containerd --config "containerd-$1.toml"
}

images() {
    docker commit --change 'CMD ["sleep", "infinity"]' "$(docker create "$tag")" pause
    docker tag "$tag" martlet:next
    runtime a
    docker save "$tag" martlet:next pause | ctr -a /run/containerd-a/socket -n k8s.io images import -
    systemctl stop docker.socket docker containerd containerd-a
    iptables -P FORWARD ACCEPT
    # Of a runtime's files, only the databases change in place.
    for node in "${nodes[@]:1}"; do
        cp -al /var/lib/containerd-a "/var/lib/containerd-$node"
        (cd /var/lib/containerd-a &&
            cp --parents --remove-destination ./*/*.db "/var/lib/containerd-$node")
    done
}

control_plane() {
    cp /share/bin/* /usr/local/bin
    ip link add node type dummy
    ip address add "$address/8" dev node
    ip link set node up
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out cert \
        -subj /CN=admin/O=system:masters -addext "subjectAltName=IP:$address"
    cat >"$config" <<END
apiVersion: v1
kind: Config
current-context: test
clusters: [{name: test, cluster: {server: "https://$address:6443", certificate-authority: $PWD/cert}}]
users: [{name: test, user: {client-certificate: $PWD/cert, client-key: $PWD/key}}]
contexts: [{name: test, context: {cluster: test, user: test, namespace: martlet}}]
END
    daemon store -p Type=notify -E MARTLET_IDLE_POLL=0 kvserver --data-dir /var/lib/store
    daemon apiserver kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address="$address" \
        --tls-cert-file=cert --tls-private-key-file=key --client-ca-file=cert \
        --kubelet-client-certificate=cert --kubelet-client-key=key --kubelet-preferred-address-types=InternalIP \
        --service-account-key-file=cert --service-account-signing-key-file=key --service-account-issuer=test \
        --service-cluster-ip-range=10.96.0.0/16 --feature-gates=PodTopologyLabelsAdmission=true \
        --disable-admission-plugins=TaintNodesByCondition --enable-priority-and-fairness=false
    eventually api /readyz
    local common=(--kubeconfig="$config" --leader-elect=false --secure-port=0)
    daemon scheduler kube-scheduler "${common[@]}"
    daemon controllers kube-controller-manager "${common[@]}" \
        --controllers=statefulset,endpointslice,disruption,job,cronjob,serviceaccount,namespace \
        --controllers=pvc-protection,persistentvolume-binder,deployment,replicaset
}

network() {
    modprobe br_netfilter
    echo '{"cniVersion": "1.0.0", "name": "pods", "type": "bridge", "isDefaultGateway": true, "hairpinMode": true,
        "ipam": {"type": "host-local", "subnet": "10.244.0.0/24"}}' >/etc/cni/net.d/pods.conf
    daemon proxy kube-proxy --kubeconfig="$config" --hostname-override=a
    printf '%s\n' '. {' 'kubernetes cluster.local in-addr.arpa {' "kubeconfig $config test" '}' \
        'template ANY ANY svc {' 'rcode NXDOMAIN' '}' '}' >Corefile
    daemon dns coredns
}

# As with a cloud's disks, a claim is bound when its pod is scheduled, and stays in that zone.
volumes() {
    cat <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: zonal, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
END
    for name in {a,b,c}{1..9}; do
        install -d -m 700 "/srv/$name/lost+found"
        cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: $name}
spec:
  capacity: {storage: 100Gi}
  accessModes: [ReadWriteOnce]
  storageClassName: zonal
  local: {path: /srv/$name}
  nodeAffinity:
    required:
      nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [${name:0:1}]}]}]
END
    done
}

kubelets() {
    local port=10260
    network
    for node; do
        runtime "$node"
        port=$((port + 1))
        cat >"kubelet-$node.yaml" <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd-$node/socket
port: $port
healthzPort: 0
tlsCertFile: cert
tlsPrivateKeyFile: key
authentication: {x509: {clientCAFile: cert}}
authorization: {mode: AlwaysAllow}
clusterDNS: [$address]
clusterDomain: cluster.local
podLogsDir: /var/log/pods-$node
localStorageCapacityIsolation: false
# Otherwise each kubelet would remove the pod cgroups of the others. Containers keep their limits.
cgroupsPerQOS: false
enforceNodeAllocatable: []
END
        # One at a time, because each binds the same path for device plugins.
        daemon "kubelet-$node" kubelet --config="kubelet-$node.yaml" --kubeconfig="$config" \
            --hostname-override="$node" --node-ip="$address" --root-dir="/var/lib/kubelet-$node" \
            --housekeeping-interval=1m
        eventually prints KubeletReady api "/api/v1/nodes/$node"
    done
}

start_nodes() {
    kubelets "${nodes[@]}"
    volumes | kubectl create --validate=false -f -
}

start_one_node() { kubelets a; }

"$@"
