#!/usr/bin/env bash
# A Debian 13 guest under software emulation, without a network device. Debian 12's Docker lacks --build-context.
#   machine.sh DIR make              make the disks; needs root
#   machine.sh DIR boot              returns when the guest takes commands
#   machine.sh DIR run [COMMAND...]  run it as root, with its output and exit code; or a script from stdin
#   machine.sh DIR stop              shut down
#   machine.sh DIR cut               cut the power
# DIR/share is /share in the guest. /dev/vdb and /dev/vdc (4 KiB sectors) are blank, and lose their
# write cache in a cut. `run` exits with 124 after GUEST_TIMEOUT seconds (3600), and 125 if the guest is off.
# Needs mmdebstrap, e2fsprogs, qemu-system-x86 and nbdkit.
set -euo pipefail
usage() { sed -n '2,/^set/s/^# //p' "$0" >&2; exit 64; }
[[ ${2-} =~ ^(make|boot|run|stop|cut)$ ]] || usage
mkdir -p "$1/share/.jobs"
cd -P "$1"
limit=${GUEST_TIMEOUT:-3600}

fail() { echo "machine.sh: $2" >&2; exit "$1"; }
# The command line tells our process from a later one with the same ID.
alive() { grep -qsF "$PWD/$1.pid" "/proc/$(cat "$1.pid" 2>/dev/null)/cmdline"; }

guest_make() {
    [ ! -e root.img ] || fail 1 "$PWD already has a guest"
    local packages=(linux-image-amd64 systemd-sysv udev dbus zstd sudo procps iproute2 curl ca-certificates
        adduser libjemalloc2 libyaml-0-2 e2fsprogs xfsprogs python3 jq openssl bind9-dnsutils nginx haproxy
        ifupdown isc-dhcp-client dnsmasq-base
        docker.io docker-cli docker-buildx docker-compose apparmor containernetworking-plugins)
    rm -rf --one-file-system root
    apt-config dump Acquire::http Acquire::https Acquire::Check-Date Acquire::Check-Valid-Until >apt.conf
    # shellcheck disable=SC2016  # apt and the hook expand these.
    unshare --mount mmdebstrap --variant=apt --include="${packages[*]}" --aptopt="$PWD/apt.conf" \
        --dpkgopt=force-unsafe-io --setup-hook='mkdir -p "$1/etc/initramfs-tools/conf.d" && cd "$1" &&
            echo MODULES=list >etc/initramfs-tools/conf.d/small &&
            printf "%s\n" virtio_pci virtio_blk virtio_console ext4 9p 9pnet_virtio >etc/initramfs-tools/modules' \
        trixie root "$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)" \
        </dev/null >make.log 2>&1 || fail 1 "mmdebstrap failed; see $PWD/make.log"
    # Nothing in the guest names another machine.
    rm -f root/etc/apt/{sources.list,apt.conf.d/99mmdebstrap} root/etc/dpkg/dpkg.cfg.d/99mmdebstrap
    mkdir -p root/share root/etc/docker
    echo guest >root/etc/hostname
    echo '127.0.0.1 localhost guest' >root/etc/hosts
    echo 'nameserver 127.0.0.1' >root/etc/resolv.conf
    echo '{"dns": ["127.0.0.1"]}' >root/etc/docker/daemon.json
    echo 'share /share 9p trans=virtio,msize=512000 0 0' >root/etc/fstab
    install /dev/stdin root/usr/local/sbin/guest-jobs <<'END'
#!/bin/bash
while read -r job; do
    job=/share/.jobs/$job
    { bash "$job/script" </dev/null >"$job/out" 2>"$job/err"; echo $? >"$job/code"; } &
done </dev/virtio-ports/jobs
END
    printf '%s\n' '[Unit]' RequiresMountsFor=/share '[Service]' ExecStart=/usr/local/sbin/guest-jobs \
        Environment=HOME=/root WorkingDirectory=/root IgnoreSIGPIPE=no OOMPolicy=continue Restart=always \
        RestartSec=3 '[Install]' WantedBy=multi-user.target >root/etc/systemd/system/guest-jobs.service
    # Docker starts at its first use.
    # shellcheck disable=SC2016
    chroot root sh -ec 'systemctl enable guest-jobs; systemctl disable docker.service containerd nginx haproxy
        systemctl mask getty.target e2scrub_reap.service $(ls /etc/systemd/system/timers.target.wants)' 2>>make.log
    cp root/boot/vmlinuz-* kernel
    cp root/boot/initrd.img-* initrd
    mkfs.ext4 -q -d root root.img 10G >>make.log
    truncate -s 1G vdb.img vdc.img
    rm -rf --one-file-system root
}

