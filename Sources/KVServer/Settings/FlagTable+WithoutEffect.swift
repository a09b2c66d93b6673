/// etcd settings that are accepted but have no effect, each with the reason logged at startup.
extension FlagTable {
    static let withoutEffect: [Flag] = [
        Flag(
            "wal-dir", .member, .text, .none("the log and snapshots are both stored in --data-dir")),
        Flag(
            "max-snapshots", .member, .number, defaultValue: "5",
            .none("obsolete snapshots are removed automatically")),
        Flag(
            "max-wals", .member, .number, defaultValue: "5",
            .none("obsolete log segments are removed automatically")),
        Flag(
            "initial-election-tick-advance", .member, .toggle, defaultValue: "true",
            .none("election timers do not use ticks")),
        Flag(
            "backend-bbolt-freelist-type", .member, .text, defaultValue: "map",
            .none("there is no bbolt")),
        Flag(
            "backend-batch-interval", .member, .duration,
            .none("there is no bbolt")),
        Flag(
            "backend-batch-limit", .member, .number, defaultValue: "0",
            .none("there is no bbolt")),
        Flag(
            "bootstrap-defrag-threshold-megabytes",
            older: ["experimental-bootstrap-defrag-threshold-megabytes"],
            .member, .number, defaultValue: "0",
            .none("there is nothing to defragment")),
        Flag(
            "stop-grpc-service-on-defrag", older: ["experimental-stop-grpc-service-on-defrag"],
            .member, .toggle, defaultValue: "false",
            .none("there is nothing to defragment")),
        Flag(
            "txn-mode-write-with-shared-buffer",
            older: ["experimental-txn-mode-write-with-shared-buffer"],
            .member, .toggle, defaultValue: "true",
            .none("there is no such buffer")),
        Flag(
            "max-concurrent-streams", .member, .number, defaultValue: "4294967295",
            .none("streams per connection have a built-in limit")),
        Flag(
            "grpc-keepalive-min-time", .member, .duration, defaultValue: "5s",
            .none("only a ping flood closes a connection")),
        Flag(
            "grpc-keepalive-interval", .member, .duration, defaultValue: "2h",
            .none("idle clients are pinged after 30 s")),
        Flag(
            "grpc-keepalive-timeout", .member, .duration, defaultValue: "20s",
            .none("unresponsive clients are disconnected after 20 s")),
        Flag(
            "socket-reuse-port", .member, .toggle, defaultValue: "false",
            .none("ports are exclusive, so that a duplicate member is detected")),
        Flag(
            "socket-reuse-address", .member, .toggle, defaultValue: "false",
            .none("it is always on")),
        Flag(
            "raft-read-timeout", .member, .duration, defaultValue: "5s",
            .none("failed peers are detected by missing responses")),
        Flag(
            "raft-write-timeout", .member, .duration, defaultValue: "5s",
            .none("failed peers are detected by missing responses")),
        Flag(
            "memory-mlock", older: ["experimental-memory-mlock"], .member, .toggle,
            defaultValue: "false",
            .none("memory is not locked; disable swap instead")),
        Flag(
            "unsafe-no-fsync", .member, .toggle, defaultValue: "false",
            .none("every write is synced")),
        Flag(
            "strict-reconfig-check", .cluster, .toggle, defaultValue: "true",
            .none("changes that would lose quorum are always rejected")),
        Flag("pre-vote", .cluster, .toggle, defaultValue: "true", .none("it is always on")),
        Flag(
            "max-learners", older: ["experimental-max-learners"], .cluster, .number,
            defaultValue: "1",
            .none("a cluster has one learner at a time")),
        Flag(
            "discovery-fallback", .cluster, .text, defaultValue: "proxy",
            .none("there is no discovery service")),
        Flag("discovery-proxy", .cluster, .text, .none("there is no discovery service")),
        Flag(
            "discovery-dial-timeout", .cluster, .duration, defaultValue: "2s",
            .none("there is no discovery service")),
        Flag(
            "discovery-request-timeout", .cluster, .duration, defaultValue: "5s",
            .none("there is no discovery service")),
        Flag(
            "discovery-keepalive-time", .cluster, .duration, defaultValue: "2s",
            .none("there is no discovery service")),
        Flag(
            "discovery-keepalive-timeout", .cluster, .duration, defaultValue: "6s",
            .none("there is no discovery service")),
        Flag(
            "discovery-insecure-transport", .cluster, .toggle, defaultValue: "true",
            .none("there is no discovery service")),
        Flag(
            "discovery-insecure-skip-tls-verify", .cluster, .toggle, defaultValue: "false",
            .none("there is no discovery service")),
        Flag(
            "enable-v2", .cluster, .toggle, defaultValue: "false",
            .none("only version 3 of the API is served")),
        Flag(
            "v2-deprecation", .cluster, .text, defaultValue: "write-only",
            .none("there is no v2 store")),
        Flag(
            "experimental-enable-v2v3", .cluster, .text,
            .none("only version 3 of the API is served")),
        Flag(
            "proxy-failure-wait", .cluster, .number, defaultValue: "5000",
            .none("there is no proxy")),
        Flag(
            "proxy-refresh-interval", .cluster, .number, defaultValue: "30000",
            .none("there is no proxy")),
        Flag(
            "proxy-dial-timeout", .cluster, .number, defaultValue: "1000",
            .none("there is no proxy")),
        Flag(
            "proxy-write-timeout", .cluster, .number, defaultValue: "5000",
            .none("there is no proxy")),
        Flag(
            "proxy-read-timeout", .cluster, .number, defaultValue: "0", .none("there is no proxy")),
        Flag(
            "downgrade-check-time", older: ["experimental-downgrade-check-time"],
            .cluster, .duration, defaultValue: "5s",
            .none("members negotiate the cluster version automatically")),
        Flag(
            "compaction-batch-limit", older: ["experimental-compaction-batch-limit"],
            .history, .number, defaultValue: "1000",
            .none("compaction paces itself")),
        Flag(
            "compaction-sleep-interval", older: ["experimental-compaction-sleep-interval"],
            .history, .duration, defaultValue: "10ms",
            .none("compaction paces itself")),
        Flag(
            "enable-lease-checkpoint", older: ["experimental-enable-lease-checkpoint"],
            .history, .toggle, defaultValue: "false",
            .none("remaining lease TTLs are always checkpointed")),
        Flag(
            "enable-lease-checkpoint-persist",
            older: ["experimental-enable-lease-checkpoint-persist"],
            .history, .toggle, defaultValue: "false",
            .none("remaining lease TTLs are always checkpointed")),
        Flag("logger", .log, .text, defaultValue: "zap", .none("there is only one logger")),
        Flag(
            "log-outputs", older: ["log-output"], .log, .list, defaultValue: "default",
            equivalentValues: ["stderr"],
            .none("the log goes to standard error")),
        Flag("log-package-levels", .log, .text, .none("--log-level applies to all modules")),
        Flag("debug", .log, .toggle, defaultValue: "false", .none("use --log-level debug")),
        Flag(
            "disable-log-sampling", .log, .toggle, defaultValue: "false",
            .none("repeated messages are always rate-limited")),
        Flag(
            "enable-log-rotation", .log, .toggle, defaultValue: "false",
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
            "skip-client-san-verification", .security, .toggle, defaultValue: "false",
            .none("only peers' addresses are verified; see --peer-skip-client-san-verification")),
        Flag(
            "metrics", .monitoring, .text, defaultValue: "basic",
            .none("all metrics are always exported")),
        Flag(
            "enable-pprof", .monitoring, .toggle, defaultValue: "false",
            .none("Go profiles are not available")),
        Flag(
            "warning-apply-duration", older: ["experimental-warning-apply-duration"],
            .monitoring, .duration, defaultValue: "100ms",
            .none(
                "--warning-unary-request-duration logs slow requests with the latency of each step"
            )),
        Flag(
            "initial-corrupt-check", older: ["experimental-initial-corrupt-check"],
            .other, .toggle, defaultValue: "false",
            .none("all checksums are verified at every start")),
        Flag(
            "corrupt-check-time", older: ["experimental-corrupt-check-time"],
            .other, .duration, defaultValue: "0s",
            .none(
                "members compare state hashes continuously; see also kvctl endpoint hashkv --cluster"
            )),
        Flag(
            "compact-hash-check-enabled", older: ["experimental-compact-hash-check-enabled"],
            .other, .toggle, defaultValue: "false",
            .none(
                "members compare state hashes continuously; see also kvctl endpoint hashkv --cluster"
            )),
        Flag(
            "compact-hash-check-time", older: ["experimental-compact-hash-check-time"],
            .other, .duration, defaultValue: "1m",
            .none(
                "members compare state hashes continuously; see also kvctl endpoint hashkv --cluster"
            )),
        Flag(
            "feature-gates", .other, .text,
            .none("etcd's gated features are either always on or unsupported")),
    ]
}
