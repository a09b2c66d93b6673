/// The share of runs in which an exemption may apply. A fault that makes it apply more often would
/// otherwise pass every check.
public struct Ceiling: Sendable {
    private let share: Double

    /// Creates a ceiling of this many in 1,000 runs.
    public init(permille: Int) { share = Double(permille) / 1_000 }

    /// Returns the limit for a sample of runs, which may exceed the share by chance: by three standard
    /// deviations, and two runs.
    public func count(among runs: Int) -> Int {
        let mean: Double = share * Double(runs)
        return Int(mean + 3 * (mean * (1 - share)).squareRoot()) + 2
    }
}

extension Exemption {
    /// It is somewhat above the measured share of seeds. Find the cause before you raise one.
    public var ceiling: Ceiling { Ceiling(permille: ceilingPermille) }

    private var ceilingPermille: Int {
        switch self {
        case .completenessOfDeposedLeader, .noExpiryWithClockJumps, .undecidedOrderSearch,
            .watchEndedByOverload, .timeForDiskSpace, .timeForLostForward,
            .timeForVerdict, .saturatedLink, .timeForCatchUp, .splitWithAssumedWrites,
            .timeForLargeResponse, .timeForDelayedFrames, .timeForQuotaRetries,
            .timeForLaggingWatch:
            5
        case .splitWithJoiners, .transferOutrunByWrites: 15
        case .roundTripOfFirstVersion: 20
        case .commitUnderEarlierConfiguration, .earlyExpiryWithClockJumps: 25
        case .failoverWithClockJumps, .restorationWithCorruption: 40
        case .matchOfTruncatedLog, .harmlessFrameOfStaleDirectory, .transferTimesWithClockJumps,
            .failoverWithCorruption:
            50
        case .progressOfShortTimeout, .progressOfNewMember, .progressUnderNewLeader,
            .lockKeyPossiblyGranted:
            70
        case .rejectedProbe: 90
        case .watchEndedByAlarm, .backupDuringAlarm, .splitWithoutWaiting: 110
        case .timestampAfterFastClock, .permissionsOfChangedLease, .failoverAfterSnapshot: 140
        case .probeOfDamagedDisk: 150
        case .invariantsOfStaleDirectory, .readUnderEarlierConfiguration: 160
        case .splitOfDifferentSources: 170
        case .lockKeyInDoubt: 200
        case .stateOfCorruptMember: 250
        case .backupWithoutQuorum: 550
        case .keysOfChangedLease: 600
        case .abortedRange: 750
        case .rejectionBeforeProposal: 965
        }
    }
}
