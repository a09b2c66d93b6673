# shellcheck shell=bash source=/dev/null
source ./harness.sh

local_member
# The examples rely on the agent's default ports and on the system's nginx.
script bin/kvagent <<'END'
case $1 in
status) set -- "$@" --http 127.0.0.1:2390 ;;
--*) set -- "$@" --http 127.0.0.1:2390 --dns 127.0.0.1:8600 ;;
esac
exec "$PROGRAMS/kvagent" "$@"
END
script bin/nginx <<END
exec "$NGINX_PROGRAM" -p /etc/nginx -c nginx.conf -e stderr "\$@"
END
mkdir -p /etc/nginx/conf.d site demo/ports
cat >/etc/nginx/nginx.conf <<'END'
daemon off;
pid nginx.pid;
events {}
http {
  access_log off;
  client_body_temp_path temp;
  proxy_temp_path temp;
  fastcgi_temp_path temp;
  uwsgi_temp_path temp;
  scgi_temp_path temp;
  include conf.d/*.conf;
  server {
    listen 127.0.0.1:8000;
    # With a variable, nginx starts before the upstream exists.
    location / { set $name web; proxy_pass http://$name; }
  }
}
END
start nginx bin/nginx
eventually test -s /etc/nginx/nginx.pid
echo welcome >site/index.html
kvctl put /services/db/1 127.0.0.1:8080
kvctl put team 'a"b'

scenario() {
    block db.yaml >demo/ports/db.yaml
    start web python3 -m http.server --bind 127.0.0.1 --directory site 8080
    background start
    eventually prints welcome curl http://127.0.0.1:8000/
    eventually prints welcome curl http://127.0.0.1:5432/
    eventually prints 8080 dig @127.0.0.1 -p 8600 +short web.service.consul SRV
    example query
    printed query web.conf
    grep -q 'SRV.* 8080 ' logs/query
    grep -q '".*8080' logs/query

    block upstream.ctmpl >t.ctmpl
    prints "server 127.0.0.1:8080;" kvagent render t.ctmpl
    block quoting.ctmpl >t.ctmpl
    prints 'X-Team "a\"b";' kvagent render t.ctmpl

    # Without any instance, nginx must still accept the file.
    stop web
    eventually grep down /etc/nginx/conf.d/web.conf
    bin/nginx -t
    stop start
}
twice scenario
