import EtcdWire
import Glibc
import KVCore
import MartletRaftCore
import MartletRelease
import MartletReplica
import NIOHTTP1

/// Serves `/metrics` by collecting the counters of all components.
///
/// It runs on the event loop, which owns the counters. That is affordable because Prometheus
/// scrapes only about every 15 s.
struct MemberMetrics {
    let replica: ReplicaLoop
    let peers: PeerNetwork
    let host: HostMonitor
    let logWriter: LogWriter
    /// Nil if tracing is disabled.
    let tracer: Tracer?

    func register(at router: HTTPRouter, services: ClientServices) {
        router.on("/metrics") { _, exchange in
            exchange.respond(.ok, type: MetricsText.type, text(services))
        }
    }

    private func text(_ services: ClientServices) -> [UInt8] {
        var text = MetricsText()
        let status = replica.status
        add(status, to: &text)
        addSizes(status, to: &text)
        addContents(status, services, to: &text)
        addTraffic(services, to: &text)
        addOverload(status, services.sessions.budget, to: &text)
        addHealth(to: &text)
        addPlacement(to: &text)
        Self.add(replica.requestCounts, to: &text)
        text.add(.lastSnapshotSent, services.downloads.lastCompletionSeconds)
        text.add(.lastBackup, host.lastBackup.seconds)
        text.add(.failingLogins, services.auth.failingUsers.map { (["user": $0.name], $0.count) })
        text.add(.exportedSpans, tracer?.exportedSpans)
        text.add(.droppedSpans, tracer?.droppedSpans)
        text.add(.certificateExpiry, host.certificates().map { (["use": $0.use], $0.notAfter) })
        ProcessStats().add(to: &text)
        return text.bytes
    }

    private func add(_ status: MemberStatus, to text: inout MetricsText) {
        text.add(.hasLeader, status.leader != nil)
        text.add(.isLeader, status.isLeader)
        text.add(.isLearner, status.isLearner)
        text.add(.leaderChanges, replica.leaderChangeCount)
        text.add(.proposalsCommitted, status.commitIndex)
        text.add(.proposalsApplied, status.appliedIndex)
        text.add(.proposalsPending, UInt64(status.pendingWrites))
        text.add(.proposalsFailed, replica.requestCounts.failedWrites)
        text.add(.serverVersion, [(["server_version": Version.etcdAPI], 1)])
        let id = String(status.id, radix: 16)
        text.add(.serverID, [(["server_id": id], 1)])
        let minor: String = Version.etcdAPI.split(separator: ".").prefix(2).joined(separator: ".")
        text.add(.etcdClusterVersion, [(["cluster_version": minor], 1)])
        text.add(
            .knownPeers,
            status.members.map { (["Local": id, "Remote": String($0.id, radix: 16)], 1) })
        text.add(
            .activePeers,
            peers.meters.map {
                (["Local": id, "Remote": String($0.peer, radix: 16)], $0.meter.isActive ? 1 : 0)
            })
        text.add(.buildInfo, [(["version": Release.version, "commit": Release.commit ?? ""], 1)])
        text.add(.clusterVersion, UInt64(status.clusterVersion))
        text.add(.term, status.term)
        text.add(.revision, UInt64(clamping: status.revision))
        text.add(
            .alarms,
            Alarm.Kind.allCases.map { kind in
                (
                    ["kind": "\(kind)".lowercased()],
                    status.alarms.contains { $0.kind == kind } ? 1 : 0
                )
            })
    }

    private func addContents(
        _ status: MemberStatus, _ services: ClientServices, to text: inout MetricsText
    ) {
        let counts: MemberCounts = replica.counts
        text.add(.keys, UInt64(counts.keys))
        text.add(.leases, UInt64(counts.leases))
        text.add(.watches, UInt64(counts.watches))
        text.add(.watchStreams, UInt64(services.sessions.watchStreamCount))
        text.add(.currentRevision, UInt64(clamping: status.revision))
        text.add(.compactedRevision, UInt64(clamping: counts.compactedRevision))
        text.add(.authRevision, counts.authRevision)
        text.add(.authEnabled, replica.auth.isEnabled)
        text.add(.users, UInt64(replica.auth.userNames.count))
        text.add(.slowWatches, UInt64(counts.slowWatches))
        text.add(.puts, counts.activity.puts)
        text.add(.deletions, counts.activity.deletions)
        text.add(.grantedLeases, counts.activity.grantedLeases)
        text.add(.renewedLeases, counts.leaseRenewals)
        text.add(.revokedLeases, counts.activity.revokedLeases)
        text.add(.expiredLeases, counts.activity.expiredLeases)
        let changes = BlockedChangeCounts {
            replica.pairs(from: $0, before: $1, limit: 1).first?.key
        }
        text.add(.stoppedChanges, changes.stopped + FailedSubscribers.count(read: replica.pairs))
        text.add(.stalledChanges, changes.stalled)
        text.add(.lostReaders, LostReaders.count(read: replica.pairs))
    }

