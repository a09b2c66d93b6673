#!/usr/bin/env bash
# Takes two instances of app.py through an edit, a rejected value, a canary rollout, its promotion
# and an undo, without restarting them. Each step is checked.
# Needs kvctl, python3 and curl on PATH, and a store at $MARTLET_ENDPOINTS or 127.0.0.1:2379. It
# uses the keys under hot-config/, and deletes them at the end.
#   Examples/hot-config/demo.sh
set -euo pipefail
case ${1-} in -h | --help) sed -n '2,/^set/s/^# //p' "$0"; exit ;; esac
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
work=$(mktemp -d)
cd "$work"
cp -r "$here/config" .
pids=()
hang_seconds=120

finish() {
    kill "${pids[@]}" 2>/dev/null || true
    wait
    {
        kvctl rollout abort hot-config || true
        kvctl rules del hot-config/application.yaml || true
        kvctl del hot-config/ --prefix || true
    } >/dev/null 2>&1
    rm -rf "$work"
}
trap finish EXIT

step() { printf '\n== %s\n' "$1"; }
run() { echo "\$ ${*}" && "$@"; }
edit() { sed -i "$1" config/application.yaml; }

eventually() {
    local deadline=$((SECONDS + hang_seconds))
    until "$@"; do
        if ((SECONDS > deadline)); then
            echo "demo.sh: timed out waiting for: $*" >&2
            tail ./*.log >&2
            exit 1
        fi
        sleep 0.1
    done
}

page() { curl -sS --noproxy '*' "$(cat "$1.url")"; }
shows() { [[ $(page "$1") == "$2 ("* ]]; }
is_subscribed() { [[ $(kvctl rollout status hot-config) == *"$1"* ]]; }

# expect NAME TEXT: waits until an instance serves this text.
expect() {
    eventually shows "$1" "$2"
    echo "$1: $(page "$1")"
}

# instance NAME LABELS: starts the application, and a watch that writes its settings and reloads it.
instance() {
    python3 "$here/app.py" "$1.json" "$1.url" >"$1-app.log" 2>&1 &
    pids+=($!)
    eventually test -s "$1.url"
    kvctl watch hot-config/ --prefix --as "$1,$2" --expand --json "$1.json" -- \
        curl -fsS --noproxy '*' -X POST "$(cat "$1.url")/reload" >"$1-watch.log" 2>&1 &
    pids+=($!)
    eventually is_subscribed "$1"
}

step "Start"
run kvctl rules set hot-config/application.yaml --exact yaml-schema --file "$here/schema.json"
run kvctl import config --prefix hot-config/ -m "initial settings"
instance web-1 tier=stable
instance web-2 tier=canary
expect web-1 "Hello, limit 100"
expect web-2 "Hello, limit 100"

step "Edit"
edit 's/requests: 100/requests: 200/'
run kvctl import config --prefix hot-config/ -m "raise the limit"
expect web-1 "Hello, limit 200"
expect web-2 "Hello, limit 200"

step "Rejected value"
edit 's/requests: 200/requests: 5000/'
if run kvctl import config --prefix hot-config/ -m "raise it further" 2>&1; then
    echo "demo.sh: the rule accepted an invalid value" >&2
    exit 1
fi
edit 's/requests: 5000/requests: 200/'
expect web-1 "Hello, limit 200"

step "Canary"
edit 's/text: Hello/text: Welcome/'
run kvctl rollout start hot-config --from config --to tier=canary -m "a new greeting"
expect web-2 "Welcome, limit 200"
expect web-1 "Hello, limit 200"
run kvctl rollout status hot-config

step "Promote"
run kvctl rollout promote hot-config --wait
expect web-1 "Welcome, limit 200"
expect web-2 "Welcome, limit 200"

step "Undo"
run kvctl undo hot-config/ </dev/null
expect web-1 "Hello, limit 200"
expect web-2 "Hello, limit 200"
