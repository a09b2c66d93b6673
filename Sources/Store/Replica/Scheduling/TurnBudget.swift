import MartletBounds
import MartletRaftCore

/// Estimated work. A unit is about one visited key, or 64 copied bytes. Work is counted rather than
/// timed, so that the simulator stays deterministic.
enum Work {
    static let bytesPerUnit: Int = 64
    /// The work of sending one message or changing one key.
    static let item: Int = 8

    static func of(items: Int = 0, keys: Int = 0, bytes: Int = 0) -> Int {
        items * item + keys + bytes / bytesPerUnit
    }

    /// The estimate for a write that is yet to be applied. Its keys may be compared or deleted.
    static func ofWrite(keys: Int, bytes: Int) -> Int { of(items: 1, keys: 4 * keys, bytes: bytes) }
}

/// The work that one turn of the event loop may do. A turn is all events with the same time.
///
/// Consensus, timers and leases are not counted and never wait. Each other class has an equal
/// share, and may always begin one step: none starves, and a turn ends after a few milliseconds.
struct TurnBudget {
    enum Class: Int {
        /// Applying entries, and matching their changes with watchers.
        case apply
        /// Reads of a single key.
        case smallReads
        case bulkReads
        /// Watch catch-up, and encoding events.
        case watches
    }

    /// The work of each class in one turn.
    let share: Int
    private var spent: SIMD4<Int> = .zero

    init(turnWork: Int) { share = max(1, turnWork / SIMD4<Int>.scalarCount) }

    mutating func beginTurn() { spent = .zero }

    /// Whether this class may begin another step.
    @inline(__always)
    func allows(_ kind: Class) -> Bool {
        if spent[kind.rawValue] < share { return true }
        Bound.turnWork.reached()
        return false
    }

    @inline(__always)
    mutating func spend(_ work: Int, on kind: Class) { spent[kind.rawValue] &+= work }
}

extension NodeState {
    /// The time at which work that did not fit into this turn continues.
    var nextTurn: Microseconds { now + settings.scheduling.turnPauseMicroseconds }
}