    private func addSizes(_ status: MemberStatus, to text: inout MetricsText) {
        text.add(.databaseSize, status.logicalBytes)
        text.add(.databaseSizeInUse, status.logicalBytes)
        // Alerting rules divide by the quota, so omit it when there is none instead of reporting 0.
        text.add(.quota, status.quotaBytes == .max ? nil : status.quotaBytes)
        text.add(.revisionHistorySize, status.historyBytes)
        text.add(.changeHistorySize, status.changeHistoryBytes)
        text.add(.leaseSize, status.leaseBytes)
        let syncs = logWriter.syncTimes.histogram
        text.add(.logBytes, logWriter.writtenBytes)
        text.add(.logSyncs, syncs)
        text.add(.backendCommits, syncs)
        let machine = host.report
        text.add(.dataSize, machine.dataBytes)
        text.add(.freeDisk, machine.freeDiskBytes)
        text.add(.openFiles, machine.openFiles)
        text.add(.openFileLimit, machine.openFileLimit)
    }

    private func addTraffic(_ services: ClientServices, to text: inout MetricsText) {
        let traffic = services.sessions.traffic
        text.add(.clientSentBytes, traffic.sentBytes)
        text.add(.clientReceivedBytes, traffic.receivedBytes)
        text.add(.connections, UInt64(services.sessions.connectionCount))
        let meters = peers.meters.map { (id: String($0.peer, radix: 16), meter: $0.meter) }
        text.add(.peerSentBytes, meters.map { (["To": $0.id], $0.meter.sentBytes) })
        text.add(.peerReceivedBytes, meters.map { (["From": $0.id], $0.meter.receivedBytes) })
        text.add(.peerSentFailures, meters.map { (["To": $0.id], $0.meter.failures) })
        text.add(.peerRoundTrips, meters.map { (["To": $0.id], $0.meter.roundTrips) })
    }

    private func addOverload(
        _ status: MemberStatus, _ budget: MemoryBudget, to text: inout MetricsText
    ) {
        budget.measureAll()
        text.add(.clientMemory, UInt64(budget.usedBytes))
        text.add(.clientMemoryLimit, UInt64(budget.limitBytes))
        text.add(.throttledConnections, UInt64(budget.throttledCount))
        text.add(.evictedConnections, budget.evictions.count)
        text.add(.queuedRequests, UInt64(status.queuedRequests))
        text.add(.diskStalled, status.isDiskStalled)
    }

    private func addHealth(to text: inout MetricsText) {
        var details: MemberDetails = host.report
        host.addClusterDetails(&details)
        let samples: [(MetricsText.Labels, UInt64)] = HealthProblem.allCases.map {
            (["problem": $0.rawValue], details.describe($0) == nil ? 0 : 1)
        }
        text.add(.healthProblem, samples)
        text.add(.repairs, replica.counts.repairs)
    }

    private func addPlacement(to text: inout MetricsText) {
        let own: MemberPlacement = replica.placement
        text.add(.leaderPriority, [(["zone": own.zone], UInt64(own.leaderPriority))])
        let lags: [(labels: MetricsText.Labels, lag: ReplicationLag.Lag)] =
            replica.peerLags.sorted { $0.key < $1.key }.map { id, lag in
                (["To": String(id, radix: 16)], lag)
            }
        text.add(.peerLagEntries, lags.map { ($0.labels, $0.lag.entries) })
        text.add(.peerLagTime, seconds: lags.map { ($0.labels, Double($0.lag.microseconds) / 1e6) })
    }

    // MARK: - Requests

