import MartletDurableLog
import MartletRaftCore

/// Replaces small files of the data directory in the background, one at a time, and retries until
/// it succeeds.
struct RecordWriter: ~Copyable {
    /// The ID of its disk operation. The log's operations have lower IDs, and the remover's higher.
    static let operation: UInt64 = 1 << 62

    /// At most one for each file.
    private var waiting: [(file: String, bytes: [UInt8])] = []
    private var writing: (file: String, bytes: [UInt8])?
    /// No write starts before this time, because the last one failed.
    private var pausedUntil: Microseconds = 0

    func isReplacing(_ file: String) -> Bool {
        writing?.file == file || waiting.contains { $0.file == file }
    }

    mutating func write(_ bytes: [UInt8], to file: String) {
        waiting.removeAll { $0.file == file }
        waiting.append((file, bytes))
    }

    /// A retry needs no deadline of its own, because Raft's timer fires often enough.
    mutating func beginIfDue(_ node: inout NodeState) {
        guard !waiting.isEmpty, writing == nil, node.now >= pausedUntil, !node.log.isDirectoryLost
        else { return }
        let next = waiting.removeFirst()
        writing = next
        let steps: [DiskStep] = DiskStep.replacing(next.file, with: next.bytes)
        node.effects.append(.disk(DiskOperation(id: Self.operation, lane: .bulk, steps: steps)))
    }

    mutating func completed(_ completion: DiskCompletion, _ node: borrowing NodeState) {
        guard let attempt = writing.take(), case .failure = completion.result else { return }
        if !isReplacing(attempt.file) { waiting.append(attempt) }
        pausedUntil = node.now + node.settings.diskSpaceRetryMicroseconds
    }
}
