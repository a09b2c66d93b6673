#!/usr/bin/env bash
# Adds functions and source lines to the addresses in a crash report.
#   martlet-symbolize [DIRECTORY] <REPORT
# DIRECTORY holds the debug symbols (default: /usr/lib/debug).
set -euo pipefail

case ${1-} in -*) sed -n '2,4s/^# //p' "$0"; exit ;; esac
directory=${1:-/usr/lib/debug}
image_pattern='(0x[0-9a-f]+)[^0-9a-fx]+(0x[0-9a-f]+) ([0-9a-f]{2})([0-9a-f]{14,}) +([^ ]+)'
frame_pattern=' (0x[0-9a-f]{16})$'
resolved=0 missing=()

# Load addresses differ between crashes, and each report ends with its own.
flush() {
    local image number offset frames offsets places
    for image in "${!files[@]}"; do
        frames=() offsets=()
        for number in "${!lines[@]}"; do
            [[ ${lines[number]} =~ $frame_pattern ]] || continue
            offset=$((BASH_REMATCH[1] - starts[image]))
            ((offset >= 0 && offset < ends[image] - starts[image])) || continue
            # A return address belongs to the instruction after the call.
            if [[ ${lines[number]} == *"[ra]"* ]]; then offset=$((offset - 1)); fi
            frames+=("$number") offsets+=("$(printf %x "$offset")")
        done
        ((${#frames[@]})) || continue
        mapfile -t places < <(addr2line --functions --pretty-print --exe="${files[image]}" "${offsets[@]}")
        for number in "${!places[@]}"; do lines[frames[number]]+=" ${places[number]}"; done
        resolved=$((resolved + ${#places[@]}))
    done
    if ((${#lines[@]})); then printf '%s\n' "${lines[@]}"; fi
    lines=() files=() starts=() ends=()
}

lines=() files=() starts=() ends=()
while IFS= read -r line || [ -n "$line" ]; do
    line=${line%"${line##*[![:space:]]}"}
    lines+=("$line")
    if [[ $line =~ $image_pattern ]]; then
        file=$directory/.build-id/${BASH_REMATCH[3]}/${BASH_REMATCH[4]}.debug
        if [ -e "$file" ]; then
            files+=("$file") starts+=("${BASH_REMATCH[1]}") ends+=("${BASH_REMATCH[2]}")
        else
            missing+=("${BASH_REMATCH[5]} ${BASH_REMATCH[3]}${BASH_REMATCH[4]}")
        fi
    elif [[ $line == *"Backtrace took"* ]]; then
        flush
    fi
done
flush

if ((resolved == 0)); then
    if ((${#missing[@]})); then
        echo "martlet-symbolize: $directory has no symbols for ${missing[0]}; install martlet-dbgsym from the same build"
    else
        echo 'martlet-symbolize: no crash report in the input; include all of it, down to "Backtrace took"'
    fi >&2
    exit 1
fi