    /// Adds every series even while it is zero, as etcd does. Queries compute open requests as
    /// started minus handled, and return nothing if either series is missing.
    private static func add(_ counts: RequestCounts, to text: inout MetricsText) {
        text.add(.ranges, counts.endedCount(.range, .ok) + counts.endedCount(.rangeStream, .ok))
        text.add(.healthFailures, counts.healthFailures)
        text.add(
            .clientRequests,
            [true, false].map { (isUnary: Bool) -> (MetricsText.Labels, UInt64) in
                let count: UInt64 = methods.filter { $0.isUnary == isUnary }
                    .reduce(0) { $0 + counts.startedCount($1.method) }
                return (
                    ["client_api_version": "unknown", "type": isUnary ? "unary" : "stream"], count
                )
            })
        text.add(
            .requestsStarted, methods.map { ($0.labels, counts.startedCount($0.method)) })
        text.add(
            .requestsHandled,
            methods.flatMap { method in
                method.endings.map { ($0.labels, counts.endedCount(method.method, $0.code)) }
            })
        text.add(
            .requestLatency,
            methods.filter { $0.isUnary && $0.isServed }
                .map { ($0.labels, counts.latencies($0.method)) })
    }

    private struct Method {
        let method: RPCMethod
        let isUnary: Bool
        let isServed: Bool
        let labels: MetricsText.Labels
        /// The possible status codes. An unimplemented method has only one.
        let endings: [(code: GRPCStatusCode, labels: MetricsText.Labels)]

        init(_ method: RPCMethod) {
            self.method = method
            let type =
                switch (method.isClientStreaming, method.isServerStreaming) {
                case (false, false): "unary"
                case (false, true): "server_stream"
                case (true, false): "client_stream"
                case (true, true): "bidi_stream"
                }
            isUnary = type == "unary"
            isServed = RequestRoute(method) != nil
            let parts = method.path.split(separator: "/").map(String.init)
            labels = ["grpc_type": type, "grpc_service": parts[0], "grpc_method": parts[1]]
            endings = (isServed ? GRPCStatusCode.allCases : [.unimplemented]).map { code in
                let labels: MetricsText.Labels = [
                    "grpc_type": type, "grpc_service": parts[0], "grpc_method": parts[1],
                    "grpc_code": code.name,
                ]
                return (code, labels)
            }
        }
    }

    private static let methods = RPCMethod.allCases.map(Method.init)
}

extension RequestCounts {
    /// The number of writes that were cancelled, timed out or failed as unavailable.
    fileprivate var failedWrites: UInt64 {
        let writes: [RPCMethod] = [.put, .deleteRange, .txn, .compact, .leaseGrant, .leaseRevoke]
        let codes: [GRPCStatusCode] = [.canceled, .deadlineExceeded, .unavailable]
        return writes.reduce(0) { sum, method in
            codes.reduce(sum) { $0 + endedCount(method, $1) }
        }
    }
}

/// This process's statistics from `/proc/self/stat`.
private struct ProcessStats {
    /// Field positions in `/proc/self/stat`, counted after the program name, which may contain
    /// spaces.
    private enum Field {
        static let userTicks = 11
        static let systemTicks = 12
        static let startTicks = 19
        static let virtualBytes = 20
        static let residentPages = 21
    }

    private let fields: [UInt64?]

    init() {
        let text = KernelFile.read("/proc/self/stat")
        fields = text.split(separator: ")").last?.split(separator: " ").map { UInt64($0) } ?? []
    }

    private subscript(place: Int) -> UInt64? { place < fields.count ? fields[place] : nil }

    func add(to text: inout MetricsText) {
        text.add(.residentMemory, self[Field.residentPages].map { $0 * UInt64(getpagesize()) })
        text.add(.virtualMemory, self[Field.virtualBytes])
        let ticksPerSecond = Double(sysconf(Int32(_SC_CLK_TCK)))
        if let user = self[Field.userTicks], let system = self[Field.systemTicks] {
            text.add(.processorTime, Double(user + system) / ticksPerSecond)
        }
        if let start = self[Field.startTicks], let boot = Self.bootSeconds {
            text.add(.startTime, boot + Double(start) / ticksPerSecond)
        }
    }

    private static let bootSeconds: Double? = {
        let line = KernelFile.read("/proc/stat").split(separator: "\n").first {
            $0.hasPrefix("btime ")
        }
        return line.flatMap { Double($0.dropFirst("btime ".count)) }
    }()
}
