import KVCore
import MartletRaftCore

/// A way to simplify a scenario without changing the other values drawn from its seed. The raw
/// values are arguments of kvsim, and must not change.
public enum Simplification: String, CaseIterable, Sendable {
    /// No frame is lost.
    case loss
    /// No frame arrives twice or late.
    case duplication
    /// Frames keep their order.
    case disorder
    /// No link is cut or reset.
    case cuts
    /// No process or machine fails.
    case crashes
    /// No process pauses.
    case pauses
    /// The membership does not change.
    case membership
    /// No leadership transfer is requested.
    case transfers
    /// No clock drifts.
    case drift
    /// No clock jumps.
    case jumps
    /// No targeted fault is injected.
    case targetedFaults = "ambushes"
    /// No frame type is less reliable than the others.
    case unreliableFrameTypes = "fickleKinds"
    /// All disks are equally fast.
    case slowDisk
    /// Snapshots are transferred and deleted at the default speed.
    case slowSnapshots
    /// No response to a leader is held back.
    case heldResponses
    /// Terms, indexes and revisions start at their usual initial values.
    case largeNumbers
    /// There is no quota.
    case quota
    /// The run does not end with a restore.
    case disaster
    /// The run does not end with the leader's removal.
    case removal
    /// No disk call fails.
    case diskFailures
    /// No disk fills up.
    case fullDisks
    /// No disk stalls.
    case stalls
    /// No synced sector is corrupted.
    case rot
    /// No snapshot is taken.
    case snapshots
    /// No client watches.
    case watches
    /// No client locks.
    case locks
    /// The number of clients is halved.
    case clients
    /// The request rate is halved.
    case calls

    func apply(to scenario: inout Scenario) {
        switch self {
        case .loss: scenario.network.lossPermille = 0
        case .duplication:
            scenario.network.duplicationPermille = 0
            scenario.network.replayPermille = 0
        case .disorder: scenario.network.keepsOrder = true
        case .cuts:
            scenario.network.faultEveryMicroseconds = 0
            scenario.network.lostResponsesEveryMicroseconds = 0
            scenario.network.forksEveryMicroseconds = 0
        case .crashes: scenario.machine.crashEveryMicroseconds = 0
        case .pauses: scenario.machine.pauseEveryMicroseconds = 0
        case .membership: scenario.machine.membershipEveryMicroseconds = 0
        case .transfers: scenario.machine.transferEveryMicroseconds = 0
        case .drift: scenario.machine.driftPerMillion = 0
        case .jumps: scenario.machine.jumps = false
        case .targetedFaults: scenario.targetedFaults = []
        case .unreliableFrameTypes: scenario.network.unreliablePermille = 0
        case .slowDisk: scenario.disk.slowMember = nil
        case .slowSnapshots:
            scenario.network.snapshotMicroseconds =
                Scenario.NetworkFaultProfile().snapshotMicroseconds
            scenario.disk.removalFactor = 1
        case .heldResponses: scenario.network.heldPermille = 0
        case .largeNumbers: scenario.genesis = Genesis()
        case .quota: scenario.settings.store = StoreLimits()
        case .disaster: scenario.endsInDisaster = false
        case .removal: scenario.machine.endsWithRemoval = false
        case .diskFailures: scenario.disk.failuresPerMillion = 0
        case .fullDisks: scenario.disk.fillsEveryMicroseconds = 0
        case .stalls: scenario.disk.stallPermille = 0
        case .rot: scenario.disk.corruptsSectors = false
        case .snapshots:
            scenario.settings.snapshotEntries = .max
            scenario.settings.snapshotLogBytes = .max / 2
        case .watches: scenario.work.watches = 0
        case .locks: scenario.work.lockClients = 0
        case .clients: scenario.work.sessions = max(1, scenario.work.sessions / 2)
        case .calls: scenario.work.requestsPerSecond = max(1, scenario.work.requestsPerSecond / 2)
        }
    }
}

extension Scenario {
    /// Creates the scenario of a seed and simplifies it.
    ///
    /// - Parameter faultMicroseconds: The duration of the fault phase, or nil for the seed's own.
    public init(
        seed: UInt64, without simplifications: [Simplification], faultMicroseconds: UInt64? = nil
    ) {
        self.init(seed: seed)
        for simplification in simplifications { simplification.apply(to: &self) }
        if let faultMicroseconds { self.faultMicroseconds = faultMicroseconds }
    }
}
