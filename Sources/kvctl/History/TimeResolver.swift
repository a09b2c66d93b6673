import EtcdWire
import KVClient
import MartletChanges
import MartletClientCommand

/// Translates a time into a revision, or explains why that is not possible.
struct TimeResolver {
    /// Clocks of healthy machines differ by less.
    private static let toleratedSkewMilliseconds: Int64 = 10_000
    /// The revision of a store before its first write.
    private static let emptyRevision: Int64 = 1

    let client: KVClient
    /// Keys that the caller may read.
    let range: KeyRange
    /// The key or prefix as the user wrote it.
    let name: String

    private var remedy: String {
        "name a revision instead; kvctl history \(name.shellQuoted) --prefix lists them"
    }

    /// - Parameter isRollbackTarget: also rejects a time before the first write, which would delete
    ///   every key, and one that means a different revision by the leader's clock.
    func revision(at time: UInt64, isRollbackTarget: Bool) async throws -> Int64 {
        let text = TimeText.text(time)
        guard time <= TimeText.now else { throw CommandFailure("\(text) is in the future") }
        let found = try await client.lookUp(time: time, asking: range)
        if isRollbackTarget, let skew = await leaderSkew() {
            let shifted = UInt64(clamping: Int64(clamping: time) + skew)
            guard try await client.lookUp(time: shifted, asking: range) == found else {
                throw CommandFailure(
                    "\(text) is ambiguous: the leader's clock is \(abs(skew) / 1_000) s "
                        + "\(skew > 0 ? "ahead of" : "behind") this machine's; \(remedy)")
            }
        }
        switch found {
        case .revision(let revision) where revision > Self.emptyRevision || !isRollbackTarget:
            return revision
        case .revision, .unknown:
            guard let start = try await historyStart(after: time) else {
                throw CommandFailure("the cluster's history has no timestamped changes; \(remedy)")
            }
            throw CommandFailure(
                "\(text) is before the cluster's history, which begins at \(TimeText.text(start)); "
                    + "choose a later time, or \(remedy)")
        case .ambiguous:
            throw CommandFailure(
                "\(text) is ambiguous: a leader's clock was wrong around that time; \(remedy)")
        }
    }

    /// The first whole second within history. Found by bisection.
    private func historyStart(after time: UInt64) async throws -> UInt64? {
        let end = TimeText.now / 1_000 + 2
        var low = time / 1_000
        var high = end
        while high - low > 1 {
            let middle = (low + high) / 2
            switch try await client.lookUp(time: middle * 1_000, asking: range) {
            case .unknown, .revision(Self.emptyRevision): low = middle
            case .revision, .ambiguous: high = middle
            }
        }
        return high < end ? high * 1_000 : nil
    }

    /// Milliseconds by which the leader's clock is ahead. Nil if it agrees with this machine's, or
    /// if the leader is not among the endpoints.
    private func leaderSkew() async -> Int64? {
        await withTaskGroup(of: Int64?.self) { [client] group in
            for index in client.endpoints.indices {
                group.addTask {
                    guard let status = try? await client.status(at: index),
                        status.leader == status.header.memberID,
                        let clock = status.report.wallClockMicroseconds
                    else { return nil }
                    return Int64(clock / 1_000) - Int64(TimeText.now)
                }
            }
            defer { group.cancelAll() }
            for await case let skew? in group {
                return abs(skew) > Self.toleratedSkewMilliseconds ? skew : nil
            }
            return nil
        }
    }
}

extension PointInTime {
    func revision(for reader: HistoryReader, _ client: KVClient, isRollbackTarget: Bool = false)
        async throws -> Int64
    {
        switch self {
        case .revision(let revision): return revision
        case .time(let time):
            let resolver = TimeResolver(
                client: client, range: reader.ranges[0], name: reader.subtree.text)
            let known: Int64 = try await resolver.revision(
                at: time, isRollbackTarget: isRollbackTarget)
            return min(known, reader.revision)
        }
    }
}
