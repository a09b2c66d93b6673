# shellcheck shell=bash
# What the scripts in the guest share. Each runs the function that its argument names.
[ -e /dev/virtio-ports/jobs ] || { echo "this script changes the machine; run.sh runs it in a guest" >&2; exit 2; }
set -Eeuo pipefail
shopt -s inherit_errexit
trap 'echo "failed at ${BASH_SOURCE[0]##*/}:$LINENO: $BASH_COMMAND" >&2' ERR
trap '[ $? = 0 ] || journalctl --no-pager >/share/journal' EXIT
export DEBIAN_FRONTEND=noninteractive
cd /share/source
echo "=== $*"

# Prints the code block of the guide PAGE whose marker ends in NAME. The host has run package.sh.
example() {
    awk -v marker=" $2 -->" '
        state == 2 && /^ *```/ { exit }
        state == 2 && !/^Scripts\/package.sh/ { print }
        state == 1 { state = 2 }
        !state && index($0, marker) { state = 1 }
        END { exit state != 2 }' "/share/source/docs/guides/$1.md"
}

guide() {
    local script
    script=$(example "$@") && bash -euo pipefail -c "$script"
}

install_package() {
    echo 'APT::Get::Assume-Yes "true";' >/etc/apt/apt.conf.d/yes
    guide deployment package
}

# Repeats a command until it succeeds. The limit is on the guest's clock, and only catches a hang.
eventually() {
    local end=$((SECONDS + 240)) output
    until output=$("$@" 2>&1); do
        ((SECONDS < end)) || { printf '%s\n' "$output" "timed out: $*" >&2; return 1; }
        sleep 1
    done
}

# Whether a command succeeds, and prints a line that matches PATTERN.
prints() {
    local output
    output=$("${@:2}") && grep -qE -- "$1" <<<"$output" && return
    printf '%s\n' "$output" "expected '$1' from: ${*:2}" >&2
    return 1
}

# Unlike `!`, this ends the script.
fails() { if "$@"; then echo "expected a failure of: $*" >&2; return 1; fi; }

# Replaces OLD by NEW in FILE, which must contain it.
edit() {
    local text
    text=$(<"$1")
    [[ $text == *"$2"* ]]
    printf '%s\n' "${text/"$2"/"$3"}" >"$1"
}

# Compares a member's memory limit with what its quota needs. The arguments run a command in its container.
has_enough_memory() {
    # The check also fails, because the member holds the ports.
    [[ $("$@" kvserver check || true) =~ needs\ ([0-9]+)\ MiB\ at ]]
    (($("$@" cat /sys/fs/cgroup/memory.max) >= BASH_REMATCH[1] << 20))
}

# Requests a PATH from the API server of cluster.sh. Starting kubectl takes much longer.
api() (cd /etc/kubernetes && curl -sS --fail-with-body --cacert cert --cert cert --key key "https://10.0.0.1:6443$1" "${@:2}")
