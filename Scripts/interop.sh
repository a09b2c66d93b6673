#!/usr/bin/env bash
# Tests Martlet with third-party programs, which it installs under the build directories:
#   - kube-apiserver on a Martlet cluster
#   - the same TLS cases on etcd and Martlet, and a migration from etcd to Martlet and back
#   - the same API cases on Consul and kvagent, and Consul's clients and users of its locks on kvagent
#   - the HTTP/1 cases of kvserver and kvagent on etcd and Consul
#   - the Go and Python examples, and the recipe for pydantic-settings
#   - deliveries to Traefik, nginx, HAProxy, gunicorn, viper and watchfiles, under load
#   - as root, also the Debian package, the image and the manifests
# Usage: Scripts/test.sh --interop [--released DIR]
# With --released, the deliveries also run with the last release's programs in DIR, and must not be worse.
# MARTLET_TEST_PROGRAMS names a directory with kvserver, kvctl and kvagent; otherwise they are built.
# MARTLET_TEST_PACKAGES names a directory with the output of Scripts/package.sh; otherwise that runs.
set -euo pipefail
usage() { sed -n '2,/^set/s/^# //p' "$0"; }
released=
case $#:${1-} in
0:) ;;
2:--released)
    released=$(realpath -e "$2")
    for program in kvserver kvctl kvagent; do
        [ -x "$released/$program" ] || { echo "$2 has no program $program" >&2; exit 64; }
    done
    ;;
*:-h | *:--help) usage; exit ;;
*) usage >&2; exit 64 ;;
esac
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# The settings of `cluster.sh env` would point the clients at the user's own cluster.
unset "${!ETCD@}" "${!CONSUL_@}" MARTLET_ENDPOINTS MARTLET_CACERT

Scripts/install-packages.sh curl=curl openssl=openssl

Scripts/test-tools.sh install kubernetes consul consulClients lockPrograms haproxy nginx traefik go pythonExample \
    recipes dig
kubernetes=$PWD/.build/test-kubernetes
consul=$PWD/.build/test-consul
Benchmarks/install-etcd.sh
etcd=.build-compare/venv/bin

programs=${MARTLET_TEST_PROGRAMS:-.build/release}
if [ -z "${MARTLET_TEST_PROGRAMS:-}" ]; then Scripts/build.sh kvserver kvctl kvagent; fi

failed=()
export PYTHONPATH=$PWD/Tests/SystemTests/Python:$PWD/Scripts
check() { "${python:-python3}" -B "Tests/SystemTests/Python/$1" "${@:2}" || failed+=("$*"); }
tls_table() {
    check tls/table.py "$etcd/etcd" "$etcd/etcdctl" "$@"
    check tls/table.py "$programs/kvserver" "$programs/kvctl" "$@"
}

check etcd_api/kube_apiserver.py "$programs" "$kubernetes/bin/kube-apiserver"
tls_table
if unshare -rnm true 2>/dev/null; then
    tls_table --reverse-dns
else
    echo "skipped: reverse DNS names need user namespaces"
fi

check etcd_api/round_trip.py "$programs" "$etcd"
check etcd_api/round_trip.py "$programs" "$etcd" 100000 1000000

if Scripts/go-example.sh vet && Scripts/go-example.sh build -o "$PWD/.build/test-go-example"; then
    python=.build/test-example-venv/bin/python check etcd_api/languages.py "$programs" .build/test-go-example
else
    failed+=(Examples/go)
fi
PATH=$PWD/.build/test-recipes-venv/bin:$PATH check programs/recipes.py "$programs"
check real_programs/check_report.py
python3 -B -m real_programs "$programs" ${released:+--released "$released"} || failed+=(real_programs)

check http1/contract.py consul "$consul/bin/consul"
check http1/contract.py etcd "$etcd/etcd"

check consul_api/contract.py consul "$consul/bin/consul"
check consul_api/contract.py martlet "$programs"
check consul_api/check_contract.py consul "$consul/bin/consul"
check consul_api/on_etcd.py "$programs" "$etcd/etcd"
check consul_api/lock_contract.py consul "$consul/bin/consul"
check consul_api/lock_contract.py martlet "$programs"
python=.build/test-consul-venv/bin/python check consul_api/lock_programs.py "$programs" "$consul/bin/consul" \
    .build/test-lock-programs/bin
python=.build/test-consul-venv/bin/python check consul_api/clients.py "$programs" "$consul/bin" \
    "$PWD/.build/test-haproxy/usr/sbin/haproxy" "$PWD/.build/test-nginx/usr/sbin/nginx"

if [ "$(id -u)" = 0 ]; then
    Tests/Deployment/run.sh ${MARTLET_TEST_PACKAGES:+"$MARTLET_TEST_PACKAGES"} || failed+=(Tests/Deployment/run.sh)
else
    echo "skipped: the package, image and manifest tests need root"
fi

if [ ${#failed[@]} -gt 0 ]; then
    printf 'failed: %s\n' "${failed[@]}"
    exit 1
fi
echo "all interoperability tests passed"
