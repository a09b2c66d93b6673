# shellcheck shell=bash source=/dev/null
source ./harness.sh

# One member is enough here, and starts faster.
mkdir cluster
echo 1 >cluster/nodes

serves() {
    local found
    found=$(dig @127.0.0.1 -p 8600 +short web.service.consul SRV | cut -d' ' -f2,3 | sort | xargs)
    [ "$found" = "$1" ]
}

scenario() {
    example start
    printed start "kvagent status"
    [ "$CONSUL_HTTP_ADDR" = 127.0.0.1:8500 ]
    eventually serves "1 9001 1 9002"
    example drain
    printed drain "web-1  127.0.0.1:9001  local  drained (passing)"
    eventually serves "10 9002"
    eventually prints "kernel update" curl -s http://127.0.0.1:8500/v1/health/service/web
    example resume
    printed resume "larger machine"
    printed resume "update finished"
    example node
    printed node "web/web-1 resumed"
    eventually serves "1 9001 1 9002"
}
twice scenario

# cluster.sh manages the agent like a node, and forgets it with the data.
prints running Scripts/cluster.sh status
Scripts/cluster.sh kill agent
prints stopped Scripts/cluster.sh status
Scripts/cluster.sh start agent
prints "agent stopped" Scripts/cluster.sh down
Scripts/cluster.sh clean
fails prints CONSUL_HTTP_ADDR Scripts/cluster.sh env
