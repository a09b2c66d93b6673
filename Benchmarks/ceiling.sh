#!/usr/bin/env bash
# Compares Martlet with the highest throughput that this machine allows. It runs the same load on three
# members, and on minimal servers that do only the unavoidable network and disk I/O (Ceiling/ceiling.c).
# Takes five minutes, plus the build.
#   Benchmarks/ceiling.sh [--rounds N] [--kvserver ABSOLUTE_PATH]
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

Scripts/install-packages.sh h2load=nghttp2-client
# For etcdctl, which compacts between rounds.
Benchmarks/install-etcd.sh
gcc -O2 -Wall -Wextra -Werror -o .build-compare/ceiling Benchmarks/Ceiling/ceiling.c

cd Benchmarks
exec python3 -m compare.ceiling --root .. "$@"
