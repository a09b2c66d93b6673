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
    [age]="age=age"
    [browser]="chromium=chromium chromedriver=chromium-driver"
    [cc]="cc=gcc"
    [curl]="curl=curl"
    [dig]="dig=bind9-dnsutils"
    [etcdctl]="etcdctl=etcd-client"
    [git]="git=git"
    [h2load]="h2load=nghttp2-client"
    [ip]="ip=iproute2"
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

# Into DIRECTORY, downloads the Debian package with this name or apt pattern.
download_package() (
    cd "$1"
    fetch=(apt-get -qq -o APT::Sandbox::User=root download "$2")
    { "${fetch[@]}" 2>/dev/null && compgen -G '*.deb' >/dev/null; } || { apt-get update -qq && "${fetch[@]}"; }
)

# Installing these packages would start services, so they are only unpacked.
unpack() {
    local name=$1 program=$2 directory=$PWD/.build/test-$1 download
    [ -x "$directory/$program" ] && return
    may_install
    download=$(mktemp -d)
    download_package "$download" "$name"
    mkdir -p "$directory"
    dpkg -x "$download/$name"_*.deb "$directory"
    rm -r "$download"
}

# Installing Go takes half a minute, and lint needs only this program.
unpack_gofmt() {
    local program=$PWD/.build/test-gofmt download
    [ -x "$program" ] && return
    may_install
    download=$(mktemp -d)
    download_package "$download" '?reverse-depends(?exact-name(golang-go)) ?name(-go$)'
    # tar stops reading at the file, which ends dpkg-deb with an error.
    { dpkg-deb --fsys-tarfile "$download"/*.deb 2>/dev/null || true; } |
        tar -xO --occurrence --wildcards '*/bin/gofmt' >"$download/gofmt"
    install "$download/gofmt" "$program"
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

# Unpacks the sources of etcd's Go client, viper and their dependencies as a GOPATH, so that no module proxy is needed.
# They come from Debian 13, because Debian 12 has an older import path. The system's apt state does not change.
go_sources() {
    local directory=$PWD/.build/test-gopath state mirror apt package
    [ -d "$directory/src/github.com/spf13/viper" ] && return
    may_install
    rm -rf "$directory"
    state=$(mktemp -d -p "$PWD/.build")
    mkdir -p "$state"/{lists,archives}/partial
    # shellcheck disable=SC2016  # apt expands it.
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] ${mirror:-http://deb.debian.org/debian}" \
        trixie main >"$state/sources.list"
    apt=(apt-get -qq -o APT::Sandbox::User=root -o "Dir::State=$state" -o Dir::State::status=/dev/null
        -o "Dir::Cache=$state" -o "Dir::Etc::SourceList=$state/sources.list" -o Dir::Etc::SourceParts=/dev/null)
    "${apt[@]}" update
    "${apt[@]}" install --download-only --no-install-recommends golang-etcd-server-dev \
        golang-github-spf13-viper-dev
    for package in "$state"/archives/golang-*-dev_*.deb; do dpkg -x "$package" "$state/root"; done
    mv "$state/root/usr/share/gocode" "$directory"
    rm -r "$state"
}

provide() {
    local pairs
    read -r -a pairs <<<"${debian[$1]-}"
    from_debian "${pairs[@]}"
    case $1 in
    linters)
        from_pypi lint 'etcd3gw, mypy, ruff' mypy ruff -r Examples/python/requirements.txt
        unpack_gofmt
        ;;
    pythonExample) from_pypi test-example etcd3gw -r Examples/python/requirements.txt ;;
    recipes)
        from_pypi test-recipes 'fastapi, gunicorn, pydantic_settings, uvicorn, watchfiles' \
            fastapi gunicorn pydantic-settings uvicorn watchfiles
        ;;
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
    go)
        from_conda go go go-nocgo
        go_sources
        ;;
    kubernetes) from_conda kubernetes kube-apiserver kubernetes-server=1.34 ;;
    kubectl) from_conda kubectl kubectl kubernetes-client=1.34 ;;
    kubelet) from_conda kubelet kubelet kubernetes-node=1.34 coredns ;;
    cyclonedx) from_pypi test-cyclonedx 'cyclonedx, jsonschema' 'cyclonedx-python-lib[json-validation]' ;;
    consul) from_conda consul consul consul prometheus traefik ;;
    traefik) from_conda traefik traefik traefik ;;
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
