/// The name, type and help text of every metric.
///
/// Metrics that etcd also has keep etcd's names and labels, so that its dashboards and alerting
/// rules work. Where etcd uses a gauge for a value that only grows, this is a counter, which works
/// in the same queries.
extension Metric {
    // MARK: - etcd metrics: member

    static let hasLeader = Metric(
        .gauge, "etcd_server_has_leader", "Whether this member has a leader.")
    static let isLeader = Metric(
        .gauge, "etcd_server_is_leader", "Whether this member is the leader.")
    static let isLearner = Metric(
        .gauge, "etcd_server_is_learner", "Whether this member is a learner.")
    static let leaderChanges = Metric(
        .counter, "etcd_server_leader_changes_seen_total",
        "Number of leader changes seen, including a leader regained after none.")
    static let proposalsCommitted = Metric(
        .counter, "etcd_server_proposals_committed_total",
        "Index of the last committed log entry on this member.")
    static let proposalsApplied = Metric(
        .counter, "etcd_server_proposals_applied_total",
        "Index of the last log entry that this member has applied.")
    static let proposalsPending = Metric(
        .gauge, "etcd_server_proposals_pending", "Writes pending on this member.")
    static let proposalsFailed = Metric(
        .counter, "etcd_server_proposals_failed_total",
        "Writes that were cancelled, timed out, or failed with no leader or an unknown outcome.")
    static let clientRequests = Metric(
        .counter, "etcd_server_client_requests_total", "Unary requests and streams started.")
    static let healthFailures = Metric(
        .counter, "etcd_server_health_failures", "Requests to /health that reported a failure.")
    static let quota = Metric(
        .gauge, "etcd_server_quota_backend_bytes",
        "Space quota in bytes, above which writes are rejected; absent if there is no quota.")
    static let serverVersion = Metric(
        .gauge, "etcd_server_version", "The etcd API version served, as a label; always 1.")
    static let serverID = Metric(
        .gauge, "etcd_server_id", "The member's ID in hexadecimal, as a label; always 1.")
    static let etcdClusterVersion = Metric(
        .gauge, "etcd_cluster_version", "The minor version of the etcd API, as a label; always 1.")

    // MARK: - etcd metrics: contents

    static let keys = Metric(
        .gauge, "etcd_debugging_mvcc_keys_total", "Keys that exist at the current revision.")
    static let watches = Metric(
        .gauge, "etcd_debugging_mvcc_watcher_total", "Watches on this member.")
    static let watchStreams = Metric(
        .gauge, "etcd_debugging_mvcc_watch_stream_total", "Open watch streams on this member.")
    static let currentRevision = Metric(
        .gauge, "etcd_debugging_mvcc_current_revision", "The store's current revision.")
    static let compactedRevision = Metric(
        .gauge, "etcd_debugging_mvcc_compact_revision", "The revision of the last compaction.")
    static let authRevision = Metric(
        .gauge, "etcd_debugging_auth_revision", "The revision of users and roles.")
    static let puts = Metric(.counter, "etcd_mvcc_put_total", "Keys written.")
    static let ranges = Metric(
        .counter, "etcd_mvcc_range_total", "Range requests served, excluding transactions.")
    static let deletions = Metric(.counter, "etcd_mvcc_delete_total", "Keys deleted.")
    static let slowWatches = Metric(
        .gauge, "etcd_debugging_mvcc_slow_watcher_total", "Watches that are behind the store.")
    static let grantedLeases = Metric(
        .counter, "etcd_debugging_lease_granted_total", "Leases granted.")
    static let renewedLeases = Metric(
        .counter, "etcd_debugging_lease_renewed_total", "Lease renewals served as the leader.")
    static let revokedLeases = Metric(
        .counter, "etcd_debugging_lease_revoked_total", "Leases revoked or expired.")
    static let expiredLeases = Metric(
        .counter, "etcd_debugging_server_lease_expired_total", "Leases expired.")
    static let logBytes = Metric(
        .counter, "etcd_disk_wal_write_bytes_total", "Bytes written to the log.")

