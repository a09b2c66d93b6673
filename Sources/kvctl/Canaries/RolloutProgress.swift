import FoundationEssentials
import KVClient
import KVRollouts
import MartletChanges
import MartletSettings

/// Which of the subscribers that a rollout selects have applied its staged values, and whether that
/// has tested them.
struct RolloutProgress: Equatable {
    /// A subscriber has one for each range that it reads. Processes that share a name count as one.
    struct Reader: Hashable {
        let name: String
        let label: String
    }

    private static let maxNames: Int = 5

    private(set) var applied: Set<Reader> = []
    private(set) var pending: Set<Reader> = []
    /// The pending readers that are starting, or have applied the values and do not serve at present.
    private var unready: Set<Reader> = []
    /// The staged keys that make a difference to no selected subscriber.
    private(set) var untestedKeys: [Data] = []
    /// If that is all of them, the other subscribers to which they would.
    var exposed: Set<String> = []
    /// The selected subscribers that have yet to read their changed settings again.
    private var idle: Set<String> = []
    /// The number of selected readers when a wait began.
    private var firstCount: Int = 0

    /// Only subscribers that read one of the staged keys count.
    init(_ entry: StoredRollout, _ reports: [SubscriberStatus]) {
        let rollout: Rollout = entry.rollout
        let staged: [Data] = entry.values.map(StoredRollout.stableKey)
        var untested: [Data] = staged
        for report in reports where staged.contains(where: report.reads) {
            let reader = Reader(name: report.subscriber.name, label: report.label)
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
    mutating func keepPending(of earlier: RolloutProgress) {
        firstCount = earlier.firstCount
        var gone: Set<Reader> = earlier.pending.subtracting(applied).subtracting(pending)
        if applied.count >= firstCount { gone.subtract(earlier.unready) }
        pending.formUnion(gone)
        unready.formUnion(gone.intersection(earlier.unready))
    }

    mutating func recordCrash(of reader: Reader) {
        applied.remove(reader)
        pending.insert(reader)
        unready.insert(reader)
    }

    /// A rollout that reaches nobody has proved nothing. Nor has one that affects only others, or
    /// whose values no program has read.
    var isComplete: Bool { pending.isEmpty && !applied.isEmpty && exposed.isEmpty }

    var selectedCount: Int { Set(applied.union(pending).map(\.name)).count }

    var appliedCount: Int { selectedCount - Set(pending.map(\.name)).count }

    var summary: String {
        guard selectedCount > 0 else { return "no running subscriber receives the staged values" }
        let names: [String] = pending.map { $0.name + (unready.contains($0) ? " (not ready)" : "") }
        let parts: [String?] = [
            "\(appliedCount) of \(Words.count(selectedCount, "selected subscriber")) applied the "
                + "staged values",
            names.isEmpty ? nil : "pending: " + Self.list(names), gap,
        ]
        return parts.compactMap(\.self).joined(separator: "; ")
    }

    /// What the selected subscribers cannot test; nil if there is nothing.
    var gap: String? {
        guard idle.isEmpty else {
            return "a changed setting has not been read again by: \(Self.list(Array(idle))); send "
                + "it requests, or restart it if it reads that setting only at its start"
        }
        guard !untestedKeys.isEmpty else { return nil }
        let keys: String = Self.list(untestedKeys.map { String(rawBytes: $0).shellQuoted })
        return "no effect on any selected subscriber: " + keys
            + (exposed.isEmpty ? "" : "; widen the rollout to one of: " + Self.list(Array(exposed)))
    }

    private static func list(_ items: [String]) -> String {
        let sorted: [String] = Set(items).sorted()
        let more: Int = sorted.count - maxNames
        return sorted.prefix(maxNames).joined(separator: ", ")
            + (more > 0 ? " and \(more) more" : "")
    }
}
