/// Every metric there is, with what Prometheus is told of it.
///
/// Those of etcd's have etcd's names and labels: its dashboards and alert rules read them. What etcd
/// has a gauge for although it only grows is a counter here, which serves the same expressions.
extension Metric {
    // MARK: - etcd's: the member

    static let hasLeader = Metric(
        .gauge, "etcd_server_has_leader", "Whether this member knows a leader.")
    static let isLeader = Metric(.gauge, "etcd_server_is_leader", "Whether this member leads.")
    static let isLearner = Metric(
        .gauge, "etcd_server_is_learner", "Whether this member has no vote.")
    static let leaderChanges = Metric(
        .counter, "etcd_server_leader_changes_seen_total",
        "How often this member got another leader, or found one again.")
    static let proposalsCommitted = Metric(
        .counter, "etcd_server_proposals_committed_total",
        "Index of the last log entry that this member knows to be committed.")
    static let proposalsApplied = Metric(
        .counter, "etcd_server_proposals_applied_total",
        "Index of the last log entry that this member has applied.")
    static let proposalsPending = Metric(
        .gauge, "etcd_server_proposals_pending", "Writes that wait here for their outcome.")
    static let proposalsFailed = Metric(
        .counter, "etcd_server_proposals_failed_total",
        "Writes that clients of this member gave up, or that ended without a leader or in doubt.")
    static let quota = Metric(
        .gauge, "etcd_server_quota_backend_bytes",
        "Size at which writes are refused; missing where there is no quota.")
    static let serverVersion = Metric(
        .gauge, "etcd_server_version", "The version of the etcd API that is served; always 1.")

    // MARK: - etcd's: data and disk

    static let databaseSize = Metric(
        .gauge, "etcd_mvcc_db_total_size_in_bytes",
        "Logical size of keys, history and leases: what counts towards the quota.")
    static let databaseSizeInUse = Metric(
        .gauge, "etcd_mvcc_db_total_size_in_use_in_bytes",
        "The same as the total size: there is nothing to defragment.")
    static let logSyncs = Metric(
        .histogram, "etcd_disk_wal_fsync_duration_seconds",
        "How long batches of the log took until they were safe on the disk.")
    static let backendCommits = Metric(
        .histogram, "etcd_disk_backend_commit_duration_seconds",
        "The same as for the log, which is the only thing that a write waits for.")

    // MARK: - etcd's: the network

    static let peerSentBytes = Metric(
        .counter, "etcd_network_peer_sent_bytes_total",
        "Bytes sent to another member, snapshots not counted.")
    static let peerReceivedBytes = Metric(
        .counter, "etcd_network_peer_received_bytes_total",
        "Bytes received from another member, snapshots not counted.")
    static let peerSentFailures = Metric(
        .counter, "etcd_network_peer_sent_failures_total",
        "Failed attempts to reach another member, and messages dropped while it was out of reach.")
    static let peerRoundTrips = Metric(
        .histogram, "etcd_network_peer_round_trip_time_seconds",
        "How long another member's process took to send a question back.")
    static let clientSentBytes = Metric(
        .counter, "etcd_network_client_grpc_sent_bytes_total", "Bytes sent to gRPC clients.")
    static let clientReceivedBytes = Metric(
        .counter, "etcd_network_client_grpc_received_bytes_total",
        "Bytes received from gRPC clients.")

    // MARK: - Calls, as gRPC's libraries name them

    static let callsStarted = Metric(
        .counter, "grpc_server_started_total",
        "Calls that have begun, over gRPC or as JSON.")
    static let callsHandled = Metric(
        .counter, "grpc_server_handled_total",
        "Calls that have ended, by their status; what is missing to those begun is open.")
    static let callTimes = Metric(
        .histogram, "grpc_server_handling_seconds",
        "How long calls with one answer took, from their message to the answer.")

    // MARK: - The process

    static let residentMemory = Metric(
        .gauge, "process_resident_memory_bytes", "Memory of the process that is in RAM.")
    static let virtualMemory = Metric(
        .gauge, "process_virtual_memory_bytes", "Address space of the process.")
    static let processorTime = Metric(
        .counter, "process_cpu_seconds_total",
        "Processor time of the process, the kernel's included.")
    static let startTime = Metric(
        .gauge, "process_start_time_seconds", "When the process began, in seconds since 1970.")
    static let openFiles = Metric(
        .gauge, "process_open_fds", "Open files, connections among them.")
    static let openFileLimit = Metric(
        .gauge, "process_max_fds", "Files that the process may have open.")

    // MARK: - Martlet's own

    static let buildInfo = Metric(
        .gauge, "martlet_build_info", "Martlet's version; always 1.")
    static let term = Metric(.gauge, "martlet_raft_term", "The term of consensus.")
    static let revision = Metric(
        .gauge, "martlet_revision", "The revision of this member's map.")
    static let leaderPriority: Metric = Metric(
        .gauge, "martlet_leader_priority", "This member's leader priority, labelled with its zone.")
    static let peerLagEntries: Metric = Metric(
        .gauge, "martlet_peer_lag_entries",
        "Committed entries that another member's disk lacks; reported by the leader only.")
    static let peerLagTime: Metric = Metric(
        .gauge, "martlet_peer_lag_seconds",
        "Age of the oldest committed entry that another member's disk lacks; by the leader only.")
    static let historySize = Metric(
        .gauge, "martlet_history_bytes",
        "What history takes of the quota: a compaction gives it back.")
    static let keptSize = Metric(
        .gauge, "martlet_kept_changes_bytes",
        "What changes that people made take beside the quota; a tenth of it at most.")
    static let leaseSize = Metric(
        .gauge, "martlet_leases_bytes", "What leases take of the quota.")
    static let alarms = Metric(
        .gauge, "martlet_alarm_active", "Whether an alarm of this kind is on.")
    static let connections = Metric(
        .gauge, "martlet_client_connections", "Open connections of gRPC clients.")
    static let clientMemory: Metric = Metric(
        .gauge, "martlet_client_memory_bytes",
        "Bytes held for clients: their requests and unsent responses.")
    static let clientMemoryLimit: Metric = Metric(
        .gauge, "martlet_client_memory_limit_bytes", "The budget for those bytes.")
    static let throttledConnections: Metric = Metric(
        .gauge, "martlet_client_connections_throttled",
        "Connections that are paused because they exceed their share of the memory budget.")
    static let evictedConnections: Metric = Metric(
        .counter, "martlet_client_connections_evicted_total",
        "Stalled connections that were closed because the memory budget was full.")
    static let queuedRequests: Metric = Metric(
        .gauge, "martlet_requests_queued", "Requests that wait for their turn.")
    static let diskStalled: Metric = Metric(
        .gauge, "martlet_disk_stalled",
        "Whether a write to the log has been outstanding for an election timeout.")
    static let certificateExpiry = Metric(
        .gauge, "martlet_certificate_expiration_timestamp_seconds",
        "When the first certificate loaded for this use expires, in seconds since 1970.")
    static let exportedSpans = Metric(
        .counter, "martlet_trace_spans_exported_total",
        "Spans that the trace collector has taken; only where calls are traced.")
    static let droppedSpans = Metric(
        .counter, "martlet_trace_spans_dropped_total",
        "Spans that found no room, or that the trace collector didn't take.")
    static let dataSize = Metric(
        .gauge, "martlet_data_directory_bytes", "What the data directory takes of the disk.")
    static let freeDisk = Metric(
        .gauge, "martlet_disk_free_bytes", "What is free on the disk with the data directory.")
}
