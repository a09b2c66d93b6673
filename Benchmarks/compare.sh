#!/usr/bin/env bash
# Compares Martlet with etcd. It installs what it needs, alternates each workload between the two, and
# prints a table. All workloads take half an hour, and the release build takes at least as long.
#   Benchmarks/compare.sh [OPTION...]
# --list             list the workloads
# --only NAME        run only this workload, such as put-64x16 (repeatable)
# --rounds N         run each workload N times
# --kvserver FILE    use this kvserver instead of making a release build
# --etcd FILE        use this etcd instead of 3.5.1
# --before FILE      compare with this kvserver instead of etcd
# --skip-etcd        measure only Martlet
# --json FILE        save the results of all rounds
# --svg FILE         save a chart of the throughput
# --base-port PORT   use 200 ports, starting at PORT
set -euo pipefail
case " $* " in
*" -h "* | *" --help "*) sed -n '2,/^set/s/^# \{0,1\}//p' "$0"; exit ;;
esac
here=$PWD
cd "$(dirname "${BASH_SOURCE[0]}")/.."

Scripts/install-packages.sh h2load=nghttp2-client openssl=openssl

Benchmarks/install-etcd.sh

# Files that the options name are looked for where the command was given.
root=$PWD
venv=$root/.build-compare/venv
cd "$here"
PYTHONPATH=$root/Benchmarks exec "$venv/bin/python" -m compare --root "$root" --venv "$venv" "$@"
