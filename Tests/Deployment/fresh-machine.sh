#!/usr/bin/env bash
# Runs the install steps of the test command in a new Debian 12 root that has only the packages of the
# official Swift image: from a source archive, and as root without CAP_SYS_ADMIN, as in a container.
# It builds nothing. The toolchain and the settings of apt and pip come from this machine. Needs root.
#   Tests/Deployment/fresh-machine.sh
set -euo pipefail
case ${1-} in -h | --help) sed -n '2,/^set/s/^# //p' "$0"; exit ;; esac
(($# == 0)) || { sed -n '2,5s/^# //p' "$0"; exit 64; }
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
[ "$(id -u)" = 0 ] || { echo "fresh-machine.sh: creating namespaces needs root; use sudo" >&2; exit 2; }
Scripts/install-packages.sh mmdebstrap=mmdebstrap

# What swift:6.3-bookworm adds to debian:12. Do not add what our scripts need: they must install it.
image_packages=(
    binutils ca-certificates gcc git less libc6-dev libcurl4-openssl-dev libedit-dev libicu-dev libncurses-dev
    libpython3-dev libsqlite3-dev libstdc++-12-dev libxml2-dev patch pkg-config tzdata uuid-dev
)

work=$(mktemp -d)
trap 'rm -rf --one-file-system "$work"' EXIT
root=$work/root

echo "bootstrapping Debian 12 with the packages of the Swift image"
apt-config dump Acquire::http Acquire::https Acquire::Check-Date Acquire::Check-Valid-Until >"$work/apt.conf"
# Without a Debian mirror on this machine, mmdebstrap uses its default.
# shellcheck disable=SC2016  # apt expands the format.
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
unshare --mount mmdebstrap --variant=minbase --include="${image_packages[*]}" --aptopt="$work/apt.conf" \
    bookworm "$root" ${mirror:+"$mirror"} </dev/null >"$work/log" 2>&1 || { tail -n 30 "$work/log"; exit 1; }
# As in Debian's image, packages start no services.
printf '#!/bin/sh\nexit 101\n' >"$root/usr/sbin/policy-rc.d"
chmod +x "$root/usr/sbin/policy-rc.d"

copy() { [ ! -f "$1" ] || install -D -m 644 "$1" "$root$2"; }
copy /etc/hosts /etc/hosts
copy /etc/pip.conf /etc/pip.conf
copy "${PIP_CONFIG_FILE:-$HOME/.config/pip/pip.conf}" /root/.config/pip/pip.conf
copy "${PIP_CERT:-${SSL_CERT_FILE:-/etc/ssl/certs/ca-certificates.crt}}" /etc/ssl/host.crt
environment=(CI=true HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin PIP_CERT=/etc/ssl/host.crt)
for name in PIP_INDEX_URL PIP_EXTRA_INDEX_URL PIP_TRUSTED_HOST PIP_DEFAULT_TIMEOUT {http,https,no}_proxy; do
    [ -z "${!name-}" ] || environment+=("$name=${!name}")
done

# The toolchain may be in /usr, whose other programs must stay off the PATH.
toolchain=$(Scripts/toolchain.sh)
mkdir "$root/toolchain" "$root/source"
for program in "$toolchain"/bin/{swift,clang}*; do ln -s "/toolchain/bin/${program##*/}" "$root/usr/local/bin"; done

tar --create --exclude=.git --exclude-from=.gitignore . | tar --extract --directory "$root/source"

# Mounts and processes end with their namespaces.
inside() {
    # shellcheck disable=SC2016  # The inner shell expands its arguments.
    unshare --mount --pid --kill-child sh -ec '
        mount --bind -o ro "$2" "$1/toolchain"
        mount --rbind /dev "$1/dev"
        mount -t proc proc "$1/proc"
        root=$1
        shift 2
        exec chroot "$root" setpriv --bounding-set=-sys_admin --inh-caps=-all env -i -C /source "$@"
    ' sh "$root" "$toolchain" "${environment[@]}" "$@"
}
step() {
    echo "$*"
    inside "$@" || { echo "fresh machine: $* failed with exit code $?" >&2; exit 1; }
}

step swift --version
step Scripts/test-tools.sh install
step Scripts/test-tools.sh check
step Scripts/lint.sh
echo "fresh machine: the test tools were installed, and lint passed"
