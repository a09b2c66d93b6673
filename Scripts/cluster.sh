#!/usr/bin/env bash
# Some kvservers on this machine, three at first: starts them, shows them, kills them, brings them back.
# Needs bash, coreutils, find and /proc.
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
"$root/Scripts/require-linux.sh"
dir="$root/.martlet"
base_port=""
bin=""
size=3
max_nodes=9
wait_seconds=60
restore_flags=()
tls=no
agent=no

usage() {
    cat <<'TEXT'
Usage: Scripts/cluster.sh COMMAND [--dir DIR] [--base-port PORT] [--bin DIR]

  up             build if needed, start the stopped members, and wait until all serve
  down           stop the agent and all members (SIGTERM), keep the data
  status         show each member's pid, role, term, revision, lag, size, URL
  kill N...      send SIGKILL to members; N is a number, a name such as n2, leader or follower
  stop N...      send SIGTERM to members
  start N...     restart stopped members
  add            add a member, up to 9
  remove N       remove a member and delete its data
  replace N      simulate a lost disk: kill a member, delete its data, and add a replacement
  restore FILE   create the cluster from a Martlet or etcd backup, or from a stopped member's
                 data directory; fails if the cluster already has data
  logs N         follow a member's log
  env            print shell settings: eval "$(Scripts/cluster.sh env)"
                 they put kvctl on PATH, set its endpoints, and enable tab completion
  clean          delete data and logs; fails while members are running
  drill [NAME]   inject faults into a separate scratch cluster and check its guarantees;
                 `drill --help` lists the drills and their options

  --dir DIR         where data, logs and pid files are kept    (default: .martlet)
  --bin DIR         use the prebuilt programs in DIR, until the next `up`    (default: build them)
  --agent           with `up` or `restore`: also run a kvagent with the Consul API, until `clean`.
                    It serves HTTP on 8500 and DNS on 8600 (or PORT+7 and PORT+8), and reads
                    DIR/agent/config. kill, stop, start and logs accept `agent` for N

Options for a new cluster (the first `up`, or `restore`), which apply until `clean`:
  --size N          create N members    (default: 3)
  --base-port PORT  serve clients on PORT, PORT+10, PORT+20 and so on; each peer port is one higher
                    (default: clients 2379 22379 32379 and so on, peers 2380 22380 32380)
  --tls             use TLS for clients and between members, with a CA and certificates that
                    `kvctl tls` creates in DIR/tls. The port above each peer port then serves
                    metrics and health checks without TLS

Options for `restore`:
  --without-users, --skip-hash-check    see `kvctl snapshot restore --help`
TEXT
}

say() { printf '%s\n' "$*"; }
die() { printf 'cluster.sh: %s\n' "$*" >&2; exit 1; }
warn() { say "cluster.sh: warning: $*" >&2; }
misuse() { say "cluster.sh: $*" >&2; exit 64; }

# --- names, ports, files ------------------------------------------------------------------------

client_port() {
    if [ -n "$base_port" ]; then echo $((base_port + 10 * ($1 - 1))); return; fi
    case $1 in
    1) echo 2379 ;;
    [2-6]) echo "${1}2379" ;;
    *) echo "1${1}379" ;;  # There is no port 72379.
    esac
}
peer_port() { echo $(($(client_port "$1") + 1)); }
# Bash has no TLS, so this script asks a member with TLS at a plaintext port for metrics.
metrics_port() { if [ "$(scheme)" = https ]; then echo $(($(client_port "$1") + 2)); else client_port "$1"; fi; }
# A cluster keeps what it began with.
scheme() { if [ -e "$dir/tls/ca.pem" ]; then echo https; else echo http; fi; }
client_url() { echo "$(scheme)://127.0.0.1:$(client_port "$1")"; }
peer_url() { echo "$(scheme)://127.0.0.1:$(peer_port "$1")"; }
agent_http_port() { if [ -n "$base_port" ]; then echo $((base_port + 7)); else echo 8500; fi; }
agent_dns_port() { if [ -n "$base_port" ]; then echo $((base_port + 8)); else echo 8600; fi; }
has_agent() { [ $agent = yes ] || [ -d "$dir/agent/state" ]; }
# These take a node's number, or "agent".
name() { if [ "$1" = agent ]; then echo agent; else echo "n$1"; fi; }
pid_file() { echo "$dir/$(name "$1").pid"; }
log_file() { echo "$dir/$(name "$1").log"; }
# Which nodes there are, one a line: as many as the first start made, until one is added or removed.
nodes() { if [ -f "$dir/nodes" ]; then cat "$dir/nodes"; else seq 1 "$size"; fi; }
set_nodes() {
    mkdir -p "$dir"
    printf '%s\n' "$@" | sort -n >"$dir/nodes.new"
    mv "$dir/nodes.new" "$dir/nodes"
}
# A node that came to a cluster which was there already.
joined_file() { echo "$dir/n$1.joined"; }
endpoints() {
    local list="" n
    for n in $(nodes); do list="$list,$(client_url "$n")"; done
    echo "${list#,}"
}
bin() { echo "${bin:-$root/.build/release}"; }

