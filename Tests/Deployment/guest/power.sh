#!/usr/bin/env bash
# Power cuts under acknowledged writes. Each disk has a cluster of one, so no peer or other flush can hide a loss.
# shellcheck source=/dev/null
source "${0%/*}/common.sh"
declare -A disks=([ext4]=vdb [xfs]=vdc) hosts=([ext4]=127.0.0.2 [xfs]=127.0.0.3)
ledger=${0%/*}/ledger.py

start() {
    for name in "${!disks[@]}"; do
        mount --mkdir "/dev/${disks[$name]}" "/mnt/$name"
        # Snapshots are frequent, so that a cut can interrupt one.
        systemd-run -u "$name" -p Type=notify kvserver --data-dir "/mnt/$name/data" --snapshot-count "${snapshot_count:-100}" \
            --listen-client-urls "http://${hosts[$name]}:2379" --listen-peer-urls "http://${hosts[$name]}:2380"
        kvctl --endpoints "${hosts[$name]}:2379" endpoint health --wait 1m
    done
}

prepare() {
    install_package
    for name in "${!disks[@]}"; do "mkfs.$name" -q "/dev/${disks[$name]}"; done
    sync
    start
}

has_lines() { (($(wc -l <"$1") >= $2)); }

# Returns while the writers run, after COUNT writes with these sizes. The host has each line of /share at once.
write_values() {
    local count=$1
    local -A goals
    shift
    for name in "${!disks[@]}"; do
        touch "/share/$name"
        goals[$name]=$(($(wc -l <"/share/$name") + count))
        systemd-run -u "write-$name" python3 "$ledger" write "${hosts[$name]}" "/share/$name" "$@"
    done
    for name in "${!disks[@]}"; do eventually has_lines "/share/$name" "${goals[$name]}"; done
    for name in "${!disks[@]}"; do systemctl is-active "write-$name"; done
}

write() { write_values 500 9 600 5000; }

# Whether the active segment was allocated without writing it. The last file is its successor.
is_allocated() {
    local segments=("/mnt/$1/data"/log-*)
    prints unwritten filefrag -v "${segments[-2]}"
}

# After a whole segment of large values, new segments are only allocated, unless a snapshot has freed one.
write_large() {
    for name in "${!disks[@]}"; do systemctl stop "$name" && umount "/mnt/$name"; done
    snapshot_count=100000 start
    write_values 100 100000
    for name in "${!disks[@]}"; do eventually is_allocated "$name"; done
}

expect_lost() {
    start
    for name in "${!disks[@]}"; do
        result=$(python3 "$ledger" check "${hosts[$name]}" "/share/$name")
        echo "$name: $result"
        [[ $result =~ ^lost\ $1 ]]
    done
}

nothing_is_lost() { expect_lost 0; }

# The control: the kernel sends no flush to a disk that it believes to have no cache.
drop_flushes() {
    sync
    for disk in "${disks[@]}"; do echo 'write through' >"/sys/block/$disk/queue/write_cache"; done
}

writes_are_lost() { expect_lost '[1-9]'; }

"$@"
