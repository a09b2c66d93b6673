# shellcheck shell=bash source=/dev/null
source ./harness.sh

local_member
script reload.sh <<'END'
echo "applied $(cat live/limit)"
END

scenario() {
    example import
    cmp new/limit backup/limit
    kvctl put config/obsolete 1
    example prune
    prints "not found" kvctl get config/obsolete
    has_value config/limit 100
    example copy
    has_value prod/limit 100
    revision=$(kvctl get config/limit -w json | grep -oP '"mod_revision":\K\d+')

    example history
    printed history "lower the limit"
    example rollback "s/WHEN/$revision/"
    has_value config/limit 100
    example undo
    has_value config/limit 100
    revision=$(kvctl put config/limit 7 -w json | grep -oP '"revision":\K\d+')
    example revision "s/REVISION/$revision/"
    has_value config/limit 100

    example provisional
    id=$(grep -oP 'confirm \K[0-9a-f]+' logs/provisional)
    example confirm "s/694d8e0a5f3c1b02/$id/"
    printed confirm confirmed
    has_value config/limit 200

    example validation
    prints 65535 kvctl put config/port 70000
    prints name kvctl put config/app.json '{}'
    prints name kvctl put config/services/web.yaml 'port: 80'
    kvctl put config/portal_url https://example.com

    background subscribe
    eventually printed subscribe "applied 200"
    example rollout
    eventually printed subscribe "applied 300"
    eventually prints web-1 kvctl rollout status
    has_value config/limit 300
    example pipeline
    printed subscribe "applied 400"
    has_value config/limit 400
    stop subscribe
}
twice scenario
