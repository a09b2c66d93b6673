#!/usr/bin/env bash
# Tests the package on real platforms, each in a new copy of an emulated guest. Needs root.
#   Tests/Deployment/guest/run.sh PACKAGES [systemd|upgrade|power|docker|kubernetes|application]...
# PACKAGES is a directory with the output of Scripts/package.sh.
# MARTLET_TEST_GUEST names the directory for disks and logs (default: .build-guest).
# Its path must be short, without commas.
# MARTLET_TEST_RELEASED names the .build/release of a checkout of 0.11.0; otherwise that release is built.
set -euo pipefail
case ${1-} in -h | --help) sed -n '2,/^set/s/^# //p' "$0"; exit ;; esac
usage() { sed -n '2,/^set/s/^# //p' "$0" >&2; exit 64; }
compgen -G "${1-}/martlet_*.deb" >/dev/null || usage
packages=$(realpath "$1")
shift
(($#)) || set -- systemd upgrade power docker kubernetes application
for part; do [[ $part =~ ^(systemd|upgrade|power|docker|kubernetes|application)$ ]] || usage; done
[ "$(id -u)" = 0 ] || { echo "run.sh: making the guest needs root; use sudo" >&2; exit 2; }
here=$(realpath "$(dirname "${BASH_SOURCE[0]}")")
work=$(realpath -m "${MARTLET_TEST_GUEST:-$here/../../../.build-guest}")
released=${MARTLET_TEST_RELEASED:+$(realpath "$MARTLET_TEST_RELEASED")}
cd "$here/../../.."
Scripts/install-packages.sh mmdebstrap=mmdebstrap mkfs.ext4=e2fsprogs qemu-system-x86_64=qemu-system-x86 nbdkit=nbdkit cc=gcc

guest() { "$here/machine.sh" "$work/$part" "$@"; }

# Runs functions of SCRIPT.sh in the guest.
steps() {
    local script=$1 step start
    for step in "${@:2}"; do
        start=$SECONDS
        guest run <<<"bash /share/source/Tests/Deployment/guest/$script.sh $step >>/share/log 2>&1" ||
            { tail -n 60 "$share/log"; echo "$part: $step failed; see $share/log"; return 1; }
        echo "$part: $step passed in $((SECONDS - start)) s"
    done
}

test_systemd() {
    steps systemd install_package bootstrap backups agent hot_reload notifications real_haproxy watch_restart
    guest stop
    guest boot
    steps systemd late_dhcp other_directory journal removal
}

test_upgrade() {
    compgen -G "$work/released/martlet_*.deb" >/dev/null || "$here/released-package.sh" "$work/released" "$released"
    cp -r "$work/released" "$share"
    steps systemd upgrade
}

test_power() {
    steps power prepare
    for phase in write write write_large; do
        steps power "$phase"
        guest cut
        guest boot
        steps power nothing_is_lost
    done
    steps power drop_flushes write
    guest cut
    guest boot
    steps power writes_are_lost
}

# The guest reaches no registry or mirror, so the base image is made here, with the package's dependencies.
build_image() {
    if [ ! -e "$work/debian.tar" ]; then
        # shellcheck disable=SC2016  # apt and the hook expand these.
        unshare --mount mmdebstrap --quiet --variant=apt --include=age,ca-certificates,adduser,libjemalloc2,libyaml-0-2 \
            --aptopt="$work/machine/apt.conf" --customize-hook='cd "$1" && rm -r usr/share/doc/* usr/share/locale/* &&
                : >etc/apt/sources.list && : >etc/apt/apt.conf.d/99mmdebstrap' bookworm "$work/partial.tar" \
            "$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)" </dev/null
        mv "$work/partial.tar" "$work/debian.tar"
    fi
    cp "$work/debian.tar" "$share"
    steps docker image
}

build_shop() { cc -O2 -static -s "$here/shop.c" -o "$share/shop"; }

test_docker() {
    build_shop
    build_image
    steps docker single_member first_process arbitrary_user other_image compose
}

share_kubernetes() {
    Scripts/test-tools.sh install kubernetes kubectl kubelet
    install -D -t "$share/bin" .build/test-kubernetes/bin/kube-{apiserver,controller-manager,scheduler} \
        .build/test-kubectl/bin/kubectl .build/test-kubelet/bin/{kubelet,kube-proxy,coredns}
    dpkg-deb --fsys-tarfile "$packages"/martlet_*.deb | tar -xC "$share" --strip-components=2 ./usr/bin/kv{server,ctl}
}

test_kubernetes() {
    share_kubernetes
    build_image
    steps cluster images control_plane start_nodes
    steps kubernetes install_base deleted_pod rolling_update backup uninstall
    steps kubernetes certificates install_tls backup restore lost_volume eviction scaling
}

test_application() {
    share_kubernetes
    build_shop
    dpkg-deb --fsys-tarfile "$packages"/martlet-static_*.deb | tar -xC "$share" --strip-components=4 ./usr/lib/martlet/kvctl
    steps cluster control_plane start_one_node
    steps application images member deploy_reloading good_reload rejected_reload
    steps application deploy_plain good_rollout loopback_rollout broken_rollout evicted_rollout
    steps application deploy good_change new_image two_replicas loopback_value broken_value hanging_value crashing_value
    steps application evicted_pod rotated_secret slow_start ignored_probe
}

mkdir -p "$work"
exec 9>"$work/lock"
flock --nonblock 9 || { echo "run.sh: another run uses $work" >&2; exit 2; }
if ! cmp -s "$here/machine.sh" "$work/machine/made-by"; then
    echo "making the guest"
    rm -rf --one-file-system "$work/machine"
    "$here/machine.sh" "$work/machine" make
    cp "$here/machine.sh" "$work/machine/made-by"
fi

trap 'guest cut' EXIT
for part; do
    share=$work/$part/share
    rm -rf "${work:?}/$part"
    cp -r --sparse=always "$work/machine" "$work/$part"
    install -D -m 644 -t "$share/source/.build-release" "$packages"/martlet{,-static}_*.deb
    cp -r --parents .dockerignore Dockerfile compose.yaml Packaging docs/{guides,reference} Tests/Deployment/guest "$share/source"
    guest boot
    "test_$part"
    guest cut
    rm "$work/$part"/*.img
done
echo "guest: $* passed"
