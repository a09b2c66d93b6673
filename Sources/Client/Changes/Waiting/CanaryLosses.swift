import EtcdWire
import KVClient
import KVRollouts

/// Finds the canaries that the staged values may have killed before they could report a failure.
struct CanaryLosses {
    private let store: any KeyStore
    /// Whether a lost reader was running when a rollout started, by its trace's lease and that revision.
    private var wasRunning: [[Int64]: Bool] = [:]

    init(_ store: any KeyStore) { self.store = store }

    /// The selected readers that were lost during a rollout, unless others have taken their places.
    mutating func canaries(
        of entry: StoredRollout, _ progress: RolloutProgress, _ records: ReaderRecords
    )
        async throws -> Set<RolloutProgress.Reader>
    {
        var lost: Set<RolloutProgress.Reader> = []
        for trace in records.lostTraces
        where RolloutProgress(entry, [trace.status]).selectedCount > 0 {
            if try await isLost(trace, during: entry) { lost.insert(.init(trace.status)) }
        }
        // A supervisor may have replaced a lost reader under another name.
        let newcomers: [RolloutProgress.Reader] = records.statuses
            .filter { $0.created > entry.startedAt }.map { .init($0.status) }
            .filter(progress.applied.contains)
        return Set(lost.map(\.name)).count > Set(newcomers.map(\.name)).count ? lost : []
    }

    /// An earlier loss says nothing about the staged values. In doubt, they may have caused it.
    private mutating func isLost(_ trace: ReaderRecords.Stored, during entry: StoredRollout)
        async throws -> Bool
    {
        guard trace.written <= entry.startedAt else { return true }
        let question: [Int64] = [trace.lease, entry.startedAt]
        if let known = wasRunning[question] { return known }
        let own: KeyRange = .prefix(StatusKey.bytes(name: trace.status.subscriber.name, label: ""))
        do throws(KVClientError) {
            let (pairs, _) = try await store.state(
                of: own, revision: entry.startedAt, keysOnly: false)
            wasRunning[question] = pairs.contains {
                SubscriberStatus($0)?.label == trace.status.label
            }
        } catch {
            guard error.kind == .refused(.outOfRange) else { throw error }
            wasRunning[question] = true
        }
        return wasRunning[question] == true
    }
}
