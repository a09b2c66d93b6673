/// etcd settings that are accepted but have no effect, each with the reason logged at startup.
extension FlagTable {
    static let withoutEffect: [Flag] = [
        Flag(
            "wal-dir", .member, .text, .none("the log and snapshots are both stored in --data-dir")),
        Flag(
            "max-snapshots", .member, .number, usual: "5",
            .none("obsolete snapshots are removed automatically")),
        Flag(
            "max-wals", .member, .number, usual: "5",
            .none("obsolete log segments are removed automatically")),
        Flag(
            "initial-election-tick-advance", .member, .toggle, usual: "true",
            .none("election timers do not use ticks")),
        Flag(
            "backend-bbolt-freelist-type", .member, .text, usual: "map", .none("there is no bbolt")),
        Flag(
            "backend-batch-interval", .member, .duration,
            .none("there is no bbolt")),
        Flag(
            "backend-batch-limit", .member, .number, usual: "0",
            .none("there is no bbolt")),
        Flag(
            "bootstrap-defrag-threshold-megabytes",
            older: ["experimental-bootstrap-defrag-threshold-megabytes"],
            .member, .number, usual: "0",
            .none("there is nothing to defragment")),
        Flag(
            "stop-grpc-service-on-defrag", older: ["experimental-stop-grpc-service-on-defrag"],
            .member, .toggle, usual: "false",
            .none("there is nothing to defragment")),
        Flag(
            "txn-mode-write-with-shared-buffer",
            older: ["experimental-txn-mode-write-with-shared-buffer"],
            .member, .toggle, usual: "true",
            .none("there is no such buffer")),
        Flag(
            "max-concurrent-streams", .member, .number, usual: "4294967295",
            .none("streams per connection have a built-in limit")),
        Flag(
            "grpc-keepalive-min-time", .member, .duration, usual: "5s",
            .none("only a ping flood closes a connection")),
        Flag(
            "grpc-keepalive-interval", .member, .duration, usual: "2h",
            .none("idle clients are pinged after 30 s")),
        Flag(
            "grpc-keepalive-timeout", .member, .duration, usual: "20s",
            .none("unresponsive clients are disconnected after 20 s")),
        Flag(
            "socket-reuse-port", .member, .toggle, usual: "false",
            .none("ports are exclusive, so that a duplicate member is detected")),
        Flag("socket-reuse-address", .member, .toggle, usual: "false", .none("it is always on")),
        Flag(
            "raft-read-timeout", .member, .duration, usual: "5s",
            .none("failed peers are detected by missing responses")),
        Flag(
            "raft-write-timeout", .member, .duration, usual: "5s",
            .none("failed peers are detected by missing responses")),
        Flag(
            "memory-mlock", older: ["experimental-memory-mlock"], .member, .toggle, usual: "false",
            .none("memory is not locked; disable swap instead")),
        Flag("unsafe-no-fsync", .member, .toggle, usual: "false", .none("every write is synced")),
        Flag(
            "strict-reconfig-check", .cluster, .toggle, usual: "true",
            .none("changes that would lose quorum are always rejected")),
        Flag("pre-vote", .cluster, .toggle, usual: "true", .none("it is always on")),
        Flag(
            "max-learners", older: ["experimental-max-learners"], .cluster, .number, usual: "1",
            .none("a cluster has one learner at a time")),
        Flag(
            "discovery-fallback", .cluster, .text, usual: "proxy",
            .none("there is no discovery service")),
        Flag("discovery-proxy", .cluster, .text, .none("there is no discovery service")),
        Flag(
            "discovery-dial-timeout", .cluster, .duration, usual: "2s",
            .none("there is no discovery service")),
        Flag(
            "discovery-request-timeout", .cluster, .duration, usual: "5s",
            .none("there is no discovery service")),
        Flag(
            "discovery-keepalive-time", .cluster, .duration, usual: "2s",
            .none("there is no discovery service")),
        Flag(
            "discovery-keepalive-timeout", .cluster, .duration, usual: "6s",
            .none("there is no discovery service")),
        Flag(
            "discovery-insecure-transport", .cluster, .toggle, usual: "true",
            .none("there is no discovery service")),
        Flag(
            "discovery-insecure-skip-tls-verify", .cluster, .toggle, usual: "false",
            .none("there is no discovery service")),
        Flag(
            "enable-v2", .cluster, .toggle, usual: "false",
            .none("only version 3 of the API is served")),
        Flag(
            "v2-deprecation", .cluster, .text, usual: "write-only",
            .none("there is no v2 store")),
        Flag(
            "experimental-enable-v2v3", .cluster, .text,
            .none("only version 3 of the API is served")),
        Flag("proxy-failure-wait", .cluster, .number, usual: "5000", .none("there is no proxy")),
        Flag(
            "proxy-refresh-interval", .cluster, .number, usual: "30000", .none("there is no proxy")),
        Flag("proxy-dial-timeout", .cluster, .number, usual: "1000", .none("there is no proxy")),
        Flag("proxy-write-timeout", .cluster, .number, usual: "5000", .none("there is no proxy")),
        Flag("proxy-read-timeout", .cluster, .number, usual: "0", .none("there is no proxy")),
        Flag(
            "downgrade-check-time", older: ["experimental-downgrade-check-time"],
            .cluster, .duration, usual: "5s",
            .none("members negotiate the cluster version automatically")),
        Flag(
            "compaction-batch-limit", older: ["experimental-compaction-batch-limit"],
            .history, .number, usual: "1000",
            .none("compaction paces itself")),
        Flag(
            "compaction-sleep-interval", older: ["experimental-compaction-sleep-interval"],
            .history, .duration, usual: "10ms",
            .none("compaction paces itself")),
        Flag(
            "enable-lease-checkpoint", older: ["experimental-enable-lease-checkpoint"],
            .history, .toggle, usual: "false",
            .none("remaining lease TTLs are always checkpointed")),
        Flag(
            "enable-lease-checkpoint-persist",
            older: ["experimental-enable-lease-checkpoint-persist"],
            .history, .toggle, usual: "false",
            .none("remaining lease TTLs are always checkpointed")),
        Flag("logger", .log, .text, usual: "zap", .none("there is only one logger")),
        Flag(
            "log-outputs", older: ["log-output"], .log, .list, usual: "default", alike: ["stderr"],
            .none("the log goes to standard error")),
        Flag("log-package-levels", .log, .text, .none("--log-level applies to all modules")),
        Flag("debug", .log, .toggle, usual: "false", .none("use --log-level debug")),
        Flag(
            "disable-log-sampling", .log, .toggle, usual: "false",
            .none("repeated messages are always rate-limited")),
        Flag(
            "enable-log-rotation", .log, .toggle, usual: "false",
            .none("the log goes to standard error; rotate it externally")),
        Flag(
            "log-rotation-config-json", .log, .text,
            .none("the log goes to standard error; rotate it externally")),
        Flag(
            "client-cert-file", .security, .text,
            .none("the gateway needs no connection to its own member")),
        Flag(
            "client-key-file", .security, .text,
            .none("the gateway needs no connection to its own member")),
        Flag(
            "skip-client-san-verification", .security, .toggle, usual: "false",
            .none("only peers' addresses are verified; see --peer-skip-client-san-verification")),
        Flag(
            "metrics", .monitoring, .text, usual: "basic", .none("all metrics are always exported")),
        Flag(
            "enable-pprof", .monitoring, .toggle, usual: "false",
            .none("Go profiles are not available")),
        Flag(
            "warning-apply-duration", older: ["experimental-warning-apply-duration"],
            .monitoring, .duration, usual: "100ms",
            .none(
                "--warning-unary-request-duration logs slow requests with the latency of each step"
            )),
        Flag(
            "initial-corrupt-check", older: ["experimental-initial-corrupt-check"],
            .other, .toggle, usual: "false",
            .none("all checksums are verified at every start")),
        Flag(
            "corrupt-check-time", older: ["experimental-corrupt-check-time"],
            .other, .duration, usual: "0s",
            .none(
                "members compare state hashes continuously; see also etcdctl endpoint hashkv --cluster"
            )),
        Flag(
            "compact-hash-check-enabled", older: ["experimental-compact-hash-check-enabled"],
            .other, .toggle, usual: "false",
            .none(
                "members compare state hashes continuously; see also etcdctl endpoint hashkv --cluster"
            )),
        Flag(
            "compact-hash-check-time", older: ["experimental-compact-hash-check-time"],
            .other, .duration, usual: "1m",
            .none(
                "members compare state hashes continuously; see also etcdctl endpoint hashkv --cluster"
            )),
        Flag(
            "feature-gates", .other, .text,
            .none("etcd's gated features are either always on or unsupported")),
    ]
}