# A process is ours if the pid file names its pid and its start time: pids are used again.
start_time() {
    local stat threads=("/proc/$1/task/"*)
    stat=$(cat "/proc/$1/stat" 2>/dev/null) || return 1
    stat=${stat##*) }
    # shellcheck disable=SC2086
    set -- $stat
    # It ended, and nobody has asked for its exit code yet. While it has other threads, it is still
    # ending, and its sockets may be open.
    if [ "$1" = Z ] && [ ${#threads[@]} -le 1 ]; then return 1; fi
    echo "${20}"
}
running_pid() {
    local pid started
    [ -f "$(pid_file "$1")" ] || return 1
    read -r pid started <"$(pid_file "$1")" || return 1
    [ "$(start_time "$pid")" = "$started" ] || return 1
    echo "$pid"
}

# Who listens on a port: the process whose descriptors hold the socket that /proc/net/tcp lists.
port_holder() {
    local hex inode="" pid descriptor fields command
    printf -v hex ':%04X' "$1"
    while read -r -a fields; do
        if [[ ${fields[1]} == *"$hex" && ${fields[3]} == 0A ]]; then inode=${fields[9]}; fi
    done < <(cat /proc/net/tcp /proc/net/tcp6 2>/dev/null)
    [ -n "$inode" ] || return 1
    descriptor=$(find /proc/[0-9]*/fd -lname "socket:\[$inode\]" -print -quit 2>/dev/null) || true
    if [ -n "$descriptor" ]; then
        pid=${descriptor%/fd/*}
        command=$(tr '\0' ' ' <"$pid/cmdline")
        echo "pid ${pid#/proc/} (${command:0:60})"
        return 0
    fi
    echo "a process of another user"
}

# --- building -----------------------------------------------------------------------------------

build() {
    local programs=(kvserver kvctl)
    if has_agent; then programs+=(kvagent); fi
    "$root/Scripts/build.sh" "${programs[@]}"
}

# --- TLS ----------------------------------------------------------------------------------------

make_authority() {
    [ ! -e "$dir/tls/ca.pem" ] || return 0
    local n
    for n in $(seq 1 "$max_nodes"); do
        [ ! -e "$dir/n$n" ] || die "the members in $dir were created without TLS; to migrate them, see docs/guides/rotation.md"
    done
    "$(bin)/kvctl" tls ca --dir "$dir/tls" >/dev/null
}

make_certificate() {
    [ ! -e "$dir/tls/members/n$1/member.pem" ] || return 0
    "$(bin)/kvctl" tls member "n$1" localhost 127.0.0.1 --dir "$dir/tls" >/dev/null
}

# One word a line. Clients need only the CA's certificate; members show one another their own.
tls_flags() {
    local own="$dir/tls/members/n$1/member"
    printf '%s\n' --cert-file "$own.pem" --key-file "$own.key" --peer-cert-file "$own.pem" --peer-key-file "$own.key" \
        --peer-trusted-ca-file "$dir/tls/ca.pem" --listen-metrics-urls "http://127.0.0.1:$(metrics_port "$1")"
}

# --- nodes --------------------------------------------------------------------------------------

initial_cluster() {
    local list="" n
    for n in $(nodes); do list="$list,n$n=$(peer_url "$n")"; done
    echo "${list#,}"
}

# A running member keeps its ports, and the data of several members has their peers' URLs.
ports_are_fixed() {
    local n
    for n in $(nodes); do
        if running_pid "$n" >/dev/null; then return 0; fi
        if [ -e "$dir/n$n" ] && [ "$(nodes | wc -l)" -gt 1 ]; then return 0; fi
    done
    return 1
}

# The file is empty for the default ports. Clusters of earlier releases have none.
recall_ports() {
    [ -f "$dir/base-port" ] || return 0
    local saved
    saved=$(<"$dir/base-port")
    if [ -z "$base_port" ]; then
        base_port=$saved
    elif [ "$base_port" != "$saved" ] && ports_are_fixed; then
        die "the cluster in $dir has its first member on port ${saved:-2379}, and cannot move;" \
            "omit --base-port, or create another cluster with --dir"
    fi
}

# Checks every port before any member starts, so that the user can still choose others.
claim_ports() {
    local n
    for n in "$@"; do
        running_pid "$n" >/dev/null || require_member_ports "$n"
    done
    if has_agent && ! running_pid agent >/dev/null; then require_agent_ports; fi
    mkdir -p "$dir"
    if [ -n "$base_port" ] || ! ports_are_fixed; then echo "$base_port" >"$dir/base-port"; fi
}

require_member_ports() { require_ports "member $1" "$(client_port "$1")" "$(peer_port "$1")" "$(metrics_port "$1")"; }
require_agent_ports() { require_ports "the agent" "$(agent_http_port)" "$(agent_dns_port)"; }

# require_ports OWNER PORT...
require_ports() {
    local port holder tries remedy="use --base-port"
    for port in "${@:2}"; do
        # A process that was killed a moment ago is still letting go of its ports.
        tries=0
        while holder=$(port_holder "$port"); do
            tries=$((tries + 1))
            if [ $tries -gt 20 ]; then
                if ports_are_fixed; then remedy="create another cluster with --dir and --base-port"; fi
                die "port $port of $1 is held by $holder; stop it or $remedy"
            fi
            sleep 0.1
        done
    done
}

# The end of a log, without the lines from before a start by this command.
declare -A log_start=()
last_lines() { tail -c "+$((${log_start[$1]-0} + 1))" "$(log_file "$1")" | tail -n 20; }

# spawn N|agent COMMAND...
spawn() {
    [ -x "$2" ] || die "$2 is missing; pass --bin, or build it with: Scripts/cluster.sh up$options"
    log_start[$1]=$(stat -c %s "$(log_file "$1")" 2>/dev/null || echo 0)
    # Job control gives the process a group of its own: Ctrl-C and a closing terminal
    # don't reach it.
    set -m
    # A process that crashes keeps its ports until its backtrace is written; names take seconds.
    SWIFT_BACKTRACE="${SWIFT_BACKTRACE:-enable=yes,symbolicate=off,registers=none,color=no}" \
        nohup "${@:2}" </dev/null >>"$(log_file "$1")" 2>&1 &
    local pid=$!
    set +m
    disown "$pid"
    echo "$pid $(start_time "$pid" || echo gone)" >"$(pid_file "$1")"
}

# Nodes that ran already.
found=""
launch() {
    local n=$1 state=new
    if [ -e "$(joined_file "$n")" ]; then state=existing; fi
    if running_pid "$n" >/dev/null; then
        found="$found $n"
        return
    fi
    require_member_ports "$n"
    mkdir -p "$dir"
    local security=()
    if [ "$(scheme)" = https ]; then
        make_certificate "$n"
        mapfile -t security < <(tls_flags "$n")
    fi
    # Each member's web UI may read the others' status. The second variable selects doctor's advice.
    local origins
    origins=$(endpoints)
    MARTLET_CORS=${MARTLET_CORS-${ETCD_CORS-$origins,${origins//127.0.0.1/localhost}}} \
        STARTED_BY_CLUSTER_SH=1 spawn "$n" "$(bin)/kvserver" --name "n$n" --data-dir "$dir/n$n" \
        --listen-client-urls "$(client_url "$n")" --advertise-client-urls "$(client_url "$n")" \
        --listen-peer-urls "$(peer_url "$n")" --initial-advertise-peer-urls "$(peer_url "$n")" \
        --initial-cluster "$(initial_cluster)" --initial-cluster-state $state \
        ${security[@]+"${security[@]}"}
}

# http_get PORT PATH prints the response, and fails unless its status is 200.
http_get() (
    local response
    exec 3<>"/dev/tcp/127.0.0.1/$1" || exit
    printf 'GET %s HTTP/1.1\r\nHost: 127.0.0.1:%s\r\nConnection: close\r\n\r\n' "$2" "$1" >&3
    response=$(timeout 2 cat <&3) || true
    [[ $response == "HTTP/1.1 200 "* ]] && echo "$response"
) 2>/dev/null

# Asks one member without the environment's login, so that it never prompts for a password.
member_ctl() {
    env -u MARTLET_USER -u MARTLET_PASSWORD -u ETCDCTL_USER -u ETCDCTL_PASSWORD "$(bin)/kvctl" \
        --endpoints "$(client_url "$1")" --dial-timeout 1s --command-timeout 2s "${@:2}" </dev/null 2>/dev/null
}

# Whether a linearizable read succeeds; `endpoint health` also fails while an alarm is active. The
# probe needs no login. kvctl reaches members that lack the probe.
member_serves() {
    http_get "$(metrics_port "$1")" /readyz/linearizable_read ||
        member_ctl "$1" get --prefix --count-only health
} >/dev/null

wait_ready() {
    local deadline=$((SECONDS + wait_seconds)) n ended
    for n in "$@"; do
        ended=no
        until member_serves "$n"; do
            # It was being killed when it was taken for one that runs.
            if [ $ended = no ] && [[ " $found " == *" $n "* ]] && ! running_pid "$n" >/dev/null
            then
                ended=yes
                launch "$n"
            fi
            if ! running_pid "$n" >/dev/null || [ $SECONDS -ge $deadline ]; then
                printf 'cluster.sh: member %s does not serve; its last lines:\n' "$n" >&2
                last_lines "$n" >&2 || true
                exit 1
            fi
            sleep 0.1
        done
    done
}

# with_role ROLE prints the leader, or a follower that is not in `picked`.
picked=()
with_role() {
    local n
    for n in $(nodes); do
        running_pid "$n" >/dev/null || continue
        [[ $1 = leader || " ${picked[*]} " != *" $n "* ]] || continue
        if [ "$(member_role "$n")" = "$1" ]; then echo "$n"; return; fi
    done
    die "the cluster has no $1; see: Scripts/cluster.sh status$options"
}

pick() {
    case ${1:-} in
    leader | follower) with_role "$1" ;;
    n[1-9]) pick "${1#n}" ;;
    [1-9]) nodes | grep -qx "$1" || die "there is no member $1; the members are $(node_list)"; echo "$1" ;;
    *) die "name a member: $(node_list), leader or follower" ;;
    esac
}

pick_process() { if [ "${1:-}" = agent ] && has_agent; then echo agent; else pick "$@"; fi; }

# Sets `picked` before anything is done: a mistake then changes nothing, and "leader" does not move.
pick_processes() {
    local word n
    for word in "${arguments[@]:-}"; do
        n=$(pick_process "$word")
        [[ " ${picked[*]} " == *" $n "* ]] || picked+=("$n")
    done
}

# signal_processes SIGNAL VERB
signal_processes() {
    local n
    pick_processes
    for n in "${picked[@]}"; do running_pid "$n" >/dev/null || die "member $n is not running"; done
    for n in "${picked[@]}"; do
        signal_node "$n" "$1"
        say "$(name "$n") $2; restart it with: Scripts/cluster.sh start $n$options"
    done
}

# All members start before any is awaited, because they may need each other for a quorum.
start_processes() {
    local n
    pick_processes
    for n in "${picked[@]}"; do [ "$n" = agent ] || launch "$n"; done
    for n in "${picked[@]}"; do
        if [ "$n" = agent ]; then start_agent; else wait_ready "$n"; fi
        say "$(name "$n") is running"
    done
}

signal_node() {
    local n=$1 signal=$2 pid tries=0
    pid=$(running_pid "$n") || die "member $n is not running"
    kill "-$signal" "$pid"
    while running_pid "$n" >/dev/null; do
        tries=$((tries + 1))
        [ $tries -le 200 ] || die "member $n (pid $pid) ignores SIG$signal"
        sleep 0.05
    done
    rm -f "$(pid_file "$n")"
}

node_list() { nodes | paste -sd ' ' | sed 's/ /, /g'; }

# --- agent --------------------------------------------------------------------------------------

# The catalog answers once the agent has read the services from the cluster.
agent_serves() { http_get "$(agent_http_port)" /v1/catalog/services >/dev/null; }

# With a login, the Consul API needs a token and a key prefix, which only its user can choose.
# The agent may still start during an outage, from its cache.
require_open_cluster() {
    local n
    for n in $(nodes); do
        if running_pid "$n" >/dev/null && member_serves "$n"; then
            member_ctl "$n" get --prefix --count-only /services/ --dial-timeout "${wait_seconds}s" \
                --command-timeout "${wait_seconds}s" >/dev/null ||
                die "the members are running, but this script's agent cannot log in." \
                    "Disable authentication, or run kvagent yourself (docs/guides/consul.md):" \
                    "then omit --agent, and delete $dir/agent/state if it exists"
            return
        fi
    done
}

start_agent() {
    if ! running_pid agent >/dev/null; then
        [ -x "$(bin)/kvagent" ] || die "$(bin)/kvagent is missing; build it, or omit --bin"
        require_agent_ports
        require_open_cluster
        mkdir -p "$dir"/agent/{state,config/{services,templates,ports}}
        spawn agent "$(bin)/kvagent" --endpoints "$(endpoints)" --node local --address 127.0.0.1 \
            --config "$dir/agent/config" --state "$dir/agent/state" --consul-api \
            --http "127.0.0.1:$(agent_http_port)" --dns "127.0.0.1:$(agent_dns_port)"
    fi
    local deadline=$((SECONDS + wait_seconds))
    until agent_serves; do
        if ! running_pid agent >/dev/null || [ $SECONDS -ge $deadline ]; then
            last_lines agent >&2 || true
            die "the agent does not serve; its log is in $(log_file agent)"
        fi
        sleep 0.1
    done
}

# --- members ------------------------------------------------------------------------------------

ctl() { "$(bin)/kvctl" --endpoints "$(endpoints)" --command-timeout 10s "$@"; }

# A node gets its vote when it has caught up; only then may the next change follow.
wait_vote() {
    local deadline=$((SECONDS + wait_seconds))
    until [[ $(member_role "$1") =~ ^(leader|follower)$ ]]; do
        [ $SECONDS -lt $deadline ] || die "member $1 is not a voter after $wait_seconds s; see $(log_file "$1")"
        sleep 0.1
    done
}

member_id() { ctl member list | sed -n "s/^\([0-9a-f]*\), started, n$1, .*/\1/p"; }

forget_node() { rm -rf "$dir/n$1" "$(log_file "$1")" "$(pid_file "$1")" "$(joined_file "$1")"; }

add_node() {
    local n=1 present
    present=$(nodes)
    while grep -qx "$n" <<<"$present"; do n=$((n + 1)); done
    [ "$n" -le "$max_nodes" ] || die "the cluster already has the maximum of $max_nodes members"
    forget_node "$n"
    ctl member add "n$n" --peer-urls="$(peer_url "$n")" >/dev/null
    # shellcheck disable=SC2086
    set_nodes $present "$n"
    touch "$(joined_file "$n")"
    launch "$n"
    wait_ready "$n"
    wait_vote "$n"
    say "n$n is running as a voter at $(client_url "$n")"
}

remove_node() {
    local n=$1 id pid tries=0
    id=$(member_id "$n")
    # Without an id it was removed otherwise.
    if [ -n "$id" ]; then ctl member remove "$id" >/dev/null; fi
    # It hears of it and ends by itself.
    while pid=$(running_pid "$n"); do
        tries=$((tries + 1))
        [ $tries -le 200 ] || die "n$n (pid $pid) was removed but has not exited; see $(log_file "$n")"
        sleep 0.05
    done
    # shellcheck disable=SC2046
    set_nodes $(nodes | grep -vx "$n")
    forget_node "$n"
    say "n$n was removed, and its data was deleted"
}

replace_node() {
    local n=$1 output="$dir/replace.out" replacing other others=0 all
    all=$(nodes | wc -l)
    for other in $(nodes); do
        if [ "$other" != "$n" ] && running_pid "$other" >/dev/null && [ -n "$(member_state "$other")" ]; then
            others=$((others + 1))
        fi
    done
    [ $((2 * others)) -gt "$all" ] ||
        die "without n$n, only $others of $all members are running, which is no quorum; start the others before you delete its data"
    # Like the replacement, this needs the root role if authentication is enabled.
    ctl user list >/dev/null || die "n$n cannot be replaced, and keeps its data"
    if running_pid "$n" >/dev/null; then signal_node "$n" KILL; fi
    rm -rf "$dir/n$n"
    touch "$(joined_file "$n")"
    say "n$n was killed, and its data was deleted"
    : >"$output"
    ctl member replace "n$n" >"$output" &
    replacing=$!
    # It says how to start the new one, and waits for it.
    until grep -q ETCD_INITIAL_CLUSTER_STATE "$output"; do
        kill -0 $replacing 2>/dev/null || { wait $replacing || exit 1; }
        sleep 0.05
    done
    launch "$n"
    wait $replacing
    rm -f "$output"
}

restore_cluster() {
    local source=$1 n
    [ -n "$source" ] || die "restore needs a snapshot or a stopped member's data directory"
    for n in $(seq 1 "$max_nodes"); do
        ! running_pid "$n" >/dev/null || die "member $n is running; first run: Scripts/cluster.sh down$options"
        [ ! -e "$dir/n$n" ] ||
            die "$dir/n$n has data; first run: Scripts/cluster.sh clean$options, or choose another --dir"
    done
    # shellcheck disable=SC2046
    claim_ports $(seq 1 "$size")
    # shellcheck disable=SC2046
    set_nodes $(seq 1 "$size")
    if ! "$(bin)/kvctl" snapshot restore "$source" --name n1 --data-dir "$dir/n1" --no-fence \
        --initial-cluster "$(initial_cluster)" ${restore_flags[@]+"${restore_flags[@]}"} \
        >"$dir/restore.out"; then
        rm -f "$dir/nodes" "$dir/restore.out"
        exit 1
    fi
    sed '/^$/,$d' "$dir/restore.out"
    rm -f "$dir/restore.out"
    # The others get everything from the first.
    for n in $(nodes); do touch "$(joined_file "$n")"; done
    for n in $(nodes); do launch "$n"; done
    # shellcheck disable=SC2046
    wait_ready $(nodes)
    for n in $(nodes); do wait_vote "$n"; done
}

# --- status -------------------------------------------------------------------------------------

# Zeros are left out of the JSON, as etcdctl does.
json_field() {
    local pattern="\"$2\":\"?([0-9]+)"
    if [[ $1 =~ $pattern ]]; then echo "${BASH_REMATCH[1]}"; else echo 0; fi
}
leads() {
    local leader
    leader=$(json_field "$1" leader)
    [ "$leader" != 0 ] && [ "$leader" = "$(json_field "$1" member_id)" ]
}

metric() { sed -n "s/^$2 //p" <<<"$1"; }

# Prints a member's role, term, revision and applied index. As in member_serves, there are two ways
# to ask: the status needs a login if authentication is enabled, and the metrics do not.
member_state() {
    local text role=follower
    if text=$(member_ctl "$1" endpoint status -w json); then
        if leads "$text"; then role=leader; fi
        if [[ $text == *'"isLearner":true'* ]]; then role=learner; fi
        echo "$role $(json_field "$text" raftTerm) $(json_field "$text" revision)" \
            "$(json_field "$text" raftAppliedIndex)"
    elif text=$(http_get "$(metrics_port "$1")" /metrics); then
        if [ "$(metric "$text" etcd_server_is_leader)" = 1 ]; then role=leader; fi
        if [ "$(metric "$text" etcd_server_is_learner)" = 1 ]; then role=learner; fi
        echo "$role $(metric "$text" martlet_raft_term) $(metric "$text" martlet_revision)" \
            "$(metric "$text" etcd_server_proposals_applied_total)"
    fi
}
member_role() { member_state "$1" | cut -d ' ' -f 1; }

show_status() {
    local n pid role term revision highest=0 applied
    local -a states=()
    for n in $(nodes); do
        states[n]=$(member_state "$n")
        applied=${states[n]##* }
        if [ "${applied:-0}" -gt "$highest" ]; then highest=$applied; fi
    done
    printf '%-6s %-8s %-9s %5s %9s %5s %9s  %s\n' member pid role term revision lag size URL
    for n in $(nodes); do
        pid=$(running_pid "$n") || pid=-
        if [ -z "${states[n]}" ]; then
            role=$([ "$pid" = - ] && echo stopped || echo starting)
            printf '%-6s %-8s %-9s %5s %9s %5s %9s  %s\n' "n$n" "$pid" "$role" - - - - \
                "$(client_url "$n")"
            continue
        fi
        read -r role term revision applied <<<"${states[n]}"
        printf '%-6s %-8s %-9s %5s %9s %5s %9s  %s\n' "n$n" "$pid" "$role" "$term" "$revision" \
            "$((highest - applied))" "$(du -sh "$dir/n$n" 2>/dev/null | cut -f1)" "$(client_url "$n")"
    done
    if has_agent; then show_agent; fi
    show_quorum "${states[@]}"
}

# Takes the state of each member.
show_quorum() {
    local state voters=0 present=0
    for state; do
        [[ $state != learner* ]] || continue
        voters=$((voters + 1))
        [ -z "$state" ] || present=$((present + 1))
    done
    if ((2 * present <= voters)); then
        say "no quorum: $present of $voters members respond; start the others with: Scripts/cluster.sh up$options"
    elif [[ $* != *leader* ]]; then
        say "no leader: requests wait for an election"
    fi
}

show_agent() {
    local pid role=running
    pid=$(running_pid agent) || { pid=-; role=stopped; }
    printf '%-6s %-8s %-9s %5s %9s %5s %9s  %s\n' agent "$pid" "$role" - - - - \
        "http://127.0.0.1:$(agent_http_port), DNS on port $(agent_dns_port)"
}

# --- drills -------------------------------------------------------------------------------------

# Scripts/drill parses its own arguments. A later --dir or --bin overrides the defaults here.
drill() {
    python3 -c 'import sys; sys.exit(sys.version_info < (3, 11))' 2>/dev/null ||
        { say "cluster.sh: drills need Python 3.11 or later; install python3" >&2; exit 2; }
    if [ -n "$base_port" ] || [ "$tls $agent $size" != "no no 3" ]; then
        say "cluster.sh: a drill creates its own cluster; omit --base-port, --size, --tls and --agent" >&2
        exit 64
    fi
    local run=(env "PYTHONPATH=$root/Scripts" python3 -BP -m drill --dir "$dir" --bin "$(bin)" "$@")
    local word builds=yes etcd=no
    [ -z "$bin" ] || builds=no
    for word; do
        case $word in
        --bin | --bin=* | -h | --help) builds=no ;;
        --etcd | --etcd=*) etcd=yes ;;
        clients | clients-* | rolling-change | life-cycle) agent=yes ;;
        esac
    done
    # The client drills run kvctl and kvagent against etcd too.
    [ $etcd = no ] || [ $agent = yes ] || builds=no
    if [ $builds = yes ]; then
        "${run[@]}" --check-arguments
        build || exit 2
        if [[ " $* " == *" life-cycle "* ]]; then "$root/Scripts/build.sh" greeter || exit 2; fi
    fi
    exec "${run[@]}"
}

# --- commands -----------------------------------------------------------------------------------

command=""
arguments=()
creation_flags=()
while [ $# -gt 0 ]; do
    case $1 in
    --dir) dir=${2:?--dir needs a folder}; shift 2 ;;
    --base-port) base_port=${2:?--base-port needs a number}; shift 2 ;;
    --bin) bin=${2:?--bin needs a folder}; shift 2 ;;
    --tls) tls=yes; creation_flags+=("$1"); shift ;;
    --agent) agent=yes; creation_flags+=("$1"); shift ;;
    --size) size=${2:?--size needs a number}; creation_flags+=("$1"); shift 2 ;;
    --without-users | --skip-hash-check) restore_flags+=("$1"); shift ;;
    -h | --help) usage; exit 0 ;;
    -*) usage >&2; exit 64 ;;
    *)
        if [ -z "$command" ] && [ "$1" = drill ]; then drill "${@:2}"; fi
        if [ -z "$command" ]; then command=$1; else arguments+=("$1"); fi
        shift
        ;;
    esac
