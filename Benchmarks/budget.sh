#!/usr/bin/env bash
# Profiles a put with `perf`, and prints its CPU time by step and by member.
#   Benchmarks/budget.sh                  use 64 connections with 16 streams each
#   Benchmarks/budget.sh --connections 8 --streams 16 --requests 100000
#   Benchmarks/budget.sh --kvserver FILE  use this kvserver (an absolute path) instead of making a release build
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

Scripts/install-packages.sh h2load=nghttp2-client perf=linux-perf

cd Benchmarks
exec python3 -m compare.budget --root .. "$@"
