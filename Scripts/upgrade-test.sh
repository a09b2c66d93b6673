#!/usr/bin/env bash
# Tests the upgrade from the previous release to this checkout, on three members under load:
#   1. Upgrade two members, and roll them back.
#   2. Upgrade all three with the cluster version held, and roll them back. Meanwhile, upgrade an agent,
#      roll it back and upgrade it again, on one state directory.
#   3. Upgrade all three. If that raises the cluster version, they must reject the old release.
# No acknowledged write may be lost, and all members must end with the same data.
#   Scripts/upgrade-test.sh [--bin DIR] [--released DIR] [--base-port PORT]
# --bin DIR          use this checkout's prebuilt kvserver, kvctl and kvagent in DIR
# --released DIR     use the release's prebuilt kvserver and kvagent in DIR
# --base-port PORT   use ports starting at PORT
# Without prebuilt programs, each build takes about 10 minutes the first time.
set -euo pipefail

# The previous release, and the newest cluster version that it supports.
release=1d0bbdcc version=8
new="" prebuilt=""
port=24700
while (($#)); do
    case $1 in
    -h | --help) sed -n '2,/^set/s/^# \{0,1\}//p' "$0"; exit ;;
    --bin) new=$(realpath -e "${2:?--bin needs a directory}") ;;
    --released) prebuilt=$(realpath -e "${2:?--released needs a directory}") ;;
    --base-port) port=${2:?--base-port needs a port} ;;
    *) echo "upgrade-test.sh: unknown option $1; see --help" >&2; exit 64 ;;
    esac
    shift 2
done
cd "$(dirname "${BASH_SOURCE[0]}")/.."
folder=$PWD/.build-upgrade

# Puts the release's server and agent beside today's kvctl, which is the client of both.
prepare() {
    local built=${prebuilt:-$folder/$release} program
    rm -rf "$folder/released"
    mkdir -p "$folder/released"
    if [ -z "$prebuilt" ] && [ ! -e "$built/kvagent" ]; then
        git worktree remove --force "$folder/source" 2>/dev/null || true
        git worktree add --force --detach "$folder/source" "$release"
        for program in kvserver kvagent; do
            swift build -c release --product "$program" --package-path "$folder/source"
            install -D "$folder/source/.build/release/$program" "$built/$program"
        done
        git worktree remove --force "$folder/source"
    fi
    cp "$built/kvserver" "$built/kvagent" "$folder/released"
    ln -sf "$new/kvctl" "$folder/released/kvctl"
}

cluster() { local bin=$1; shift; Scripts/cluster.sh "$@" --dir "$folder/cluster" --base-port "$port" --bin "$bin"; }

# Writes until the file `stop` is there; notes what was acknowledged.
write() {
    local number=0
    while [ ! -e "$folder/cluster/stop" ]; do
        number=$((number + 1))
        if kvctl put "upgrade/$1/$number" "$number" >/dev/null 2>>"$folder/cluster/refused"; then
            echo "upgrade/$1/$number" >>"$folder/cluster/acknowledged.$1"
        fi
    done
}

roll() {
    local name=$1 bin=$2 node
    shift 2
    for node in "$@"; do
        cluster "$bin" stop "$node" >/dev/null
        cluster "$bin" start "$node" >/dev/null
        echo "n$node runs $name"
    done
}

# Waits up to 10 s until a log of the cluster matches a pattern.
await() {
    for _ in $(seq 100); do
        if grep -qs "$1" "$folder"/cluster/*.log; then return; fi
        sleep 0.1
    done
    echo "no log contains: $1" >&2
    return 1
}

# Upgrades all members while one of them holds the cluster version, and rolls all of them back.
hold_and_roll_back() {
    local node
    MARTLET_MAX_CLUSTER_VERSION=$version MARTLET_SNAPSHOT_COUNT=20 roll "this checkout, held at $version" "$new" 1
    MARTLET_SNAPSHOT_COUNT=20 roll "this checkout" "$new" 2 3
    # Each member leads once, and writes a snapshot that the release must read.
    for node in 1 2 3; do
        kvctl move-leader "$(kvctl member list | sed -n "s/, started, n$node, .*//p")" >/dev/null
        for _ in $(seq 25); do kvctl lease grant 600 >/dev/null; done
    done
    kvctl lease list | grep -x '[0-9a-f]*' | sort >"$folder/cluster/leases"
    [ "$(wc -l <"$folder/cluster/leases")" = 75 ]
    kvctl endpoint status -w json | grep -o '"clusterVersion":[0-9]*' | sort -u | grep -x ".*:$version"
    python3 -B Tests/SystemTests/Python/agent_upgrade.py "$folder/released/kvagent" "$new" "$MARTLET_ENDPOINTS"
    roll "$1" "$folder/released" 3 2 1
    [ "$(comm -23 "$folder/cluster/leases" <(kvctl lease list | sort))" = "" ]
}

expect_rejection() {
    await "cluster version raised to $newest"
    cluster "$new" stop 1 >/dev/null
    cluster "$folder/released" start 1 >/dev/null 2>&1 || true
    # The others reject it, unless it has already stopped at its own log.
    await "runs a release that does not support cluster version $newest\|has gone on to version $newest"
    echo "$1 is rejected"
    cluster "$new" stop 1 >/dev/null 2>&1 || true
    cluster "$new" start 1 >/dev/null
}

verify() {
    local count lost states
    sort "$folder"/cluster/acknowledged.* >"$folder/cluster/acknowledged"
    kvctl get upgrade/ --prefix --keys-only | grep . | sort >"$folder/cluster/there"
    count=$(wc -l <"$folder/cluster/acknowledged")
    lost=$(comm -23 "$folder/cluster/acknowledged" "$folder/cluster/there" | wc -l)
    # Each answers from its own state.
    states=$(for node in 0 1 2; do
        kvctl get --prefix upgrade/ --endpoints "127.0.0.1:$((port + 10 * node))" | sha256sum
    done | sort -u | wc -l)
    echo "$1: $count writes acknowledged, $lost lost;" \
        "$(wc -l <"$folder/cluster/refused") lines of errors; $states state(s) on 3 members"
    sort "$folder/cluster/refused" | uniq -c
    [ "$lost" = 0 ] && [ "$states" = 1 ]
}

upgrade_from() (
    rm -rf "$folder/cluster"
    trap 'touch "$folder/cluster/stop"; wait; cluster "$new" down >/dev/null' EXIT
    cluster "$folder/released" up >/dev/null
    eval "$(cluster "$new" env | grep '^export')"
    write a & write b &
    roll "this checkout" "$new" 1 2
    roll "$1" "$folder/released" 2 1
    hold_and_roll_back "$1"
    roll "this checkout" "$new" 1 2 3
    if ((newest > version)); then
        expect_rejection "$1"
    else
        roll "$1" "$folder/released" 1
    fi
    touch "$folder/cluster/stop"
    wait
    verify "$1"
)

# The cluster version that this checkout supports, from the log of a new cluster.
newest_version() (
    rm -rf "$folder/cluster"
    trap 'cluster "$new" down >/dev/null' EXIT
    cluster "$new" up >/dev/null && await "cluster version raised" &&
        sed -n 's/.*cluster version raised to \([0-9]*\).*/\1/p' "$folder"/cluster/*.log | tail -1
)

if [ -z "$new" ]; then
    Scripts/build.sh kvserver kvctl kvagent
    new=$PWD/.build/release
fi
mkdir -p "$folder"
newest=$(newest_version)
prepare
upgrade_from "$release"