done
argument=${arguments[0]-}
case $command in
down) ((${#arguments[@]} == 0)) || misuse "down stops all members; for only some, use: stop ${arguments[*]}" ;;
up) ((${#arguments[@]} == 0)) || misuse "up starts all members; use start N for one, or --size N for their number" ;;
status | add | env | clean) ((${#arguments[@]} == 0)) || misuse "$command takes no argument; omit: ${arguments[*]}" ;;
remove | replace | restore | logs) ((${#arguments[@]} <= 1)) || misuse "$command takes one argument at a time" ;;
restart) misuse "there is no restart; use stop N and start N, or down and up" ;;
pause | partition) misuse "only drills inject that fault; see: Scripts/cluster.sh drill --help" ;;
esac
if [[ $command != up && $command != restore ]] && ((${#creation_flags[@]})); then
    warn "${creation_flags[*]} is meant for up and restore"
fi
if [ "$command" != restore ] && ((${#restore_flags[@]})); then warn "${restore_flags[*]} is meant for restore"; fi
case $dir in /*) ;; *) dir="$PWD/$dir" ;; esac
case $bin in "" | /*) ;; *) bin="$PWD/$bin" ;; esac
case $size in [1-9]) ;; *) die "--size must be from 1 to $max_nodes" ;; esac
if [ -n "$base_port" ] && ! [[ $base_port =~ ^[1-9][0-9]{0,4}$ && $base_port -le 65534 ]]; then
    die "--base-port must be a number from 1 to 65534"
fi
case $command in down | clean) ;; *) recall_ports ;; esac
if [[ $command != up && $command != restore && -z $bin && -f $dir/programs ]]; then bin=$(<"$dir/programs"); fi
if [[ $command == up && ${creation_flags[*]} == *--size* ]] && compgen -G "$dir/n[1-9]" >/dev/null; then
    wanted=$size
    size=3
    [ "$wanted" = "$(nodes | wc -l)" ] || warn "--size does not change an existing cluster; use add or remove"
fi
# For the commands that this script suggests.
options=""
[ "$dir" = "$root/.martlet" ] || printf -v options ' --dir %q' "$dir"
[ -z "$bin" ] || printf -v options '%s --bin %q' "$options" "$bin"
# For kvctl, which this script asks.
if [ "$(scheme)" = https ]; then export MARTLET_CACERT="$dir/tls/ca.pem"; fi

prepare() {
    if [ -z "$bin" ]; then build; fi
    mkdir -p "$dir"
    say "$bin" >"$dir/programs"
    if [ $tls = yes ]; then
        make_authority
        export MARTLET_CACERT="$dir/tls/ca.pem"
    fi
}

show_use() {
    show_status
    say ""
    say "Web UI: $(endpoints | cut -d, -f1)/ui/"
    say ""
    say "Paste this to use it:"
    say "  eval \"\$($(printf %q "$root")/Scripts/cluster.sh env$options)\""
    say "  kvctl put greeting hello"
    say "  kvctl get greeting"
    has_agent || return 0
    say "  kvctl service list"
    say "  kvagent status --http 127.0.0.1:$(agent_http_port)"
}

case $command in
up)
    prepare
    # shellcheck disable=SC2046
    claim_ports $(nodes)
    # shellcheck disable=SC2046
    [ -f "$dir/nodes" ] || [ "$size" = 3 ] || set_nodes $(nodes)
    for n in $(nodes); do launch "$n"; done
    # shellcheck disable=SC2046
    wait_ready $(nodes)
    if has_agent; then start_agent; fi
    show_use
    ;;
down)
    for n in agent $(nodes); do
        if running_pid "$n" >/dev/null; then signal_node "$n" TERM; say "$(name "$n") stopped"; fi
    done
    ;;
status) show_status ;;
kill) signal_processes KILL killed ;;
stop) signal_processes TERM stopped ;;
start) start_processes ;;
add) add_node ;;
remove)
    n=$(pick "$argument")
    remove_node "$n"
    ;;
replace)
    n=$(pick "$argument")
    replace_node "$n"
    ;;
restore)
    prepare
    restore_cluster "$argument"
    if has_agent; then start_agent; fi
    show_use
    ;;
logs)
    n=$(pick_process "$argument")
    exec tail -n 100 -f "$(log_file "$n")"
    ;;
env)
    compgen -G "$dir/n[1-9]" >/dev/null ||
        say "cluster.sh: $dir has no cluster yet, so these endpoints may be another program's" >&2
    printf 'export PATH=%q:"$PATH"\n' "$(bin)"
    printf 'export MARTLET_ENDPOINTS=%s\n' "$(endpoints)"
    printf 'export ETCDCTL_API=3 ETCDCTL_ENDPOINTS=%s\n' "$(endpoints)"
    if [ "$(scheme)" = https ]; then
        printf 'export MARTLET_CACERT=%q ETCDCTL_CACERT=%q\n' "$dir/tls/ca.pem" "$dir/tls/ca.pem"
    fi
    if has_agent; then printf 'export CONSUL_HTTP_ADDR=127.0.0.1:%s\n' "$(agent_http_port)"; fi
    # The tab key completes commands, flags and names in bash, and in zsh with compinit.
    cat <<'TEXT'
if command -v kvctl >/dev/null; then
  if [ -n "${BASH_VERSION:-}" ]; then eval "$(kvctl --generate-completion-script bash)"
  elif type compdef >/dev/null 2>&1; then
    eval "$(kvctl --generate-completion-script zsh)"; compdef _kvctl kvctl
  fi
fi
TEXT
    ;;
clean)
    for n in $(seq 1 "$max_nodes"); do
        ! running_pid "$n" >/dev/null || die "member $n is running; first run: Scripts/cluster.sh down$options"
    done
    ! running_pid agent >/dev/null || die "the agent is running; first run: Scripts/cluster.sh down$options"
    # The definitions in agent/config are the user's own files.
    rm -rf "$dir/agent/state" "$(log_file agent)" "$(pid_file agent)"
    count=$(nodes | wc -l)
    for n in $(seq 1 "$max_nodes"); do forget_node "$n"; done
    rm -f "$dir/nodes" "$dir/base-port" "$dir/programs"
    rm -rf "$dir/tls"
    say "removed the data of $count members in $dir"
    ;;
*) usage >&2; exit 64 ;;
esac
