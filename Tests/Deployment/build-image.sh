#!/usr/bin/env bash
# Builds the Dockerfile's final stage without an engine or a registry: ROOT stands in for the Debian
# base image, and PACKAGES for the build stage. Writes OUT/root and OUT/config.json.
#   build-image.sh ROOT PACKAGES OUT
set -euo pipefail
base=$1 packages=$2 out=$3
repository=$(dirname "${BASH_SOURCE[0]}")/../..

mkdir -p "$out/context"
builder() { buildah --root "$out/storage" --runroot "$out/run" --storage-driver vfs "$@"; }

container=$(builder from scratch)
cp -a "$base/." "$(builder mount "$container")"
builder config --env PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$container"
builder commit --quiet --rm "$container" "$(sed -n 's/^FROM //p' "$repository/Dockerfile" | tail -n 1)"
builder build --isolation chroot --pull-never --build-context "packages=$packages" \
    --file "$repository/Dockerfile" --tag martlet "$out/context"
builder inspect --type image martlet >"$out/config.json"
mv "$(builder mount "$(builder from --pull-never martlet)")" "$out/root"
rm -rf "$out/storage"
