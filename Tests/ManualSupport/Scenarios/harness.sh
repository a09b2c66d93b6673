# shellcheck shell=bash
# Shared by all scenarios. ExampleSandbox copies these scripts and the manual's blocks (examples/)
# to a temporary directory, and rewrites the addresses and system paths in both.
: "${BASE_PORT:?run the scenarios through Scripts/test.sh}"
set -Eeuo pipefail

mkdir -p bin logs Scripts /etc/martlet /var/lib /run/
# Nothing listens at this reserved port, so a page must say where its members are.
export PATH="$HOME/bin:$PROGRAMS:$PATH" MARTLET_ENDPOINTS=http://127.0.0.1:$((BASE_PORT + 49)) ETCDCTL_API=3
client_urls=("" http://10.0.0.1:2379 http://10.0.0.2:2379 http://10.0.0.3:2379 http://10.0.0.4:2379 http://10.0.0.5:2379)
peer_urls=("" http://10.0.0.1:2380 http://10.0.0.2:2380 http://10.0.0.3:2380 http://10.0.0.4:2380 http://10.0.0.5:2380)
declare -A pids=()
round=0
# The limit of every wait, which only catches a hang.
hang_seconds=120
exec 3>&1

finish() {
    local code=$?
    exec >&3 2>&3
    stop "${!pids[@]}"
    if [ -d cluster ]; then Scripts/cluster.sh down || true; fi
    if [ "$code" != 0 ]; then
        tail -n 6 logs/* || true
        echo "round $round failed at: ${failure-the time limit}"
        echo "${unmet:+it timed out waiting for: $unmet; }the scripts are in Tests/ManualSupport/Scenarios"
    fi
}
trap finish EXIT
trap 'exit 143' TERM
trap 'failure="$BASH_COMMAND (lines $LINENO ${BASH_LINENO[*]} of ${BASH_SOURCE[*]})"' ERR

# twice FUNCTION: the second round runs on whatever the first left behind.
twice() { for round in 1 2; do "$1"; done; }

# block NAME: prints a block of the manual, and records its use.
block() {
    echo "$1" >>"used.$round"
    cat "examples/$1"
}

# example NAME [SED-SCRIPT]: runs a block in this shell, with its output in logs/NAME. The sed
# script fills in placeholders.
example() {
    block "$1" | sed "${2-}" >"$1.block"
    exec >"logs/$1" 2>&1
    # shellcheck source=/dev/null
    source "./$1.block"
    exec >&3 2>&3
}

# start NAME COMMAND...: runs a command in its own process group, with its output in logs/NAME.
start() {
    : >"logs/$1"
    setsid "${@:2}" >>"logs/$1" 2>&1 &
    pids[$1]=$!
}

# background NAME: starts a block that the reader would leave running in a terminal.
background() {
    block "$1" >"$1.block"
    # With a trap, the shell outlives its command, so `stop` returns only when that has exited.
    start "$1" bash -euo pipefail -c "trap exit TERM; source ./$1.block"
}

# join NAME: waits for a background command, which must succeed.
join() {
    wait "${pids[$1]}"
    unset "pids[$1]"
}

stop() {
    local name
    for name; do kill -- "-${pids[$name]}" 2>/dev/null || true; done
    for name; do join "$name" || true; done
}

eventually() {
    local deadline=$((SECONDS + hang_seconds))
    until "$@" >logs/eventually 2>&1; do
        ((SECONDS < deadline)) || { unmet=$*; return 1; }
        sleep 0.05
    done
}

printed() { grep -qF -- "$2" "logs/$1"; }
prints() { [[ $("${@:2}" 2>&1) == *"$1"* ]]; }
has_value() { [ "$(kvctl get "$1" --raw "${@:3}")" = "$2" ]; }
healthy() { kvctl "$@" endpoint health --wait "${hang_seconds}s"; }
fails() { ! "$@"; }
member_id() { kvctl member list | sed -n "s/, started, $1, .*//p"; }

# script PATH: creates an executable from stdin.
script() {
    { echo '#!/bin/bash' && cat; } >"$1"
    chmod +x "$1"
}

# member N FLAG...: starts the member of host N.
member() {
    start "n$1" kvserver --name "n$1" --data-dir "n$1" --listen-client-urls "${client_urls[$1]}" \
        --listen-peer-urls "${peer_urls[$1]}" "${@:2}"
}

# serving N...: waits until these members serve and vote in one cluster.
serving() {
    local n urls=""
    for n; do urls+=${urls:+,}${client_urls[n]}; done
    eventually healthy --endpoints "$urls"
    eventually fails prints '"isLearner":true' kvctl --endpoints "$urls" endpoint status -w json
}

single_member() {
    member "$1" --initial-cluster-wait=false
    healthy --endpoints "${client_urls[$1]}"
}

# Stands for a member at the default address, which the sandbox maps to another port.
local_member() {
    single_member 1
    export MARTLET_ENDPOINTS=http://localhost:2379
}

three_members() { echo "n1=${peer_urls[1]},n2=${peer_urls[2]},n3=${peer_urls[3]}"; }

# for_host N: adapts the first member's configuration file, on stdin, to another host.
for_host() {
    sed -e "/^name:/s/n1/n$1/" -e "/^data-dir:/s/\$/$1/" \
        -e "/^listen-client/s,://.*,${client_urls[$1]#http}," -e "/^listen-peer/s,://.*,${peer_urls[$1]#http},"
}

# The sandbox has one user.
script bin/sudo <<'END'
if [ "$1" = -u ]; then shift 2; fi
exec "$@"
END
script bin/install <<'END'
[ "${*:1:7}" = "-d -o martlet -g martlet -m 0700" ] && mkdir -p -m 0700 "$8"
END
script bin/systemctl <<<'echo "systemctl $*"'
script Scripts/cluster.sh <<'END'
exec "$REPOSITORY/Scripts/cluster.sh" "$@" --dir "$HOME/cluster" --base-port "$BASE_PORT" --bin "$PROGRAMS"
END
