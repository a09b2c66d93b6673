#!/usr/bin/env bash
# Checks that two builds of kvsim give each seed the same trace hash, and find no violation.
#   compare-seeds.sh DIRECTORY DIRECTORY
set -euo pipefail

for seed in {1..20}; do
    first=$("$1/kvsim" replay "$seed") || { echo "$first"; exit 1; }
    second=$("$2/kvsim" replay "$seed") || { echo "$second"; exit 1; }
    [[ $first == *"trace hash"* && $first == "$second" ]] || { printf '%s: %s\n' "$1" "$first" "$2" "$second"; exit 1; }
    echo "$first"
done
