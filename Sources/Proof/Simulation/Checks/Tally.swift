import Synchronization

/// The simulator's checks. Each calls `decided()` where it could find a violation, so that a run
/// shows whether its preconditions and exemptions leave it anything to decide.
public enum Check: Int, CaseIterable, Sendable {
    // Consensus.
    case electionSafety, electionQuorum, termOrigin, voteDurability, leaderStepDown, logMatching
    case leaderCompleteness, committedHistory, currentTermCommit, matchIndexAccuracy, monotonicity
    case acknowledgementRetention, configurationConsistency, oneConfigurationChange, readQuorum
    // Storage and state.
    case quorumDurability, durableIndexAccuracy, logPrefixValidity, syncedDataDurability, powerProbe
    case staleDirectoryExclusion, stateAgreement, timestampMonotonicity, snapshotRoundTrip
    case applyProgress, overtakenFork, membershipWhileApplyLags, silenceAfterRestart, corruptHeader
    case damagedFile, repairedFiles, singleSnapshot, singleTransfer, boundedTransfers, erasure
    // Responses.
    case writes, reads, rejections, permissions, denials, leaseExpiry, leaseKeys, watchResponses
    case watchCompleteness, orderSearch, purges, extensionPermissions, cancellation, backups
    case forbiddenRequests, changeIdentities
    // Locks.
    case lockGrants, lockTenure, lockCleanUp, lockJoins, lockProgress
    // Availability.
    case liveness, progress, failover, convergence, memoryBudget, majorityApplied, shedding
    case preferredTransfers, preferredLeader, placementOfFullDisk, upgrades, restoration
    case livenessAfterRemoval
    // Restore runs only.
    case restoreYield, restoreReads, restoreBesideSource, restoreFencing, restoreOutcome

    /// Whether the check belongs to `RestoreRun`.
    public var isOfRestores: Bool { rawValue >= Check.restoreYield.rawValue }

    func decided() { Tally.count(rawValue) }
}

/// The cases in which a check lets something pass that it would otherwise report, or does not run.
/// The reason stands where each applies.
public enum Exemption: Int, CaseIterable, Sendable {
    case invariantsOfStaleDirectory, stateOfCorruptMember, probeOfDamagedDisk
    case completenessOfDeposedLeader, matchOfTruncatedLog, commitUnderEarlierConfiguration
    case timestampAfterFastClock, roundTripOfFirstVersion, harmlessFrameOfStaleDirectory
    case permissionsOfChangedLease, rejectionBeforeProposal, keysOfChangedLease
    case earlyExpiryWithClockJumps, noExpiryWithClockJumps, transferTimesWithClockJumps
    case undecidedOrderSearch, abortedRange, watchEndedByAlarm, watchEndedByOverload
    case failoverWithClockJumps, failoverWithCorruption, failoverAfterSnapshot
    case progressOfShortTimeout, progressOfNewMember, progressUnderNewLeader
    case rejectedProbe, timeForDiskSpace, timeForLostForward, timeForVerdict
    case saturatedLink, timeForCatchUp, backupWithoutQuorum, backupDuringAlarm
    case restorationWithCorruption, splitOfDifferentSources, splitWithoutWaiting
    case splitWithJoiners, splitWithAssumedWrites, timeForLargeResponse
    case lockKeyInDoubt, lockKeyPossiblyGranted, readUnderEarlierConfiguration, timeForDelayedFrames
    case timeForQuotaRetries, timeForLaggingWatch, transferOutrunByWrites

    /// Returns the condition, and counts the exemption if it holds.
    @discardableResult
    func applies(if condition: Bool = true) -> Bool {
        if condition { Tally.count(Check.allCases.count + rawValue) }
        return condition
    }
}

/// Counts the decisions and exemptions of this process.
public enum Tally {
    private final class Counter: Sendable { let value: Atomic<UInt64> = Atomic(0) }

    private static let counters: [Counter] = (0..<Check.allCases.count + Exemption.allCases.count)
        .map { _ in Counter() }

    fileprivate static func count(_ index: Int) { counters[index].value.add(1, ordering: .relaxed) }

    /// Returns and resets the counts: one for each check, then one for each exemption.
    public static func take() -> [UInt64] {
        counters.map { $0.value.exchange(0, ordering: .relaxed) }
    }
}
