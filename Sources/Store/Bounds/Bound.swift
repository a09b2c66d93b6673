import Synchronization

/// The limits at which a member splits, defers, carries over or rejects work.
///
/// Small data sets never reach these limits, so small tests would miss bugs in the code behind
/// them. That code therefore calls `reached()`, and the simulation runs, which use tiny limits,
/// must cover every bound (`kvsim run --all-bounds`). A limit is configurable unless simulation
/// runs can reach its production value.
public enum Bound: Int, CaseIterable, Sendable {
    // RaftCore.
    case messageEntries, messageBytes, inflightWindow, uncommittedBytes, pendingReads, manyReads
    case fastElections
    // DurableLog.
    case batchBytes, segmentBytes, readySegments, reservedSegments
    // KVCore: the sizes of data structures and of units of work.
    case quota, keptVersions, keptBytes, provisionalChanges, leafKeys, innerNodes, historyChunk
    case endedLeases, endedKeys, trimmedVersions, snapshotBlock, sortedKeys, sortedRanges
    case inlineKeys
    case watchChanges, watchRow, watchStream, watchFanOut, watchFragment, watchKeys
    case watchMatches, watchSuspended, watchPublishing, watchReview
    // Replica.
    case directRange, transactionOperations, parkedCalls, unsyncedBytes, forwardFrame
    case recordedLeases, snapshotLogBytes, snapshotEntries, snapshotFrame, retainedEntries
    case retainedBytes, tailBytes, watchCatchUp, leaseShards, watchMessages
    case willShards, turnWork, writeWindow, applyBacklog, unappliedBytes, shrunkStore
    // Queues that are compacted when most of their elements have been removed.
    case ringSetAside, ringShortened, tailShortened, inflightShortened
    case deadlinesSwept, leaseDeadlinesSwept, cancelledReadsSwept

    private static let seen = Atomic<UInt64>(0)

    /// Records that the bound was reached. Call it where the bound changes the behaviour.
    public func reached() {
        let bit: UInt64 = 1 << rawValue
        guard Self.seen.load(ordering: .relaxed) & bit == 0 else { return }
        Self.seen.bitwiseOr(bit, ordering: .relaxed)
    }

    /// The bounds that this process has reached, as a bit mask indexed by `rawValue`.
    public static var reachedBits: UInt64 { seen.load(ordering: .relaxed) }

    /// Returns the bounds in a bit mask.
    public static func bounds(of bits: UInt64) -> [Bound] {
        allCases.filter { bits & 1 << $0.rawValue != 0 }
    }
}
