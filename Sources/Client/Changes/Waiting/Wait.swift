/// How a wait has ended. The raw values appear in JSON.
package enum WaitOutcome: String, Sendable {
    case applied
    case promoted
    case failed
    case aborted
    case timedOut = "timed_out"
}

/// What a `--wait` waits for: the stable values, or those of a canary rollout. It decides from the readers'
/// records, and writes nothing.
package protocol Wait {
    /// One line.
    var progress: String { get }

    /// Returns nil while the wait goes on.
    mutating func look(at records: ReaderRecords, now: ContinuousClock.Instant) async throws
        -> WaitOutcome?

    /// Makes the checks of a success that cost too much for every look. The next look has their result.
    mutating func confirm(_ records: ReaderRecords) async throws
}

extension Wait {
    /// One step of the wait. A success rests on records that are known to be current.
    ///
    /// - Parameter read: returns the records; if `isFinal`, with all that were written before the call.
    package mutating func step(
        now: ContinuousClock.Instant = .now, read: (_ isFinal: Bool) async throws -> ReaderRecords
    ) async throws -> WaitOutcome? {
        let records: ReaderRecords = try await read(false)
        let outcome: WaitOutcome? = try await look(at: records, now: now)
        guard outcome == .applied else { return outcome }
        try await confirm(records)
        return try await look(at: try await read(true), now: now)
    }
}
