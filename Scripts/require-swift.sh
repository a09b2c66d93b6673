#!/usr/bin/env bash
# Fails without a Swift that is as new as Package.swift demands, before a build that cannot succeed.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

minimum=$(sed -n '1s/.*swift-tools-version: *//p' Package.swift)
fail() { echo "Martlet needs Swift $minimum or later, but $1; install a toolchain from swift.org" >&2; exit 1; }

command -v swift >/dev/null || fail "swift is not on PATH"
output=$(swift --version 2>&1) || true
version=$(sed -nE 's/.*Swift version ([0-9]+(\.[0-9]+)*).*/\1/p' <<<"$output")
# Debian's python3-swiftclient has a command of this name too.
[ -n "$version" ] || fail "$(command -v swift) reports no Swift version (${output%%$'\n'*})"
printf '%s\n' "$minimum" "$version" | sort --version-sort --check=quiet || fail "$(command -v swift) is $version"
