import MartletRaftCore

/// The outcome and statistics of a simulation run.
public struct RunResult: Sendable {
    /// The seed of the run.
    public var seed: UInt64
    /// The first violation, or nil if all invariants held.
    public var violation: Violation?
    /// The hash of all events, which is the same for a seed on every machine.
    public var traceHash: UInt64
    /// The number of events handled.
    public var events: Int
    /// The simulated duration of the run.
    public var simulatedMicroseconds: Microseconds
    /// The number of requests and entries that the oracle checked.
    public var counts: Oracle.Counts
    /// The number of members whose disks were permanently corrupted.
    public var damagedMembers: Int
    /// The number of disk calls of each member during the fault phase.
    public var diskCalls: [Int]

    /// Adds the result of a follow-up run.
    mutating func add(_ next: RunResult) {
        violation = next.violation
        traceHash ^= next.traceHash
        events += next.events
        simulatedMicroseconds += next.simulatedMicroseconds
        counts.add(next.counts)
    }
}