    // MARK: - etcd metrics: data and disk

    static let databaseSize = Metric(
        .gauge, "etcd_mvcc_db_total_size_in_bytes",
        "Logical size of keys, history and leases, which counts against the space quota.")
    static let databaseSizeInUse = Metric(
        .gauge, "etcd_mvcc_db_total_size_in_use_in_bytes",
        "Equal to the total size, because Martlet needs no defragmentation.")
    static let logSyncs = Metric(
        .histogram, "etcd_disk_wal_fsync_duration_seconds",
        "Latency of writing and syncing a batch of the log.")
    static let backendCommits = Metric(
        .histogram, "etcd_disk_backend_commit_duration_seconds",
        "Equal to the log's sync latency, because writes wait only for the log.")

    // MARK: - etcd metrics: network

    static let knownPeers = Metric(
        .gauge, "etcd_network_known_peers", "The members that this member knows; always 1.")
    static let activePeers = Metric(
        .gauge, "etcd_network_active_peers", "Whether this member is connected to another member.")
    static let peerSentBytes = Metric(
        .counter, "etcd_network_peer_sent_bytes_total",
        "Bytes sent to another member, excluding snapshots.")
    static let peerReceivedBytes = Metric(
        .counter, "etcd_network_peer_received_bytes_total",
        "Bytes received from another member, excluding snapshots.")
    static let peerSentFailures = Metric(
        .counter, "etcd_network_peer_sent_failures_total",
        "Failed connections to another member, and messages dropped while it was unreachable.")
    static let peerRoundTrips = Metric(
        .histogram, "etcd_network_peer_round_trip_time_seconds",
        "Round-trip time of a ping to another member.")
    static let clientSentBytes = Metric(
        .counter, "etcd_network_client_grpc_sent_bytes_total", "Bytes sent to gRPC clients.")
    static let clientReceivedBytes = Metric(
        .counter, "etcd_network_client_grpc_received_bytes_total",
        "Bytes received from gRPC clients.")

    // MARK: - Requests, with the standard gRPC metric names

    static let requestsStarted = Metric(
        .counter, "grpc_server_started_total",
        "Requests started, over gRPC or the JSON gateway.")
    static let requestsHandled = Metric(
        .counter, "grpc_server_handled_total",
        "Requests completed, by status code; started minus handled is the number in progress.")
    static let requestLatency = Metric(
        .histogram, "grpc_server_handling_seconds",
        "Latency of unary requests, from the request message to the response.")

    // MARK: - Process

    static let residentMemory = Metric(
        .gauge, "process_resident_memory_bytes", "Resident memory size in bytes.")
    static let virtualMemory = Metric(
        .gauge, "process_virtual_memory_bytes", "Virtual memory size in bytes.")
    static let processorTime = Metric(
        .counter, "process_cpu_seconds_total",
        "Total user and system CPU time in seconds.")
    static let startTime = Metric(
        .gauge, "process_start_time_seconds", "Process start time, in seconds since 1970.")
    static let openFiles = Metric(
        .gauge, "process_open_fds", "Open file descriptors, including connections.")
    static let openFileLimit = Metric(
        .gauge, "process_max_fds", "Maximum number of open file descriptors.")

    // MARK: - Martlet metrics

