import FoundationEssentials
import KVClient
import KVRollouts
import MartletSettings

/// Which of the subscribers that a rollout selects have applied its staged values, and whether that
/// has tested them. Every command that spreads a rollout, or waits for it, decides by its `verdict`.
package struct RolloutProgress: Equatable {
    package enum Verdict {
        /// A subscriber has reported a failure with the staged values.
        case failed
        /// A selected subscriber has yet to apply them, or to become ready with them.
        case pending
        /// They reach nobody, or affect only subscribers that are not selected.
        case untested
        case proven

        /// An untested rollout needs more subscribers.
        package var allowsWidening: Bool { self == .untested || self == .proven }
    }

    /// A subscriber has one for each range that it reads. Processes that share a name count as one.
    package struct Reader: Hashable {
        package let name: String
        let label: String

        package init(_ report: SubscriberStatus) {
            name = report.subscriber.name
            label = report.label
        }
    }

    private let hasFailure: Bool
    package private(set) var applied: Set<Reader> = []
    package private(set) var pending: Set<Reader> = []
    /// The pending readers that are starting, or have applied the values and do not serve at present.
    private var unready: Set<Reader> = []
    /// The pending readers that have vanished during the rollout.
    package private(set) var lost: Set<Reader> = []
    /// The staged keys that make a difference to no selected subscriber.
    package private(set) var untestedKeys: [Data] = []
    /// If that is all of them, the other subscribers to which they would.
    package var exposed: Set<String> = []
    /// The selected subscribers that have yet to read their changed settings again.
    private var idle: Set<String> = []
    /// The number of selected readers when a wait began.
    private var firstCount: Int = 0

    /// Only subscribers that read one of the staged keys count.
    package init(_ entry: StoredRollout, _ reports: [SubscriberStatus]) {
        hasFailure = !entry.failures.isEmpty
        let rollout: Rollout = entry.rollout
        let staged: [Data] = entry.values.map(StoredRollout.stableKey)
        var untested: [Data] = staged
        for report in reports where staged.contains(where: report.reads) {
            let reader = Reader(report)
            let isAffected: Bool = report.unaffectedBy?.contains(entry.revision) == false
            guard rollout.target.includes(report.subscriber, salt: rollout.salt) else {
                if isAffected { exposed.insert(reader.name) }
                continue
            }
            if report.unreadRollouts.contains(entry.revision) { idle.insert(reader.name) }
            untested.removeAll { report.uses($0, of: entry.revision) }
            let hasApplied: Bool = report.hasApplied(rollout: entry.revision)
            if report.isStarting || hasApplied && report.isUnready {
                pending.insert(reader)
                unready.insert(reader)
            } else if hasApplied {
                applied.insert(reader)
            } else {
                pending.insert(reader)
            }
        }
        applied.subtract(pending)
        if untested.count < staged.count { exposed = [] }
        if selectedCount > 0 { untestedKeys = untested }
        firstCount = applied.count + pending.count
    }

    /// Keeps waiting for subscribers whose status has disappeared before they applied the values,
    /// which may have crashed them. One that has left while it was unready is awaited until
    /// another has taken its place.
    package mutating func keepPending(of earlier: RolloutProgress) {
        firstCount = earlier.firstCount
        var gone: Set<Reader> = earlier.pending.subtracting(applied).subtracting(pending)
            .subtracting(earlier.lost)
        if applied.count >= firstCount { gone.subtract(earlier.unready) }
        pending.formUnion(gone)
        unready.formUnion(gone.intersection(earlier.unready))
    }

    package mutating func recordCrash(of reader: Reader) {
        applied.remove(reader)
        pending.insert(reader)
        unready.insert(reader)
    }

    /// They are pending until they return, or an operator forgets them.
    mutating func recordLoss(of readers: Set<Reader>) {
        lost = readers
        pending.formUnion(readers)
    }

    package var verdict: Verdict {
        if hasFailure { return .failed }
        if !pending.isEmpty { return .pending }
        return applied.isEmpty || !exposed.isEmpty ? .untested : .proven
    }

    package var selectedCount: Int { Set(applied.union(pending).map(\.name)).count }

    package var appliedCount: Int { selectedCount - Set(pending.map(\.name)).count }

    package var summary: String {
        guard selectedCount > 0 else { return "no running subscriber receives the staged values" }
        let names: [String] = pending.map {
            $0.name + (lost.contains($0) ? " (lost)" : unready.contains($0) ? " (not ready)" : "")
        }
        let parts: [String?] = [
            "\(appliedCount) of \(Words.count(selectedCount, "selected subscriber")) applied the "
                + "staged values",
            names.isEmpty ? nil : "pending: " + Self.list(names), gap,
        ]
        return parts.compactMap(\.self).joined(separator: "; ")
    }

    /// What the selected subscribers cannot test; nil if there is nothing.
    package var gap: String? {
        guard idle.isEmpty else {
            return "a changed setting has not been read again by: \(Self.list(Array(idle))); send "
                + "it requests, or restart it if it reads that setting only at its start"
        }
        guard !untestedKeys.isEmpty else { return nil }
        let keys: String = Self.list(untestedKeys.map { $0.quoted })
        return "no effect on any selected subscriber: " + keys
            + (exposed.isEmpty ? "" : "; widen the rollout to one of: " + Self.list(Array(exposed)))
    }

    private static func list(_ items: [String]) -> String { Words.list(Set(items).sorted()) }
}
