import EtcdWire
import FoundationEssentials
import KVClient
import KVRollouts
import MartletRollingCore

/// What a reader says about one range of keys. The instances of applications and named readers store
/// different records, and only this file tells them apart.
package struct ReaderReport {
    /// What all reports of one reader have in common.
    package struct Identity: Hashable {
        package let name: String
        package var app: String?
        /// Instances can share a name, and so can a lost reader and a running one.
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
        /// Revoking the lease forgets it.
        case lost(lease: Int64, host: String?)
    }

    package let identity: Identity
    package let range: KeyRange
    /// The same in the reports that a named reader's processes make on one range.
    var label: String = ""
    var labels: [String: String] = [:]
    /// Nil if it is unknown.
    var running: Version?
    var activity: Activity = .following
    /// It runs a newer version of all keys but these.
    var partial: (blocked: BlockedKeys, tried: Version)?
    var hasStagedValues: Bool = false
    /// Whether it is busy with newer values.
    var isApplying: Bool = false
    /// The prefixes that take precedence over its range, the strongest last.
    var laterPrefixes: [Data] = []

    /// The lease of a lost reader's trace.
    fileprivate var traceLease: Int64? {
        if case .lost(let lease, _) = activity { lease } else { nil }
    }

    var causeOfLoss: String {
        let place: String = if case .lost(_, let host?) = activity { " from \(host)" } else { "" }
        return "it has vanished\(place), and may still serve old values"
    }

    func version(of key: Data) -> Version? {
        partial.flatMap { $0.blocked.contains(key) ? nil : $0.tried } ?? running
    }

    /// The revisions whose values it runs or has tried.
    var revisions: [Int64] {
        let tried: Version? = if case .rejecting(_, let version) = activity { version } else { nil }
        return [running, tried, partial?.tried].compactMap { $0?.revision }
    }

    fileprivate static func lostInstances(of app: String, _ state: Application) -> [ReaderReport] {
        state.lostInstances.flatMap { trace in
            trace.prefixes.map {
                ReaderReport(
                    identity: Identity(name: trace.name, app: app, instance: "\(trace.lease)"),
                    range: .prefix([UInt8]($0)),
                    running: Version(revision: trace.revision ?? trace.written),
                    activity: .lost(lease: trace.lease, host: trace.host),
                    laterPrefixes: trace.prefixes(after: $0))
            }
        }
    }

    fileprivate static func instances(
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
                    running: running, activity: activity(of: status, state),
                    hasStagedValues: twin?.isInRollout == true,
                    laterPrefixes: state.traces[id]?.prefixes(after: prefix) ?? [])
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
    /// - Parameter hasRollouts: whether the staged values of any rollout are in effect.
    fileprivate init(_ status: SubscriberStatus, hasRollouts: Bool = false, instance: String = "") {
        let bytes: [UInt8] = Array(status.range.utf8)
        let tried = Version(revision: status.triedRevision, rollouts: status.appliedRollouts)
        identity = Identity(name: status.subscriber.name, instance: instance)
        range = status.isKey ? .key(bytes) : .prefix(bytes)
        label = status.label
        labels = status.subscriber.labels
        running = Version(revision: status.revision, rollouts: status.appliedRollouts)
        partial = status.blocked.map { ($0, tried) }
        hasStagedValues = status.isInRollout
        isApplying = status.isApplying
        laterPrefixes = status.laterPrefixes.map { Data($0.utf8) }
        if !status.failureReason.isEmpty {
            activity =
                status.isInRollout && !hasRollouts
                ? .unproven("withdrawn staged values have failed: \(status.failureReason)")
                : .rejecting(status.failureReason, tried)
        } else if status.isIdle {
            activity = .absent("its Consul client has no blocking query")
        } else if status.isStarting || status.isUnready {
            activity = .unproven(status.isStarting ? "starting" : "staged values, not ready")
        } else if !status.obstacle.isEmpty {
            activity = .waiting(status.obstacle)
        } else if status.isTrying {
            activity = .unproven("trying staged values")
        }
    }

    fileprivate init(lost trace: ReaderRecords.Stored) {
        self.init(trace.status, instance: "\(trace.lease)")
        // One that has applied nothing has started with the values of that time.
        if trace.status.revision == 0 { running = Version(revision: trace.written) }
        activity = .lost(lease: trace.lease, host: trace.status.host)
    }
}

extension Application.Trace {
    fileprivate func prefixes(after own: Data) -> [Data] {
        Array(prefixes.reversed().prefix { $0 != own }.reversed())
    }
}

/// An instance with `--as` has the records of both kinds, and is one reader.
extension ReaderRecords {
    /// Those of the running readers outside of applications.
    var namedReports: [ReaderReport] { reports(of: statuses.filter { !$0.status.isInApplication }) }

    package var lostReports: [ReaderReport] {
        let instances: [ReaderReport] = applications.flatMap(ReaderReport.lostInstances)
        let names: Set<String> = Set(instances.map(\.identity.name))
        return instances
            + lostTraces.filter {
                !$0.status.isInApplication || !names.contains($0.status.subscriber.name)
            }.map(ReaderReport.init(lost:))
    }

    /// Revoking them forgets these lost readers.
    package func traceLeases(of lost: [ReaderReport]) -> Set<Int64> {
        let instances: Set<String> = Set(
            lost.filter { $0.identity.app != nil }.map(\.identity.name))
        let twins: [Stored] = lostTraces.filter {
            $0.status.isInApplication && instances.contains($0.status.subscriber.name)
        }
        return Set(lost.compactMap(\.traceLease) + twins.map(\.lease))
    }

    package var allReports: [ReaderReport] {
        let twins: [String: [SubscriberStatus]] = Dictionary(
            grouping: statuses.map(\.status).filter(\.isInApplication), by: \.subscriber.name)
        let names: Set<String> = Set(
            applications.values.flatMap { $0.statuses.map(\.name) + $0.lostInstances.map(\.name) })
        let named: [Stored] = statuses.filter {
            !$0.status.isInApplication || !names.contains($0.status.subscriber.name)
        }
        return reports(of: named) + lostReports
            + applications.flatMap { ReaderReport.instances(of: $0, $1, twins) }
    }

    private func reports(of statuses: [Stored]) -> [ReaderReport] {
        let hasRollouts: Bool = !activeRollouts.isEmpty
        return statuses.map { ReaderReport($0.status, hasRollouts: hasRollouts) }
    }
}
