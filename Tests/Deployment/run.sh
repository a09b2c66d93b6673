#!/usr/bin/env bash
# Tests the Debian packages on a system without Swift, and the static kvctl in other roots.
# Validates the SBOM, and runs fresh-machine.sh and guest/run.sh. Needs root.
#   Tests/Deployment/run.sh [DIRECTORY]
# DIRECTORY has the output of Scripts/package.sh; without it, the packages are built first.
set -euo pipefail
case ${1-} in -*) sed -n '2,5s/^# //p' "$0"; exit ;; esac
packages=$(realpath "${1:-$(dirname "${BASH_SOURCE[0]}")/../../.build-release}")
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
[ "$(id -u)" = 0 ] || { echo "run.sh: creating namespaces needs root; use sudo" >&2; exit 2; }

Scripts/install-packages.sh mmdebstrap=mmdebstrap cc=gcc
Scripts/test-tools.sh install ip openssl packaging python3 cyclonedx
(($#)) || Scripts/package.sh
compgen -G "$packages/martlet_*.deb" >/dev/null ||
    { echo "run.sh: $packages has no martlet_*.deb; run Scripts/package.sh" >&2; exit 2; }
export PYTHONPATH=$PWD/Tests/SystemTests/Python PYTHONDONTWRITEBYTECODE=1

work=$(mktemp -d)
trap 'rm -rf --one-file-system "$work"' EXIT
# Mounts and processes end with their namespaces.
isolated() { unshare --mount-proc --pid --kill-child "$@"; }
quietly() { "$@" >"$work/log" 2>&1 || { tail -n 30 "$work/log"; return 1; }; }

echo "bootstrapping Debian 12"
quietly unshare --mount mmdebstrap --variant=minbase bookworm "$work/debian" http://deb.debian.org/debian
mkdir "$work/small"
(cd "$work/small" && quietly apt-get -o APT::Sandbox::User=root download busybox-static musl)

status=0
Tests/Deployment/fresh-machine.sh || status=1
.build/test-cyclonedx-venv/bin/python Tests/Deployment/sbom.py "$packages" || status=1
python3 Tests/Deployment/broken_program.py "$packages" || status=1
isolated --net python3 Tests/Deployment/static_kvctl.py "$work/debian" "$work/small" "$packages" || status=1
isolated python3 Tests/Deployment/bare_debian.py "$work/debian" "$packages" || status=1
Tests/Deployment/guest/run.sh "$packages" || status=1
exit "$status"
