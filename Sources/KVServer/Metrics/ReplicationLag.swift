import MartletRaftCore

/// Tracks how far each peer lags behind the leader, which is the data lost if only that peer
/// survives.
struct ReplicationLag {
    struct Lag: Equatable {
        /// The number of committed entries that are not yet durable on the peer.
        var entries: UInt64
        /// The age of the oldest such entry, measured from this member's election at the earliest.
        var microseconds: Microseconds
    }

    /// Beyond this, every second sample is dropped; the resolution falls as a peer's lag grows.
    private static let maxSamples: Int = 1_024
    /// The newest samples are never thinned, so a dead peer does not blur the lag of the others.
    private static let keptSamples: Int = 256

    /// When each commit index was first seen, oldest first.
    private var samples: [(index: LogIndex, time: Microseconds)] = []

    /// - Parameter matches: Each peer's match index; empty unless this member is the leader.
    mutating func sample(commitIndex: LogIndex, matches: [LogIndex], now: Microseconds) {
        let slowest: LogIndex = matches.min() ?? .max
        samples.removeFirst(samples.prefix { $0.index <= slowest }.count)
        guard commitIndex > max(slowest, samples.last?.index ?? 0) else { return }
        if samples.count >= Self.maxSamples {
            let thinned: Int = samples.count - Self.keptSamples
            samples = samples.enumerated().filter { $0.offset % 2 == 0 || $0.offset >= thinned }
                .map(\.element)
        }
        samples.append((commitIndex, now))
    }

    func lag(match: LogIndex, commitIndex: LogIndex, now: Microseconds) -> Lag {
        let since: Microseconds = samples.first { $0.index > match }?.time ?? now
        return Lag(entries: commitIndex - min(match, commitIndex), microseconds: now - since)
    }
}
