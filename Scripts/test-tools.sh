#!/usr/bin/env bash
# Finds or installs the third-party programs that tests declare with `.needs(...)`.
#   Scripts/test-tools.sh check|install [TOOL...]      default: the tools of Scripts/test.sh --all
# If tools are still missing, it names each with the reason, and exits with 1.
set -euo pipefail
case ${1-} in -h | --help) sed -n '2,/^set/s/^# //p' "$0"; exit ;; esac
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
    [git]="git=git"
    [h2load]="h2load=nghttp2-client"
    [ip]="ip=iproute2"
    [jq]="jq=jq"
    [linters]="python3=python3 shellcheck=shellcheck /usr/bin/eslint=eslint"
    [openssl]="openssl=openssl"
    [packaging]="dpkg-shlibdeps=dpkg-dev systemd-analyze=systemd"
    [python3]="python3=python3"
    [pythonClients]="python3=python3"
    [xz]="xz=xz-utils"
    [zsh]="zsh=zsh"
)
(($#)) || set -- "${!debian[@]}" prometheus nginx

# Ends the attempt to provide a tool.
fail() { echo "$*" >&2; exit 1; }
may_install() { [ "$action" = install ] || fail "it is not installed; run Scripts/test-tools.sh install"; }

# The arguments are those of install-packages.sh.
from_debian() {
    local pair need
    for pair; do
        need=${pair%%=*}
        if [ -e "$need" ] || command -v "$need" >/dev/null; then continue; fi
        may_install
        Scripts/install-packages.sh "$@"
        [ -e "$need" ] || command -v "$need" >/dev/null ||
            fail "the package ${pair#*=} is installed, but does not provide $need on this system"
    done
}

# MODULES are imported from a virtual environment, which holds the PyPI packages that follow them.
from_pypi() {
    local venv=.build/$1-venv modules=$2
    "$venv/bin/python" -c "import $modules" 2>/dev/null && return
    may_install
    python3 -c 'import ensurepip' 2>/dev/null || Scripts/install-packages.sh ensurepip=python3-venv
    python3 -m venv "$venv"
    "$venv/bin/pip" install -q --disable-pip-version-check -c Scripts/python-constraints.txt "${@:3}"
}

# Installing these packages would start services, so they are only unpacked.
unpack() {
    local name=$1 program=$2 directory=$PWD/.build/test-$1 download
    [ -x "$directory/$program" ] && return
    may_install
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
    may_install
    conda=$(command -v micromamba || command -v mamba || command -v conda) ||
        fail "$program comes from conda-forge; install micromamba, mamba or conda"
    "$conda" create -y -q -p "$directory" --override-channels -c conda-forge "${@:3}"
}

provide() {
    local pairs
    read -r -a pairs <<<"${debian[$1]-}"
    from_debian "${pairs[@]}"
    case $1 in
    linters) from_pypi lint 'mypy, ruff' mypy ruff ;;
    pythonClients)
        from_pypi test \
            'dotenv, etcd3, etcd3gw, websocket, selenium, patroni.dcs.etcd3, opentelemetry.proto.trace.v1.trace_pb2' \
            grpcio etcd3 etcd3gw websocket-client selenium python-dotenv 'patroni[etcd3]' 'psycopg[binary]' \
            opentelemetry-proto
        ;;
    prometheus) unpack prometheus usr/bin/promtool ;;
    nginx) unpack nginx usr/sbin/nginx ;;
    haproxy)
        # Its libraries, without the package that would start it.
        from_debian /usr/share/doc/liblua5.3-0=liblua5.3-0 \
            /usr/share/doc/libopentracing-c-wrapper0=libopentracing-c-wrapper0
        unpack haproxy usr/sbin/haproxy
        ;;
    kubernetes) from_conda kubernetes kube-apiserver kubernetes-server=1.34 ;;
    kubectl) from_conda kubectl kubectl kubernetes-client=1.34 ;;
    kubelet) from_conda kubelet kubelet kubernetes-node=1.34 coredns ;;
    cyclonedx) from_pypi test-cyclonedx 'cyclonedx, jsonschema' 'cyclonedx-python-lib[json-validation]' ;;
    consul) from_conda consul consul consul prometheus traefik ;;
    lockPrograms) from_conda lock-programs vault vault=2.0 opentofu=1.11 postgresql=18 ;;
    consulClients) from_pypi test-consul 'consul, patroni, psycopg' py-consul patroni 'psycopg[binary]' ;;
    *) [ -n "${debian[$1]-}" ] || fail "there is no such tool" ;;
    esac
}

if [ "$action" = install ]; then
    # Test processes run concurrently, and each can ask for a tool.
    mkdir -p .build
    exec 9>.build/test-tools.lock
    flock 9
    # One call of apt-get is faster. If it fails, each tool tries again and reports its own reason.
    read -r -a pairs <<<"$(for tool; do printf '%s ' "${debian[$tool]-}"; done)"
    Scripts/install-packages.sh "${pairs[@]}" 2>/dev/null || true
fi

# `set -e` would have no effect in a subshell that is part of a condition.
set +e
status=0
for tool; do
    output=$(set -e; provide "$tool" 2>&1)
    result=$?
    if [ $result != 0 ]; then
        head -n -1 <<<"$output"
        echo "$tool is missing: $(tail -n 1 <<<"$output")"
        status=1
    fi
done
exit $status
