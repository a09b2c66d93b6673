#!/usr/bin/env bash
# Installs the missing build dependencies, and each PACKAGE whose NEED is missing. As root, it does not ask.
# For other users, it prints the command to run, and exits with 2.
#   Scripts/install-packages.sh [--log FILE] [NEED=PACKAGE...]
# NEED is a command or an absolute path. --log writes apt-get's output to FILE; otherwise only errors are shown.
# Needs bash and coreutils.
set -euo pipefail

log=""
if [ "${1:-}" = --log ]; then
    log=${2:?--log needs a file}
    shift 2
fi

build=(/usr/include/lz4frame.h=liblz4-dev /usr/include/jemalloc/jemalloc.h=libjemalloc-dev
    /usr/include/zlib.h=zlib1g-dev /usr/include/yaml.h=libyaml-dev)
packages=()
for pair in "${build[@]}" "$@"; do
    need=${pair%%=*}
    case $need in
    /*) [ -e "$need" ] || packages+=("${pair#*=}") ;;
    *) command -v "$need" >/dev/null || packages+=("${pair#*=}") ;;
    esac
done
[ ${#packages[@]} -gt 0 ] || exit 0

if [ "$(id -u)" -ne 0 ]; then
    echo "sudo apt-get install -y ${packages[*]}"
    exit 2
fi
echo "installing ${packages[*]}"
if [ -n "$log" ]; then
    mkdir -p "$(dirname "$log")"
    exec >"$log" 2>&1
else
    exec >/dev/null
fi
apt-get update -q || exit 1
DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends "${packages[@]}" || exit 1
