import Synchronization

/// Every bound at which a member splits its work, puts it off, carries it over to a next piece, or
/// refuses it.
///
/// What happens there happens to nobody with little data, so no small test would notice what goes
/// wrong. Whoever comes to a bound says so here; the simulator's worlds, in which bounds are tiny,
/// must come to each of them (`kvsim run --all-bounds`). Its size is a setting, unless worlds can come
/// to it as it is.
public enum Bound: Int, CaseIterable, Sendable {
    // RaftCore.
    case messageEntries, messageBytes, inflightWindow, uncommittedBytes, pendingReads, manyReads
    case fastElections
    // DurableLog.
    case batchBytes, segmentBytes, readySegments
    // KVCore: what the map is made of, and what is done with it at once.
    case quota, keptVersions, keptBytes, provisionalChanges, leafKeys, innerNodes, historyChunk
    case endedLeases, endedKeys, trimmedVersions, snapshotBlock, sortedKeys, sortedRanges
    case inlineKeys
    case watchChanges, watchRow, watchStream, watchFanOut, watchFragment, watchKeys
    case watchMatches, watchSuspended, watchPublishing, watchReview
    // Replica.
    case directRange, transactionOperations, parkedCalls, unsyncedBytes, forwardFrame
    case recordedLeases, snapshotLogBytes, snapshotEntries, snapshotFrame, retainedEntries
    case retainedBytes, tailBytes, watchCatchUp, leaseShards, watchMessages
    case willShards, turnWork, writeWindow, applyBacklog, unappliedBytes
    // Queues, which are made shorter when most of what they hold is gone.
    case ringSetAside, ringShortened, tailShortened, inflightShortened, watchQueueShortened
    case deadlinesSwept, leaseDeadlinesSwept, cancelledReadsSwept

    private static let seen = Atomic<UInt64>(0)

    /// To be called where the bound changes what is done.
    public func reached() {
        let bit: UInt64 = 1 << rawValue
        guard Self.seen.load(ordering: .relaxed) & bit == 0 else { return }
        Self.seen.bitwiseOr(bit, ordering: .relaxed)
    }

    /// A bit for each bound, by `rawValue`, that somebody in this process has come to.
    public static var reachedBits: UInt64 { seen.load(ordering: .relaxed) }

    /// The bounds of these bits.
    public static func bounds(of bits: UInt64) -> [Bound] {
        allCases.filter { bits & 1 << $0.rawValue != 0 }
    }
}
