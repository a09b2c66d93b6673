# shellcheck shell=bash source=/dev/null
source ./harness.sh

# certificate FILE NAME FLAG...
certificate() {
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 30 \
        -keyout "$1.key" -out "$1.pem" -subj "/CN=$2" "${@:3}"
}
leaf=(-CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1)
certificate ca CA
certificate /etc/martlet/n1 n1 "${leaf[@]}"
certificate me web-1 "${leaf[@]}"
openssl ecparam -name prime256v1 -genkey -noout -out /etc/martlet/jwt.pem
tee /etc/martlet/{clients,members}-ca.pem <ca.pem >/dev/null
mkdir -p .config/martlet
cp ca.pem me.pem me.key .config/martlet

# Stands in for the reader at the password prompts.
script bin/kvctl <<'END'
if [ "$1" = --user ]; then set -- "$@" --password secret; fi
exec "$PROGRAMS/kvctl" "$@" <<<secret
END

grep_member() { kvctl member list | grep "started, $1"; }

# start_members SED-SCRIPT
start_members() {
    for n in 1 2 3; do
        { block martlet.yaml && block jwt.yaml && echo "bcrypt-cost: 4"; } | for_host $n |
            sed -e "$1" -e '/^client-transport-security:/a\  client-cert-auth: true' >n$n.yaml
        start n$n kvserver --config-file n$n.yaml
    done
    healthy
}

# The later steps log in as root and alice.
lose_root_password() {
    "$PROGRAMS/kvctl" --user root:secret user passwd root <<<forgotten
    example rescue-certificate
    stop n1
    { sed -e /^listen-client/d -e '/^client-transport/,+4d' n1.yaml && block rescue.yaml; } >edited.yaml
    start n1 kvserver --config-file edited.yaml
    healthy --endpoints https://127.0.0.1:2379 --cacert /run/rescue/cert --cert /run/rescue/cert --key /run/rescue/key
    example rescue-password
    stop n1
    start n1 kvserver --config-file n1.yaml
    rm -r /run/rescue
    healthy
}

scenario() {
    # The migration: certificates with http:// URLs, then https:// only.
    export MARTLET_ENDPOINTS=http://10.0.0.1:2379,http://10.0.0.2:2379,http://10.0.0.3:2379
    start_members s/https:/http:/g
    n=0
    for address in 10.0.0.1:2380 10.0.0.2:2380 10.0.0.3:2380; do
        eventually grep_member n$((++n))
        example peer-urls "s/ID/$(cut -d , -f 1 logs/eventually)/; s/10.0.0.1:2380/$address/"
        healthy
    done
    stop n1 n2 n3
    export MARTLET_ENDPOINTS=${MARTLET_ENDPOINTS//http/https}
    export MARTLET_CACERT=ca.pem MARTLET_CERT=me.pem MARTLET_KEY=me.key
    start_members ""
    MARTLET_CACERT='' MARTLET_CERT='' MARTLET_KEY='' example flags
    has_value /app/greeting hello

    example rbac
    prints "permission denied" kvctl --user alice put /other value
    eventually grep '"user":"alice".*/app/greeting' /var/lib/martlet1/audit.jsonl
    fails kvctl get /app/greeting
    example team
    kvctl --user alice rollout start /app/greeting hi --to name=web-1
    kvctl --user alice rollout abort /app/greeting
    example certificate-user
    has_value /app/greeting hello

    lose_root_password

    unset MARTLET_CACERT MARTLET_CERT MARTLET_KEY
    block default.conf >.config/martlet/default.conf
    MARTLET_ENDPOINTS='' MARTLET_PASSWORD=secret has_value /app/greeting hello
    example rotation-start
    sed -i s/alice/alice-2/ .config/martlet/default.conf
    example rotation-end
    MARTLET_PASSWORD=secret has_value /app/greeting hello
    stop n1 n2 n3
    # Users can be added only once, so each round secures a new cluster.
    rm -r .config/martlet/default.conf /var/lib/martlet{1,2,3}
}
twice scenario
