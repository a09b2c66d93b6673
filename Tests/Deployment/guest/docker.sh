#!/usr/bin/env bash
# The Dockerfile, the manual's single member and compose.yaml under Docker.
# shellcheck source=/dev/null
source "${0%/*}/common.sh"
tag=$(sed -n 's/^ *image: //p' compose.yaml)

# BuildKit also looks up the image of the stage that it skips, so the base image gets both names.
image() {
    base=$(docker import /share/debian.tar)
    sed -n 's/^FROM \(docker.io[^ ]*\).*/\1/p' Dockerfile | xargs -n 1 docker tag "$base"
    example kubernetes image | grep '^docker build' | bash -e
}

healthy() { prints '"health":"true"' curl -sf "http://127.0.0.1:$1/health"; }

# After its time limit, `docker stop` kills the container, which then has the code 137.
stops_with() {
    docker stop --time 60 "$2"
    prints "^$1\$" docker wait "$2"
}

start_single() {
    systemd-run sh -c "$(example kubernetes image | grep '^docker run')"
    eventually healthy 2379
    member=$(docker ps -q)
}

single_member() {
    start_single
    docker exec "$member" kvctl put /kept value
    prints '^10001$' docker exec "$member" id -u
    prints 'kvagent version' docker exec "$member" kvagent --version
    stops_with 0 "$member"
    start_single
    prints value docker exec "$member" kvctl get /kept
}

has_output() { [ -n "$(docker logs "$1" 2>&1)" ]; }

first_process() {
    member=$(docker ps -q)
    lease=$(docker exec "$member" kvctl lease grant 3600 | cut -d ' ' -f 2)
    docker exec -d "$member" kvctl elect seat me
    for arguments in 'watch /kept --rev 1' "lease keep-alive $lease" 'elect --listen seat'; do
        read -ra words <<<"$arguments"
        client=$(docker run -d --read-only --network "container:$member" "$tag" kvctl "${words[@]}")
        eventually has_output "$client"
        stops_with 143 "$client"
    done
    stops_with 0 "$member"
}

# OpenShift chooses a user in the group root; others choose both IDs.
arbitrary_user() {
    for user in 12345:0 12345:12345; do
        member=$(docker run -d --read-only --cap-drop ALL --user "$user" -p 127.0.0.1:2379:2379 "$tag")
        eventually healthy 2379
        docker exec "$member" kvctl put /kept value
        docker restart --time 60 "$member"
        eventually prints value docker exec "$member" kvctl get /kept
        prints '^12345 700$' docker exec "$member" stat -c '%u %a' /var/lib/martlet/data
        stops_with 0 "$member"
    done
}

# Both ways of the guide to give an empty image a kvctl.
other_image() {
    start_single
    docker exec "$member" kvctl put /shop/theme light
    install -D -t /root/shop /share/shop
    printf '%s\n' 'FROM scratch' 'COPY shop /' "$(example containers copy)" >/root/shop/Dockerfile
    docker build -t shop /root/shop
    install -d -m 777 /tools
    local options=(--read-only --user 12345:12345 --network "container:$member" -v /tools:/tools)
    docker run "${options[@]}" "$tag" cp /usr/lib/martlet/kvctl /tools
    for kvctl in kvctl /tools/kvctl; do
        shop=$(docker run -d "${options[@]}" shop "$kvctl" --endpoints localhost:2379 run /shop/ -- /shop)
        eventually prints 'serving light' docker logs "$shop"
        stops_with 143 "$shop"
    done
    stops_with 0 "$member"
}

compose() {
    guide kubernetes compose
    docker run --rm -i "$tag" kvctl snapshot status - <backup.snap
    for port in 2379 22379 32379; do eventually healthy "$port"; done
    has_enough_memory docker exec martlet-n1-1
    for name in n1 n2 n3; do
        stops_with 0 "martlet-$name-1"
        docker compose up --wait
    done
    docker compose down
    docker compose up --wait
    for name in n1 n2 n3; do prints hello docker exec "martlet-$name-1" kvctl get /app/greeting; done
    docker exec martlet-n1-1 sh -ec 'kvctl user add root:example; kvctl auth enable'
    # New containers have no earlier result of the health check.
    docker compose down
    docker compose up --wait
    fails docker exec martlet-n1-1 kvctl get /app/greeting
    docker compose stop n2 n3
    eventually prints '^unhealthy$' docker inspect --format '{{.State.Health.Status}}' martlet-n1-1
    docker compose down --volumes
}

"$@"
