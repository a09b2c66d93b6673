# shellcheck shell=bash source=/dev/null
source ./harness.sh

cat >/etc/martlet/martlet.yaml <<'END'
listen-client-urls: http://10.0.0.1:2379
listen-peer-urls: http://10.0.0.1:2380
initial-cluster-wait: false
quota-backend-bytes: 50000000
END
cp "$REPOSITORY/monitoring/alerts.yml" .
export OTEL_BSP_SCHEDULE_DELAY=50

scenario() {
    example connect
    # Only logs the requests. TracingTests checks their contents.
    start collector python3 -m http.server --bind 127.0.0.1 4318
    eventually curl http://127.0.0.1:4318/
    background tracing
    serving 1
    curl -fsS 10.0.0.1:2379/v3/kv/range -d '{"key":"Zm9v"}' \
        -H 'traceparent: 00-0123456789abcdef0123456789abcdef-0123456789abcdef-01'
    eventually printed collector "POST /v1/traces"

    # On a busy machine, doctor reports a slow disk until the startup writes have aged out.
    block status >status.block
    eventually bash -e status.block
    printed eventually "is healthy"
    printed eventually quorum

    block top >top.block
    eventually bash -e top.block
    printed eventually "client memory"
    printed eventually requests_per_second

    block prometheus.yml >scrape.yml
    "$PROMTOOL" check config scrape.yml
    stop tracing collector
}
twice scenario
