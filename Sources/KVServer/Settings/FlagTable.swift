import MartletSocketTransport
import NIOCore

/// The table of all settings. To add one, declare it here and read it in `ServerConfiguration(_:)`.
enum FlagTable {
    static let all = supported + security + withoutEffect + rejected

    private static let byName = Dictionary(
        uniqueKeysWithValues: all.flatMap { flag in flag.allNames.map { ($0, flag) } })

    /// Returns the flag with this current or former name.
    static subscript(name: String) -> Flag? { byName[name] }

    static var names: [String] { all.flatMap(\.allNames) }

    /// The flag that names the configuration file. It is not allowed within that file.
    static let configFile = "config-file"

    /// The flag that makes the bootstrap wait for all initial members.
    static let initialClusterWait = "initial-cluster-wait"

    // MARK: - Supported settings

    private static let supported: [Flag] = [
        Flag(
            configFile, .member, .text,
            .supported(
                """
                YAML configuration file whose keys are flag names. As in etcd, all other flags \
                and environment variables are then ignored.
                """)),
        Flag(
            "name", .member, .text, defaultValue: "default",
            .supported("This member's name, as in --initial-cluster.")),
        Flag(
            "data-dir", .member, .text,
            .supported("Data directory. (default: ./NAME.martlet)")),
        Flag(
            "listen-client-urls", .member, .list, defaultValue: "http://localhost:2379",
            .supported("Comma-separated URLs to listen on for clients. Port 0 means a free port.")),
        Flag(
            "listen-client-http-urls", .member, .list,
            .supported(
                """
                Additional URLs for the JSON gateway, web UI, health and metrics, without gRPC. The \
                client URLs keep serving both.
                """)),
        Flag(
            "listen-peer-urls", .member, .list, defaultValue: "http://localhost:2380",
            .supported("Comma-separated URLs to listen on for peers. Port 0 means a free port.")),
        Flag(
            "heartbeat-interval", .member, .number, defaultValue: "100",
            .supported("Interval between leader heartbeats, in milliseconds.")),
        Flag(
            "election-timeout", .member, .number, defaultValue: "1000",
            .supported("Milliseconds without a leader before an election; at least 5 heartbeats.")),
        Flag(
            "snapshot-count", .member, .number, defaultValue: "0",
            .supported(
                "Log entries that trigger a snapshot of up to 8 MiB; otherwise, log size decides.")),
        Flag(
            "snapshot-catchup-entries", older: ["experimental-snapshot-catchup-entries"], .member,
            .number, defaultValue: "5000",
            .supported("Number of log entries retained after a snapshot for slow followers.")),
        Flag(
            "snapshot-format", .member, .choice(["martlet", "etcd"]), defaultValue: "martlet",
            .supported(
                """
                Format of the snapshots that clients download. etcd's tools can verify and restore \
                the etcd format, which omits the change history, last wills and pending \
                confirmations.
                """)),
        Flag(
            "quota-backend-bytes", .member, .number, defaultValue: "0",
            .supported(
                """
                Space quota: the logical size in bytes at which writes are rejected. The smallest \
                value among voters applies. 0 chooses what fits the memory limit, up to 2 GiB; a \
                negative value disables the quota.
                """)),
        Flag(
            "max-request-bytes", .member, .number, defaultValue: "1572864",
            .supported("Maximum request size in bytes, up to 10485760.")),
        Flag(
            "max-txn-ops", .member, .number, defaultValue: "10000",
            .supported("Maximum number of operations in each list of a transaction.")),
        Flag(
            "connection-rate-limit", .member, .number, defaultValue: "0",
            .supported(
                """
                Maximum requests per second on one connection; 0 for no limit. Lease renewals and \
                health checks are exempt.
                """)),
        Flag(
            "user-rate-limit", .member, .number, defaultValue: "0",
            .supported(
                """
                Maximum requests per second from one user to this member, across all connections; \
                0 for no limit.
                """)),
        Flag(
            "client-memory-bytes", .member, .number, defaultValue: "0",
            .supported(
                """
                Memory for the requests and unsent responses of all clients; at least 16 MiB. 0 \
                chooses an eighth of the memory limit, up to 256 MiB.
                """)),
        Flag(
            "watch-progress-notify-interval",
            older: ["experimental-watch-progress-notify-interval"], .member, .duration,
            defaultValue: "10m",
            .supported("Interval of progress notifications for idle watches that request them.")),
        Flag(
            "enable-grpc-gateway", .member, .toggle, defaultValue: "true",
            .supported("Serve the JSON gateway under /v3/, and the web UI.")),
        Flag(
            "cors", .member, .list,
            .supported(
                """
                Allowed CORS origins, such as https://config.example.com, or * for all. The \
                member's own origin is always allowed.
                """)),
        Flag(
            "idle-poll", .member, .number,
            defaultValue: "\(IdlePolling.defaultLimit.nanoseconds / 1_000)",
            .supported(
                """
                Microseconds to busy-poll before sleeping while requests are frequent; 0 disables \
                polling. Specific to Martlet.
                """)),

        Flag(
            "initial-cluster", .cluster, .list,
            .supported(
                """
                All initial members as comma-separated NAME=URL pairs. Like all --initial-… \
                flags, it is ignored once the data directory is initialized. (default: only this \
                member)
                """)),
        Flag(
            "initial-cluster-state", .cluster, .choice(["new", "existing"]), defaultValue: "new",
            .supported("\"new\" to create a cluster, \"existing\" to join one.")),
        Flag(
            initialClusterWait, .cluster, .toggle, defaultValue: "true",
            .supported(
                """
                Bootstrap a new cluster only after every initial member has responded; a single \
                member listens for one second. With false, an empty member starts immediately, \
                unless its peers have recorded another data directory for it. Specific to Martlet.
                """)),
        Flag(
            "initial-cluster-token", .cluster, .text, defaultValue: "martlet-cluster",
            .supported("Distinguishes clusters that are bootstrapped with the same URLs.")),
        Flag(
            "initial-advertise-peer-urls", .cluster, .list,
            .supported("URLs to advertise to peers. (default: --listen-peer-urls)")),
        Flag(
            "advertise-client-urls", .cluster, .list,
            .supported("URLs to advertise to clients. (default: --listen-client-urls)")),
        Flag(
            "zone", .cluster, .text,
            .supported(
                """
                This member's site or availability zone, for kvctl doctor, kvctl member list \
                --zones and the web UI. Specific to Martlet.
                """)),
        Flag(
            "leader-priority", .cluster, .number, defaultValue: "50",
            .supported(
                """
                From 0 to 100. Leadership moves to the healthy voter with the highest priority; \
                any voter can still lead. Specific to Martlet.
                """)),
        Flag(
            "max-cluster-version", .cluster, .number, defaultValue: "0",
            .supported(
                """
                Keeps the cluster version from rising above this, so that an upgrade can be rolled \
                back; at least 8, or 0 for no limit. One member's limit holds the cluster. \
                Specific to Martlet.
                """)),

        Flag(
            "auto-compaction-mode", .history, .choice(["periodic", "revision"]),
            defaultValue: "periodic",
            .supported("Whether --auto-compaction-retention is a duration or a revision count.")),
        Flag(
            "auto-compaction-retention", .history, .text, defaultValue: "0",
            .supported(
                """
                Revision history to retain: 12h, 30m or a number of hours, or a revision count in \
                revision mode. 0 retains everything while space allows.
                """)),
        Flag(
            "change-history-days", .history, .number,
            defaultValue: "90",
            .supported(
                """
                Retention of the change history in days, regardless of compaction; 0 for no \
                limit. The leader's value applies.
                """)),

        Flag(
            "auth-token", .security, .text, defaultValue: "simple",
            .supported(
                """
                Token type: simple, or jwt,sign-method=METHOD,priv-key=FILE,pub-key=FILE,ttl=10m \
                for JSON Web Tokens.
                """)),
        Flag(
            "auth-token-ttl", .security, .number, defaultValue: "300",
            .supported("Seconds after which an unused simple token expires.")),
        Flag(
            "bcrypt-cost", .security, .number, defaultValue: "10",
            .supported("Cost of password hashing, as a power of two from 4 to 31.")),

        Flag(
            "listen-metrics-urls", .monitoring, .list,
            .supported(
                """
                Additional URLs that serve only metrics and health checks, without access to \
                data.
                """)),
        Flag(
            "health-details-key-file", .monitoring, .text,
            .supported(
                """
                File containing an API key. /health?details then requires that key in X-Api-Key, \
                or a client address in --health-details-from.
                """)),
        Flag(
            "health-details-from", .monitoring, .list,
            .supported(
                """
                Addresses or networks, such as 10.0.0.0/8, that may read /health?details without \
                the key.
                """)
        ),
        Flag(
            "warning-unary-request-duration",
            older: ["experimental-warning-unary-request-duration"],
            .monitoring, .duration, defaultValue: "300ms",
            .supported("Log requests whose latency exceeds this duration.")),
        Flag(
            "enable-distributed-tracing", older: ["experimental-enable-distributed-tracing"],
            .monitoring, .toggle, defaultValue: "false",
            .supported(
                """
                Export request traces to a collector. OpenTelemetry variables such as \
                OTEL_EXPORTER_OTLP_ENDPOINT also enable tracing, and offer more options.
                """)),
        Flag(
            "distributed-tracing-address", older: ["experimental-distributed-tracing-address"],
            .monitoring, .text, defaultValue: "localhost:4318",
            .supported(
                "OTLP/HTTP address of the collector. The gRPC port 4317 is replaced by 4318.")
        ),
        Flag(
            "distributed-tracing-service-name",
            older: ["experimental-distributed-tracing-service-name"],
            .monitoring, .text, defaultValue: "martlet", .supported("Service name in traces.")),
        Flag(
            "distributed-tracing-instance-id",
            older: ["experimental-distributed-tracing-instance-id"],
            .monitoring, .text, .supported("Instance ID in traces. (default: --name)")),
        Flag(
            "distributed-tracing-sampling-rate",
            older: ["experimental-distributed-tracing-sampling-rate"],
            .monitoring, .number, defaultValue: "0",
            .supported(
                """
                Samples per million requests without a parent trace. Other requests follow the \
                caller's sampling decision.
                """)),

        Flag(
            "log-level", .log, .choice(["debug", "info", "warn", "error", "panic", "fatal"]),
            defaultValue: "info",
            .supported("Minimum log level: debug, info, warn or error.")),
        Flag(
            "log-format", .log, .choice(["console", "json"]), defaultValue: "console",
            .supported("Log format: console or json.")),
    ]
}
