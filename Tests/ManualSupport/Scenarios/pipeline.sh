# shellcheck shell=bash source=/dev/null
source ./harness.sh

MARTLET_BCRYPT_COST=4 Scripts/cluster.sh up --tls --size 1
eval "$(Scripts/cluster.sh env | grep '^export MARTLET')"
kvctl user add root:secret
kvctl auth enable
export MARTLET_USER=root MARTLET_PASSWORD=secret REVIEW_PASSWORD=review DEPLOY_PASSWORD=deploy
git init --quiet
mkdir config
echo '# Shop' >config/README.md
echo info >config/log-level
script server <<'END'
[ "$WORKERS" != 13 ] && exec sleep 600
END

commit() {
    printf '%s\r\n' "$1" >config/workers
    git add config
    git -c user.name=test -c user.email=test@example.com commit --quiet --allow-empty -m "$1 workers"
}

# job BLOCK USER EXIT-CODE
job() {
    local code=0
    MARTLET_USER=$2 MARTLET_PASSWORD=$2 sh -c "$(block "$1")" >"logs/$1" 2>&1 || code=$?
    [ "$code" = "$3" ]
}

commit 1
kvctl import config --prefix /shop/ --exclude '*.md'
# shellcheck disable=SC2016
start shop kvctl run /shop/ --app shop --min-uptime 0 --ready-command '[ "$WORKERS" != 13 ]' -- ./server
eventually kvctl rollout status --app shop --wait

scenario() {
    example users
    example rules

    commit 99
    job review review 1
    printed review 'failed validation'
    commit 4
    for part in 1 2 3 4; do seq 100000 >"config/many$part"; done
    job review review 1
    printed review 'cannot be atomic'
    rm config/many*
    job review review 0
    printed review '~ /shop/workers'
    fails printed review '+ 4'
    fails printed review 'could not check'
    job deploy deploy 0
    fails kvctl get /shop/README.md
    job drift review 0

    commit 13
    job review review 0
    fails printed review 'note:'
    for _ in first repeated; do
        job deploy deploy 1
        printed deploy 'shop: the change has stopped'
        printed deploy 'to undo: kvctl undo'
        has_value /shop/workers $'13\r'
    done

    kvctl import config --prefix /shop/ --exclude config/README.md --dry-run >logs/exclude 2>&1 || true
    printed exclude 'nothing was written; write the pattern relative to config'
    commit 4
    job deploy deploy 0

    kvctl put /shop/workers 8 -m incident
    job drift review 5
    printed drift 'root: incident'
    job drift nobody 1

    for name in review deploy; do
        kvctl user delete $name
        kvctl role delete $name
    done
}
twice scenario
