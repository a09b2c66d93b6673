import FoundationEssentials
import KVClient
import KVRollouts

/// Which of the subscribers that a rollout selects have applied its staged values.
struct RolloutProgress: Equatable {
    /// One status report. A subscriber has one for each range that it reads.
    struct Reader: Hashable {
        let name: String
        let label: String
    }

    private static let maxNames: Int = 5

    private(set) var applied: Set<Reader> = []
    private(set) var pending: Set<Reader> = []

    /// Only subscribers that read one of the staged keys count.
    init(_ entry: Rollouts.Entry, _ reports: [SubscriberStatus]) {
        let rollout: Rollout = entry.rollout
        let staged = entry.values.map { (key: Rollouts.stableKey($0), revision: $0.modRevision) }
        for report in reports where rollout.target.includes(report.subscriber, salt: rollout.salt) {
            guard let stagedAt = staged.filter({ report.reads($0.key) }).map(\.revision).max()
            else { continue }
            let reader = Reader(name: report.subscriber.name, label: report.label)
            if report.hasApplied(rollout: entry.revision, stagedAt: stagedAt) {
                applied.insert(reader)
            } else {
                pending.insert(reader)
            }
        }
    }

    /// Keeps waiting for subscribers whose status has disappeared before they applied the values,
    /// which may have crashed them.
    mutating func keepPending(of earlier: RolloutProgress) {
        pending.formUnion(earlier.pending.subtracting(applied))
    }

    /// A rollout that reaches nobody has proved nothing.
    var isComplete: Bool { pending.isEmpty && !applied.isEmpty }

    var selectedCount: Int { Set(applied.union(pending).map(\.name)).count }

    var appliedCount: Int { selectedCount - Set(pending.map(\.name)).count }

    var summary: String {
        guard selectedCount > 0 else { return "no running subscriber receives the staged values" }
        let names: [String] = Set(pending.map(\.name)).sorted()
        let more: Int = names.count - Self.maxNames
        return
            "\(appliedCount) of \(Words.count(selectedCount, "selected subscriber")) applied the "
            + "staged values"
            + (names.isEmpty
                ? "" : "; pending: " + names.prefix(Self.maxNames).joined(separator: ", "))
            + (more > 0 ? " and \(more) more" : "")
    }
}
