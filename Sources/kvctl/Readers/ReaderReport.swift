import EtcdWire
import FoundationEssentials
import KVClient
import KVRollouts
import MartletRollingCore

/// What a reader says about one range of keys. The instances of applications and subscribers store
/// different records, and only this file tells them apart.
struct ReaderReport {
    /// What all reports of one reader have in common.
    struct Identity: Hashable {
        let name: String
        var app: String?
        /// Instances can share a name.
        var instance: String = ""
    }

    /// The values that a reader runs, or has tried.
    struct Version: Hashable {
        let revision: Int64
        /// The record revisions of the rollouts whose staged values are among them.
        var rollouts: [Int64] = []
    }

    enum Activity {
        case following
        /// It applies newer values when it can. The text says what it waits for.
        case waiting(String)
        /// It may have stopped, so nobody should wait for it.
        case absent(String)
        /// Even if it lacks no key, it has yet to show that the values work.
        case unproven(String)
        /// Another instance's failure has stopped the change.
        case held(String)
        case rejecting(String, Version)
        case lost(lease: Int64)
    }

    let identity: Identity
    let range: KeyRange
    /// The same in the reports that a subscriber's processes make on one range.
    var label: String = ""
    var labels: [String: String] = [:]
    /// Nil if it is unknown.
    var running: Version?
    var activity: Activity = .following

    /// The revisions whose values it runs or has tried.
    var revisions: [Int64] {
        let tried: Version? = if case .rejecting(_, let version) = activity { version } else { nil }
        return [running, tried].compactMap { $0?.revision }
    }

    static func all(_ statuses: [SubscriberStatus], _ apps: [(name: String, state: Application)])
        -> [ReaderReport]
    {
        // An instance with `--as` is also a subscriber of that name.
        let twins: [String: [SubscriberStatus]] = Dictionary(
            grouping: statuses.filter(\.isInApplication), by: \.subscriber.name)
        let names: Set<String> = Set(
            apps.flatMap { $0.state.statuses.map(\.name) + $0.state.lostInstances.map(\.name) })
        let subscribers: [SubscriberStatus] = statuses.filter {
            !$0.isInApplication || !names.contains($0.subscriber.name)
        }
        return subscribers.map(ReaderReport.init)
            + apps.flatMap { instances(of: $0, $1, twins) + lostInstances(of: $0, $1) }
    }

    static func lostInstances(of app: String, _ state: Application) -> [ReaderReport] {
        state.lostInstances.flatMap { trace in
            trace.prefixes.map {
                ReaderReport(
                    identity: Identity(name: trace.name, app: app, instance: "\(trace.lease)"),
                    range: .prefix([UInt8]($0)), activity: .lost(lease: trace.lease))
            }
        }
    }

    private static func instances(
        of app: String, _ state: Application, _ twins: [String: [SubscriberStatus]]
    ) -> [ReaderReport] {
        state.instances.flatMap { id, instance in
            let status: Application.Instance = instance.status
            // An instance with an unreadable status may read any key.
            return (status.prefixes ?? [Data()]).map { prefix in
                let twin: SubscriberStatus? = twins[status.name]?.first {
                    $0.range.utf8.elementsEqual(prefix)
                }
                let running: Version? = revision(of: status, under: prefix, state).map {
                    Version(revision: $0, rollouts: twin?.appliedRollouts ?? [])
                }
                return ReaderReport(
                    identity: Identity(name: status.name, app: app, instance: id),
                    range: .prefix([UInt8](prefix)), labels: twin?.subscriber.labels ?? [:],
                    running: running, activity: activity(of: status, state))
            }
        }
    }

    private static func revision(
        of status: Application.Instance, under prefix: Data, _ state: Application
    ) -> Int64? {
        if [.ready, .starting].contains(status.state), status.reason == nil {
            return max(status.revision, status.seen ?? 0)
        }
        // It reports one revision, but may have started with this prefix's proven version and newer
        // values of another.
        if let proven = state.proven[prefix]?.record, proven.isOpen, status.prefixes?.count != 1,
            status.revision > proven.revision
        {
            return nil
        }
        return status.revision > 0 ? status.revision : nil
    }

    private static func activity(of status: Application.Instance, _ state: Application) -> Activity
    {
        if let reason = status.reason, status.state != .ready {
            let isOwn: Bool =
                reason != state.failure?.summary || state.failure?.instance == status.name
            return isOwn
                ? .rejecting(reason, Version(revision: status.seen ?? .max)) : .held(reason)
        }
        switch status.state {
        case .ready, .stopped: return .following
        case .waiting: return .waiting(status.stall ?? "waiting for its turn")
        case .updating: return .unproven("in its turn")
        case .starting: return .unproven("starting")
        case .unready: return .unproven("not ready")
        }
    }
}

extension ReaderReport {
    init(_ status: SubscriberStatus) {
        let bytes: [UInt8] = Array(status.range.utf8)
        let rollouts: [Int64] = status.appliedRollouts
        identity = Identity(name: status.subscriber.name)
        range = status.isKey ? .key(bytes) : .prefix(bytes)
        label = status.label
        labels = status.subscriber.labels
        running = Version(revision: status.revision, rollouts: rollouts)
        if !status.failureReason.isEmpty {
            activity = .rejecting(
                status.failureReason, Version(revision: status.triedRevision, rollouts: rollouts))
        } else if status.isIdle {
            activity = .absent("its Consul client has no blocking query")
        } else if status.isStarting || status.isUnready {
            activity = .unproven(status.isStarting ? "starting" : "staged values, not ready")
        } else if !status.obstacle.isEmpty {
            activity = .waiting(status.obstacle)
        }
    }
}

extension KVClient {
    func subscriberStatuses() async throws(KVClientError) -> [SubscriberStatus] {
        try await state(of: .prefix(ReservedKeys.instances)).pairs.compactMap(SubscriberStatus.init)
    }
}
