#!/usr/bin/env bash
# The package and the manual's units under systemd. The guest is 10.0.0.1, and a namespace holds the other members.
# shellcheck source=/dev/null
source "${0%/*}/common.sh"
endpoints=http://10.0.0.1:2379,http://10.0.0.2:2379,http://10.0.0.3:2379
export MARTLET_ENDPOINTS=$endpoints

property() { systemctl show --value -p "$2" "$1"; }
has() { prints "^$3\$" property "$1" "$2"; }
logged() { prints "$2" journalctl -b -o cat -u "$1" "${@:3}"; }
unit() { install -D -m 644 /dev/stdin "/etc/systemd/system/$1"; systemctl daemon-reload; }
start_dhcp() {
    systemd-run -u dhcp -p NetworkNamespacePath=/run/netns/lan \
        dnsmasq --keep-in-foreground --port=0 --no-ping --leasefile-ro --dhcp-range=10.0.0.1,10.0.0.1
    eventually prints 10.0.0.1/ ip address show lan0
}

network() {
    printf '%s\n' 'allow-hotplug lan0' 'iface lan0 inet dhcp' >>/etc/network/interfaces
    echo 'timeout 5; retry 2; initial-interval 1;' >>/etc/dhcp/dhclient.conf
    unit lan.service <<'END'
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=find /var/lib/dhcp -type f -delete
ExecStart=ip netns add lan
ExecStart=ip link add lan0 address 02:00:00:00:00:01 type veth peer name eth0 netns lan
ExecStart=ip -n lan address add 10.0.0.2/24 dev eth0
ExecStart=ip -n lan address add 10.0.0.3/24 dev eth0
ExecStart=ip -n lan link set eth0 up
ExecStart=ip -n lan link set lo up
END
    systemctl start lan
    start_dhcp
}

