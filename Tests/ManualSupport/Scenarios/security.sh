# shellcheck shell=bash source=/dev/null
source ./harness.sh

# Stands in for the reader at the password prompts.
script bin/kvctl <<'END'
if [[ $* == *--with-password* ]]; then set -- "$@" --password secret; fi
exec "$PROGRAMS/kvctl" "$@" <<<secret
END
script bin/install <<'END'
arguments=()
while (($#)); do
    case $1 in -o | -g) shift 2 ;; *) arguments+=("$1") && shift ;; esac
done
exec /usr/bin/install "${arguments[@]}"
END
mkdir -p /etc/default

alice() { kvctl --profile tls/clients/alice/default.conf "$@"; }
grep_member() { kvctl member list | grep "started, $1"; }
start_member() { start "n$1" kvserver --config-file "n$1.yaml"; }

# One at a time.
restart_members() {
    for n in 1 2 3; do
        stop n$n
        start_member $n
        healthy
    done
}

# The members share one machine here, so each has a directory for its certificate.
configure() { { block martlet.yaml && echo "bcrypt-cost: 4"; } | for_host "$1" | sed "s,/tls/,/tls$1/,"; }

secure_cluster() {
    example certificates
    for n in 1 2 3; do
        cp -r tls/members/n$n .
        configure $n | tee n$n.yaml >/etc/martlet/martlet.yaml
        example start "s/n1/n$n/g; s,/tls ,/tls$n ,"
        start_member $n
    done
    # The guide has each setting that the command prints.
    [ "$(grep -cFf <(grep '^[a-z-]*: ' logs/certificates | sed "s, /, $HOME/,") examples/martlet.yaml)" = 5 ]
    example root
    prints "user name is empty" kvctl --profile /dev/null --cacert tls/ca.pem --endpoints https://10.0.0.1:2379 get k
}

team() {
    example team
    prints "permission denied" alice put /other value
    prints "permission denied" alice put martlet/instances/web-1/shop value
    prints "permission denied" alice put martlet/instances/shop-1//other/ value
    eventually grep '"user":"alice".*/shop/greeting' /var/lib/martlet1/audit.jsonl
    start shop kvctl --profile tls/clients/alice/default.conf run /shop/ --app shop --as shop-1 --drain 0s \
        --put /services/shop/1=address -- sleep infinity
    eventually has_value /services/shop/1 address
    alice put /services/shop/2 127.0.0.1:8002
    alice service drain shop 2 --force
    prints drained alice service show shop
}

agent() {
    example agent-user
    cp -r tls/clients/web-1 .
    example agent
    mkdir -p agent/services agent/templates
    echo 'service: {name: web, port: 8080}' >agent/services/web.yaml
    echo "template: {contents: '{{key \"/shop/greeting\"}}', destination: $PWD/agent/greeting}" \
        >agent/templates/shop.yaml
    # shellcheck disable=SC2046
    start agent env -u MARTLET_PROFILE kvagent $(cut -d = -f 2 /etc/default/kvagent) --config agent \
        --state agent/state --address 127.0.0.1 --http 127.0.0.1:2390 --dns 127.0.0.1:8600
    eventually prints web-1 kvctl service show web
    eventually grep hello agent/greeting
}

# The team's program and the agent both take part with their own permissions.
canary() {
    eventually prints shop-1 kvctl get --prefix --keys-only martlet/instances/
    eventually prints web-1 kvctl get --prefix --keys-only martlet/instances/
    alice rollout start /shop/greeting hi --to 100%
    eventually grep hi agent/greeting
    alice rollout status /shop/greeting --wait --timeout "${hang_seconds:?}s"
    alice rollout promote /shop/greeting
    alice put /shop/workers 2 --wait --timeout "${hang_seconds:?}s"
    fails grep -E 'permission denied|martlet/|/agents/|/skydns/' logs/agent logs/shop
    stop agent shop
}

browser_and_prometheus() {
    prints '<title>' curl -fsS --cacert tls/ca.pem https://10.0.0.1:2379/ui/
    cp tls/ca.pem .
    { block prometheus.yml && echo 'global: {scrape_interval: 1s}'; } >scrape.yml
    start prometheus "${PROMTOOL%/*}/prometheus" --config.file scrape.yml --storage.tsdb.path metrics \
        --web.listen-address 127.0.0.1:8000
}

scheduled_backup() {
    cp -r tls/clients/root .
    example backup-profile
    env "$(cat /etc/default/martlet-backup)" kvctl snapshot save --dir backups
}

presents() { openssl s_client -connect 10.0.0.1:2379 </dev/null | openssl x509 | cmp - "$1"; }

