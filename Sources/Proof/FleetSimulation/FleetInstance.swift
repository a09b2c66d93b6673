import FoundationEssentials
import MartletRollingCore

/// What stays when a supervisor replaces an instance.
final class FleetMachine {
    let region: Int
    let prefixes: [Data]
    var isCanary: Bool = false
    var startupMilliseconds: Int = 0
    /// How long its program takes to exit after the drain of a shutdown.
    var shutdownMilliseconds: Int = 0
    /// Its program fails the readiness check whatever its values are.
    var isSick: Bool = false
    /// A value with which its program is never ready.
    var hangsWith: FleetValue?
    /// A value that crashes its program, and no other.
    var unsupported: FleetValue?
    var failsNextStart: Bool = false
    /// Nil without `--cache`.
    var cache: FleetValues?

    init(region: Int = 0) {
        self.region = region
        prefixes = [FleetStore.shared, FleetStore.regions[region]]
    }

    /// Whether the machine itself keeps a program with this value from becoming ready.
    func isFaulty(with value: FleetValue) -> Bool { isSick || value == hangsWith }
}

/// One kvctl and its program.
final class FleetInstance {
    typealias State = ProgramState<FleetValues>

    /// Each delivers its messages in order.
    enum Channel {
        case values, application, registration, recall, proven, write
    }

    let id: String
    let machine: FleetMachine
    var state: State
    var isAlive: Bool = true
    var isTerminating: Bool = false
    /// Its supervisor does not start it again.
    var isRetired: Bool = false
    var hasLease: Bool = true
    var hasLeft: Bool = false
    /// While kvctl is frozen, the events that await it.
    var backlog: [State.Event]?
    var wakeAt: Duration?
    var provenReads: Int = 0
    /// The time of each channel's last delivery.
    var channels: [Channel: Int] = [:]

    /// Nil while no program runs.
    var values: FleetValues?
    var loadedAt: Int = 0
    var wasReloaded: Bool = false
    /// How long it took to serve after its last start; nil until it has.
    var timeToStart: Int?
    /// Whether it has served with the values of its last start or reload.
    var hasServedSinceLoad: Bool = false
    var hangsAt: Int = .max
    var hasReadSinceCheck: Bool = false
    /// Invalidates what was scheduled for an earlier program.
    var epoch: Int = 0
    var isServing: Bool = false
    /// When `isServing` last changed.
    var servingChangedAt: Int = 0
    var isRegistered: Bool = false
    var withdrawnAt: Int = .min / 2
    var history: [FleetValue] = []
    var cached: [FleetValue] = []
    var observation = Promises.Observation()

    init(_ id: String, _ machine: FleetMachine, _ state: State) {
        self.id = id
        self.machine = machine
        self.state = state
    }

    var prefixes: [Data] { machine.prefixes }
    var program: FleetValue? { values?.behavior }
}