bootstrap() {
    has martlet ActiveState inactive
    has martlet UnitFileState disabled
    network
    example deployment deployment/martlet.yaml >/etc/martlet/martlet.yaml
    guide deployment deployment/start
    eventually prints 'n2.*n3|n3.*n2' property martlet StatusText
    for n in 2 3; do
        sed "/^name/s/1/$n/; /^listen/s/0.1:/0.$n:/; s,lib/martlet,lib/n$n," /etc/martlet/martlet.yaml >"/etc/martlet/n$n.yaml"
        sed "s/martlet.yaml/n$n.yaml/; /Directory=/s/martlet/n$n/
            s,^\[Service,Requires=lan.service\nAfter=lan.service\n&,; /^Type=/a NetworkNamespacePath=/run/netns/lan" \
            /usr/lib/systemd/system/martlet.service | unit "n$n.service"
    done
    systemctl enable --now n2 n3
    guide deployment deployment/connect
    kvctl put /kept value
}

has_backups() { (($(find /var/backups/martlet -name '*.snap' | wc -l) >= $1)); }

backups() {
    edit /etc/default/martlet-backup '#MARTLET_ENDPOINTS' MARTLET_ENDPOINTS
    unit martlet-backup.timer.d/punctual.conf <<<$'[Timer]\nRandomizedDelaySec=0\nAccuracySec=1s'
    guide backups timer
    has_backups 1
    date --set "$(date +%H):59:55"
    eventually has_backups 2
    for file in /var/backups/martlet/*.snap; do kvctl snapshot status "$file"; done
}

# The quick start's files, under the package's unit. The agent must find its own address.
agent() {
    cd /root || return
    example agent agent/start | sed '/^kvagent /d; /address: /d' | bash -e
    cp -r demo/* /etc/kvagent
    edit /etc/default/kvagent '#MARTLET_ENDPOINTS' MARTLET_ENDPOINTS
    unit web.service <<<$'[Service]\nExecStart=python3 -m http.server -d /etc/kvagent 8080\n[Install]\nWantedBy=multi-user.target'
    systemctl enable --now nginx web kvagent
    eventually grep 10.0.0.1:8080 /etc/nginx/conf.d/web.conf
    prints 'SRV.* 8080 ' guide agent agent/query
    systemctl stop web
    eventually grep down /etc/nginx/conf.d/web.conf
    # Only the agent's reload makes nginx read this.
    echo 'server { listen 81; location / { proxy_pass http://web; } }' >/etc/nginx/conf.d/front.conf
    systemctl start web
    eventually prints templates curl -sf http://127.0.0.1:81/
    echo "# edited" >/etc/nginx/conf.d/web.conf
    systemctl reload kvagent
    eventually grep 10.0.0.1:8080 /etc/nginx/conf.d/web.conf
    has kvagent NRestarts 0
}

hot_reload() {
    install /dev/stdin /usr/local/bin/shop <<<$'#!/bin/sh\necho "started with $THEME"\nexec sleep infinity'
    example ../reference/run systemd | unit shop.service
    kvctl put /shop/theme light
    systemctl enable --now shop
    eventually logged shop 'started with light'
    kvctl put /shop/theme dark
    eventually logged shop 'started with dark'
    has shop NRestarts 0
    eventually test -s /var/lib/shop/cache
    systemctl stop shop
    has shop Result success
}

# The guide's unit as NAME.service with Type=notify, other ARGUMENTS for `kvctl run`, and one more SETTING.
notifying_unit() {
    example ../reference/run systemd | sed "s,run /shop/.*,run $2\nType=notify\n${3-}," | unit "$1.service"
}

# The program starts and drains for longer than its watchdog's interval.
notifications() {
    install /dev/stdin /usr/local/bin/drains <<'END'
#!/bin/sh
trap 'systemd-notify STOPPING=1; sleep 6; echo "drained $V"; exit' TERM
trap 'echo aborted by the watchdog; exit 1' ABRT
sleep 6
systemd-notify --ready --pid=parent --status="runs $V"
while sleep 1; do [ "$V" = hung ] || systemd-notify WATCHDOG=1; done
END
    notifying_unit drains '/drains/ -- drains' WatchdogSec=5
    kvctl put /drains/v 1
    systemctl start drains
    prints '^kvctl$' ps -o comm= "$(property drains MainPID)"
    kvctl put /drains/v 2
    eventually has drains StatusText 'runs 2'
    has drains NRestarts 0
    systemctl stop drains
    has drains Result success
    eventually logged drains 'drained 1'
    eventually logged drains 'drained 2'
    systemctl start drains
    kvctl put /drains/v hung
    eventually logged drains 'Watchdog timeout \(limit 5s'
    eventually logged drains 'aborted by the watchdog'
    systemctl stop drains
}

real_haproxy() {
    cat >/etc/haproxy/test.cfg <<'END'
frontend test
    mode http
    timeout client 1h
    bind 127.0.0.1:8081
    http-request wait-for-body time 1h
    http-request return status 200 content-type text/plain string "$V"
END
    notifying_unit proxy '/proxy/ --stop-signal USR1 -- haproxy -Ws -f /etc/haproxy/test.cfg'
    kvctl put /proxy/v first
    systemctl start proxy
    prints first curl -sf http://127.0.0.1:8081/
    kvctl put /proxy/v second
    eventually prints second curl -sf http://127.0.0.1:8081/
    has proxy NRestarts 0
    # This request is complete only after HAProxy has closed its port.
    exec 3<>/dev/tcp/127.0.0.1/8081
    printf '%s\r\n' 'POST / HTTP/1.1' 'Host: test' 'Expect: 100-continue' 'Connection: close' 'Content-Length: 1' '' >&3
    read -r <&3
    systemctl stop --no-block proxy
    eventually fails prints 8081 ss -ltn
    printf x >&3
    prints second cat <&3
    eventually has proxy ActiveState inactive
}

# More changes than systemd allows starts.
watch_restart() {
    unit burst.service <<<$'[Service]\nEnvironmentFile=/run/shop.env\nExecStart=shop\nRestart=always'
    systemd-run -u watcher -E MARTLET_ENDPOINTS sh -c "$(example ../reference/run reload/watch | sed 's/shop$/burst/')"
    eventually logged burst 'started with dark'
    for theme in {1..8}; do kvctl put /shop/theme "$theme"; done
    eventually logged burst 'started with 8'
    has burst ActiveState active
    systemctl stop watcher burst
}

# After a reboot. The DHCP server starts only when every unit has had to do without an address.
late_dhcp() {
    eventually logged kvagent 'waiting for an address' -p warning..warning
    eventually logged martlet '^Error: .*10.0.0.1' -p err
    eventually logged shop 'started with (light|dark)'
    start_dhcp
    guide deployment deployment/connect
    prints value kvctl get /kept
    eventually logged shop 'started with 8'
    eventually logged kvagent 'agent started address=10.0.0.1'
    eventually prints '^10.0.0.1$' dig +short @127.0.0.1 -p 8600 web.service.consul
    eventually prints templates curl -sf http://127.0.0.1:81/
    has martlet-backup.timer ActiveState active
}

other_directory() {
    systemctl stop martlet
    has martlet Result success
    mv /var/lib/martlet /srv
    edit /etc/martlet/martlet.yaml /var/lib/martlet /srv/martlet
    fails systemctl start martlet
    example deployment drop-in | unit martlet.service.d/override.conf
    systemctl restart martlet
    guide deployment deployment/connect
}

journal() {
    journalctl --sync
    prints ' warning ' journalctl -p warning _COMM=kvserver
    logged shop 'starting with the values in' -p warning
    fails journalctl -p warning --grep 'Z (info|notice) '
    fails journalctl --grep 'thread priority|^<[0-7]>'
}

removal() {
    apt-get remove martlet
    for name in martlet kvagent martlet-backup.timer; do has "$name" ActiveState inactive; done
    [ -z "$(find /etc/systemd/system -xtype l \( -name 'martlet*' -o -name 'kvagent*' \))" ]
    has_backups 2
}

# In a guest of its own.
upgrade() {
    unset MARTLET_ENDPOINTS
    apt-get install -y /share/released/martlet_0.11.0_*.deb
    edit /etc/martlet/martlet.yaml 'name: default' 'name: mine'
    echo 'service: {name: web, port: 80}' >/etc/kvagent/services/web.yaml
    systemctl enable --now martlet kvagent martlet-backup.timer
    eventually prints web/guest kvctl get --prefix /services/
    kvctl put /kept value
    install_package
    fails prints '^0.11.0$' dpkg-query -W -f "\${Version}" martlet
    [ "/proc/$(property martlet MainPID)/exe" -ef /usr/bin/kvserver ]
    [ "/proc/$(property kvagent MainPID)/exe" -ef /usr/bin/kvagent ]
    kvctl endpoint health --wait 1m
    grep 'name: mine' /etc/martlet/martlet.yaml
    prints value kvctl get /kept
    eventually prints '"registered": ?true' curl -sf http://127.0.0.1:2390/status
    has martlet-backup.timer ActiveState active
    systemctl start martlet-backup
}

"$@"