guest_boot() {
    ! alive qemu || fail 1 "the guest is running"
    guest_cut
    rm -rf jobs.{in,out} vd?.socket share/.jobs/*
    mkfifo jobs.{in,out}
    local disks=() disk name faster=(mitigations=off no_timer_check cryptomgr.notests norandmaps init_on_alloc=0
        nowatchdog systemd.condition-needs-update=0 systemd.mask=apparmor.service systemd.default_timeout_start_sec=600)
    for disk in vdb:512 vdc:4096; do
        name=${disk%:*}
        # The image gets a write only when the guest flushes it.
        nbdkit --unix "$name.socket" --pidfile "$PWD/$name.pid" --filter=cache --filter=fua \
            file "$name.img" cache=writeback cache-min-block-size=4096 fuamode=discard >>nbdkit.log 2>&1
        disks+=(-drive "if=none,id=$name,format=raw,file=nbd:unix:$PWD/$name.socket"
            -device "virtio-blk,drive=$name,logical_block_size=${disk#*:},physical_block_size=4096")
    done
    # With -icount, the guest's clock counts instructions, so a slow host causes no timeouts or elections.
    qemu-system-x86_64 -accel tcg -icount shift=0 -nic none -nodefaults -display none -m 8G -cpu Nehalem \
        -kernel kernel -initrd initrd -serial file:console.log -device virtio-rng \
        -append "root=/dev/vda rw console=ttyS0 quiet systemd.show_status=1 ${faster[*]}" \
        -drive if=none,id=vda,format=raw,cache=unsafe,file=root.img -device virtio-blk,drive=vda "${disks[@]}" \
        -virtfs "local,path=$PWD/share,mount_tag=share,security_model=none" \
        -chardev pipe,id=jobs,path=jobs -device virtio-serial -device virtserialport,chardev=jobs,name=jobs \
        -daemonize -pidfile "$PWD/qemu.pid" || { guest_cut; exit 1; }
    guest_run true
}

guest_run() {
    local job end=$((SECONDS + limit)) code
    job=$(mktemp -d share/.jobs/XXXXXXXX)
    if (($#)); then printf '%q ' "$@"; else cat; fi >"$job/script"
    touch "$job"/{out,err}
    alive qemu || fail 125 "the guest is off"
    echo "${job##*/}" >jobs.in
    while [ ! -s "$job/code" ] && alive qemu && ((SECONDS < end)); do sleep 0.2; done
    cat "$job/out"
    cat "$job/err" >&2
    if [ ! -s "$job/code" ]; then
        alive qemu || fail 125 "the guest is off"
        fail 124 "the command still runs after $limit s"
    fi
    code=$(<"$job/code")
    rm -r "$job"
    return "$code"
}

guest_cut() {
    local name
    for name in qemu vdb vdc; do
        if alive "$name"; then kill -KILL "$(<"$name.pid")"; fi
        while alive "$name"; do sleep 0.1; done
    done
}

guest_stop() {
    local end=$((SECONDS + limit))
    (guest_run systemctl poweroff) &>/dev/null || true
    while alive qemu && ((SECONDS < end)); do sleep 0.5; done
    ! alive qemu || fail 124 "the guest has not stopped; see $PWD/console.log, or cut the power"
    guest_cut
}

"guest_$2" "${@:3}"