    static let buildInfo = Metric(
        .gauge, "martlet_build_info", "Martlet's release and commit, as labels; always 1.")
    static let clusterVersion = Metric(
        .gauge, "martlet_cluster_version", "The cluster version that this member has applied.")
    static let term = Metric(.gauge, "martlet_raft_term", "The current Raft term.")
    static let revision = Metric(
        .gauge, "martlet_revision", "The current revision of this member's store.")
    static let leaderPriority = Metric(
        .gauge, "martlet_leader_priority", "This member's leader priority, labelled with its zone.")
    static let peerLagEntries = Metric(
        .gauge, "martlet_peer_lag_entries",
        "Committed entries not yet durable on another member; reported by the leader only.")
    static let peerLagTime = Metric(
        .gauge, "martlet_peer_lag_seconds",
        "Age of the oldest committed entry not yet durable on another member; leader only.")
    static let revisionHistorySize = Metric(
        .gauge, "martlet_history_bytes",
        "Bytes of the space quota used by the revision history, which compaction frees.")
    static let changeHistorySize = Metric(
        .gauge, "martlet_kept_changes_bytes",
        "Size of the change history, which is outside the space quota and at most a tenth of it.")
    static let leases = Metric(.gauge, "martlet_leases", "Leases that have not ended.")
    static let leaseSize = Metric(
        .gauge, "martlet_leases_bytes", "Bytes of the space quota used by leases.")
    static let stoppedChanges = Metric(
        .gauge, "martlet_rolling_changes_stopped",
        "Applications that a stopped change holds back, and other subscribers that reject values.")
    static let stalledChanges = Metric(
        .gauge, "martlet_rolling_changes_stalled",
        "Applications whose rolling change waits for an operator or for an instance to recover.")
    static let lostReaders = Metric(
        .gauge, "martlet_lost_readers",
        "Readers that have vanished without leaving, and may still serve old values.")
    static let alarms = Metric(
        .gauge, "martlet_alarm_active", "Whether an alarm of this kind is active.")
    static let connections = Metric(
        .gauge, "martlet_client_connections", "Open connections of gRPC clients.")
    static let clientMemory = Metric(
        .gauge, "martlet_client_memory_bytes",
        "Bytes held for clients: their requests and unsent responses.")
    static let clientMemoryLimit = Metric(
        .gauge, "martlet_client_memory_limit_bytes", "The client memory budget in bytes.")
    static let throttledConnections = Metric(
        .gauge, "martlet_client_connections_throttled",
        "Connections that are paused because they exceed their share of the memory budget.")
    static let evictedConnections = Metric(
        .counter, "martlet_client_connections_evicted_total",
        "Slow connections that were closed or lost their watches to a full memory budget.")
    static let queuedRequests = Metric(
        .gauge, "martlet_requests_queued", "Requests queued by the scheduler.")
    static let diskStalled = Metric(
        .gauge, "martlet_disk_stalled",
        "Whether a write to the log has been outstanding for an election timeout.")
    static let healthProblem = Metric(
        .gauge, "martlet_health_problem",
        "Whether this member has the labelled problem, which also fails kvctl's health checks.")
    static let repairs = Metric(
        .counter, "martlet_repairs_total",
        "Times that this member has found damaged or missing files, and has written its state again."
    )
    static let lastSnapshotSent = Metric(
        .gauge, "martlet_snapshot_sent_timestamp_seconds",
        "When this process last sent a client a whole snapshot, in seconds since 1970, or 0.")
    static let lastBackup = Metric(
        .gauge, "martlet_backup_timestamp_seconds",
        "Unix time of the last backup of this member that kvctl has stored, or 0.")
    static let authEnabled: Metric = Metric(
        .gauge, "martlet_auth_enabled", "Whether clients must authenticate.")
    static let users: Metric = Metric(.gauge, "martlet_users", "The number of users.")
    static let failingLogins: Metric = Metric(
        .gauge, "martlet_failing_logins",
        "Failed logins of a user without a pause of five minutes, from the fifth on.")
    static let certificateExpiry = Metric(
        .gauge, "martlet_certificate_expiration_timestamp_seconds",
        "Earliest expiry of the certificates loaded for this use, in seconds since 1970.")
    static let exportedSpans = Metric(
        .counter, "martlet_trace_spans_exported_total",
        "Spans accepted by the trace collector; present only if tracing is enabled.")
    static let droppedSpans = Metric(
        .counter, "martlet_trace_spans_dropped_total",
        "Spans dropped because the queue was full or the trace collector did not accept them.")
    static let dataSize = Metric(
        .gauge, "martlet_data_directory_bytes", "Disk space used by the data directory.")
    static let freeDisk = Metric(
        .gauge, "martlet_disk_free_bytes", "Free space on the data directory's disk.")
}