rotate_certificate() {
    example renewal
    install -m 0600 -t /etc/martlet/tls1 tls/members/n1/*
    eventually presents tls/members/n1/member.pem
}

# Established connections would hide a rejection, so each member restarts with its new files.
change_ca() {
    example new-ca
    for file in /etc/martlet/tls{1,2,3}/ca.pem tls/clients/root/ca.pem; do cp tls-new/ca.pem "$file"; done
    for member in 1 2 3; do
        rm -rf tls-new/clients
        example reissue "s/n1/n$member/"
        install -m 0600 -t /etc/martlet/tls$member tls-new/members/n$member/*
        stop n$member
        start_member $member
        healthy
    done
    example old-ca
    [ "$(grep -c BEGIN tls/clients/root/ca.pem)" = 1 ]
    for n in 1 2 3; do cp tls/ca.pem /etc/martlet/tls$n; done
    restart_members
    prints '<title>' curl -fsS --cacert tls/ca.pem https://10.0.0.1:2379/ui/
}

rotate_password() {
    mkdir -p .config/martlet
    cp tls/clients/alice/* .config/martlet
    block default.conf >.config/martlet/default.conf
    MARTLET_PROFILE='' MARTLET_PASSWORD=secret has_value /shop/greeting hi
    example rotation-start
    sed -i s/alice/alice-2/ .config/martlet/default.conf
    example rotation-end
    MARTLET_PROFILE='' MARTLET_PASSWORD=secret has_value /shop/greeting hi
    rm -r .config
}

gateway() { curl -sS --cacert tls/ca.pem "https://10.0.0.1:2379/v3/$1" -d "$2" "${@:3}"; }

rotate_jwt_key() {
    example jwt-key
    mv jwt.pem /etc/martlet
    block jwt.yaml | tee -a n1.yaml n2.yaml n3.yaml
    restart_members
    local token
    token=$(gateway auth/authenticate '{"name":"root","password":"secret"}' | sed 's/.*"token":"//; s/".*//')
    prints alice-2 gateway auth/user/list {} -H "Authorization: $token"
    start watcher kvctl watch /shop/greeting --rev 1
    example jwt-key
    mv jwt.pem /etc/martlet
    restart_members
    prints "invalid auth token" gateway auth/user/list {} -H "Authorization: $token"
    kvctl put /shop/greeting rotated
    eventually printed watcher rotated
    stop watcher
}

lose_root_password() {
    "$PROGRAMS/kvctl" user passwd root <<<forgotten
    example rescue-certificate
    stop n1
    { sed -E '/^(listen-client-urls|cert-file|key-file):/d' n1.yaml && block rescue.yaml; } >edited.yaml
    start n1 kvserver --config-file edited.yaml
    MARTLET_PROFILE='' healthy --endpoints https://127.0.0.1:2379 --cacert /run/rescue/cert --cert /run/rescue/cert \
        --key /run/rescue/key
    MARTLET_PROFILE='' example rescue-password
    stop n1
    start_member 1
    rm -r /run/rescue
    healthy
}

require_certificates() {
    for n in 1 2 3; do block mtls.yaml | sed "s,/tls/,/tls$n/," >>n$n.yaml; done
    restart_members
    fails gateway auth/status {}
    example certificate-user
    printed certificate-user rotated
}

revoke_certificate() {
    prints "still admits" kvctl user passwd alice-2
    cp -r tls/clients/shop-1 lost-profile
    example revocation s/alice/shop-1/
    for n in 1 2 3; do
        cp tls/crl.pem /etc/martlet/tls$n
        echo "client-crl-file: /etc/martlet/tls$n/crl.pem" >>n$n.yaml
    done
    restart_members
    fails kvctl --profile lost-profile/default.conf get /shop/greeting
    kvctl --profile tls/clients/shop-1/default.conf get /shop/greeting
}

# In a new cluster: certificates with http:// URLs, then https:// only.
migrate() {
    local -x MARTLET_PROFILE='' MARTLET_ENDPOINTS=http://10.0.0.1:2379,http://10.0.0.2:2379,http://10.0.0.3:2379
    for n in 1 2 3; do
        configure $n | sed s/https:/http:/g >n$n.yaml
        start_member $n
    done
    healthy
    kvctl put before TLS
    n=0
    for address in 10.0.0.1:2380 10.0.0.2:2380 10.0.0.3:2380; do
        eventually grep_member n$((++n))
        example peer-urls "s/ID/$(cut -d , -f 1 logs/eventually)/; s/10.0.0.1:2380/$address/"
        healthy
    done
    local -x MARTLET_CACERT=tls/ca.pem
    MARTLET_ENDPOINTS=${MARTLET_ENDPOINTS//http/https}
    for n in 1 2 3; do configure $n >n$n.yaml; done
    restart_members
    has_value before TLS
}

delete_cluster() {
    stop n1 n2 n3
    rm -r /var/lib/martlet{1,2,3}
}

scenario() {
    secure_cluster
    browser_and_prometheus
    team
    agent
    canary
    example backup
    scheduled_backup
    # On a busy machine, doctor reports a slow disk until the startup writes have aged out.
    block doctor >doctor.block
    eventually bash -e doctor.block
    eventually prints '=> 3 ' "$PROMTOOL" query instant http://127.0.0.1:8000 'sum(up)'
    stop prometheus

    rotate_certificate
    rotate_password
    rotate_jwt_key
    lose_root_password
    change_ca
    require_certificates
    revoke_certificate
    delete_cluster
    migrate
    # A CA and its users can be created only once, so each round secures a new cluster.
    delete_cluster
    unset MARTLET_PROFILE
    rm -r tls agent metrics /etc/default/{kvagent,martlet-backup}
}
twice scenario
