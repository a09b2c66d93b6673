#!/usr/bin/env bash
# Finds or installs the foreign programs that tests declare with `.needs(...)`.
#   Scripts/test-tools.sh check|install [TOOL...]      without a tool: those of the ordinary suite
# `check` changes nothing, and exits with 1 if a tool is missing.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

action=${1-}
[[ $action == check || $action == install ]] || { sed -n '2,4s/^# //p' Scripts/test-tools.sh >&2; exit 64; }
shift

# COMMAND=DEBIAN-PACKAGE for each tool that is installed system-wide.
declare -A debian=(
    [browser]="chromium=chromium chromedriver=chromium-driver"
    [cc]="cc=gcc"
    [curl]="curl=curl"
    [dig]="dig=bind9-dnsutils"
    [etcdctl]="etcdctl=etcd-client"
    [h2load]="h2load=nghttp2-client"
    [ip]="ip=iproute2"
    [openssl]="openssl=openssl"
    [packaging]="dpkg-shlibdeps=dpkg-dev systemd-analyze=systemd"
    [python3]="python3=python3"
    [xz]="xz=xz-utils"
)
(($#)) || set -- "${!debian[@]}" pythonClients prometheus nginx

pip_install() {
    python3 -m venv "$1"
    "$1/bin/pip" install -q -c Scripts/python-constraints.txt "${@:2}"
}

python_clients() {
    local venv=.build/test-venv
    "$venv/bin/python" -c 'import dotenv, etcd3, etcd3gw, websocket, selenium, patroni.dcs.etcd3
import opentelemetry.proto.trace.v1.trace_pb2' 2>/dev/null && return
    [ "$action" = install ] || exit 1
    echo "installing the Python clients"
    pip_install "$venv" grpcio etcd3 etcd3gw websocket-client selenium python-dotenv \
        'patroni[etcd3]' 'psycopg[binary]' opentelemetry-proto
}

# Installing these packages would start services, so they are only unpacked.
unpack() {
    local name=$1 program=$2 directory=$PWD/.build/test-$1 download
    [ -x "$directory/$program" ] && return
    [ "$action" = install ] || exit 1
    echo "unpacking $name"
    download=$(mktemp -d)
    (
        cd "$download"
        fetch=(apt-get -qq -o APT::Sandbox::User=root download "$name")
        "${fetch[@]}" 2>/dev/null || { apt-get update -qq && "${fetch[@]}"; }
    )
    mkdir -p "$directory"
    dpkg -x "$download/$name"_*.deb "$directory"
    rm -r "$download"
}

# PROGRAM comes with the conda-forge packages that follow it.
from_conda() {
    local directory=$PWD/.build/test-$1 program=$2 conda
    [ -x "$directory/bin/$program" ] && return
    [ "$action" = install ] || exit 1
    conda=$(command -v micromamba || command -v mamba || command -v conda) || {
        echo "$program comes from conda-forge; install micromamba, mamba or conda" >&2
        exit 2
    }
    echo "installing ${*:3}"
    "$conda" create -y -q -p "$directory" --override-channels -c conda-forge "${@:3}"
}

consul_clients() {
    local venv=.build/test-consul-venv
    "$venv/bin/python" -c 'import consul, patroni, psycopg' 2>/dev/null && return
    [ "$action" = install ] || exit 1
    pip_install "$venv" py-consul patroni 'psycopg[binary]'
}

cyclonedx() {
    local venv=.build/test-cyclonedx-venv
    "$venv/bin/python" -c 'import cyclonedx, jsonschema' 2>/dev/null && return
    [ "$action" = install ] || exit 1
    pip_install "$venv" 'cyclonedx-python-lib[json-validation]'
}

packages=()
for tool; do
    read -r -a pairs <<<"${debian[$tool]-}"
    packages+=("${pairs[@]}")
done
if [ "$action" = install ]; then Scripts/install-packages.sh "${packages[@]}"; fi
for pair in "${packages[@]}"; do command -v "${pair%%=*}" >/dev/null; done

for tool; do
    case $tool in
    pythonClients) python_clients ;;
    prometheus) unpack prometheus usr/bin/promtool ;;
    nginx) unpack nginx usr/sbin/nginx ;;
    haproxy)
        # Its libraries, without the package that would start it.
        [ "$action" = check ] || Scripts/install-packages.sh /usr/share/doc/liblua5.3-0=liblua5.3-0 \
            /usr/share/doc/libopentracing-c-wrapper0=libopentracing-c-wrapper0
        unpack haproxy usr/sbin/haproxy
        ;;
    kubernetes) from_conda kubernetes kube-apiserver kubernetes-server=1.34 ;;
    kubectl) from_conda kubectl kubectl kubernetes-client=1.34 ;;
    compose) from_conda compose docker-compose docker-compose ;;
    cyclonedx) cyclonedx ;;
    consul) from_conda consul consul consul prometheus traefik ;;
    lockPrograms) from_conda lock-programs vault vault=2.0 opentofu=1.11 postgresql=18 ;;
    consulClients) consul_clients ;;
    *) [ -n "${debian[$tool]-}" ] || { echo "test-tools.sh: unknown tool $tool" >&2; exit 64; } ;;
    esac
done
