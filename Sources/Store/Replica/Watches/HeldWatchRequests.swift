/// The requests of watch streams that wait for a read round, because this member's own state denies
/// the first of them. They may come from anonymous clients, so their bytes are bounded.
struct HeldWatchRequests: ~Copyable {
    private struct Stream {
        var messages: [[UInt8]] = []
        var byteCount: Int = 0
        /// The number of messages that arrived before the current round began.
        var covered: Int = 0
    }

    /// The memory overhead of a message, in addition to its bytes.
    private static let overheadBytes: Int = 64
    /// The bytes that a stream may hold even if other streams have exhausted the limit.
    private static let guaranteedBytes: Int = 2 << 10

    private var byStream: [WatchStreamID: Stream] = [:]
    private var byteCount: Int = 0

    var streams: [WatchStreamID] { Array(byStream.keys) }

    func contains(_ stream: WatchStreamID) -> Bool { byStream[stream] != nil }

    /// Holds a message, or returns false if the stream has exceeded its limit.
    mutating func append(_ message: [UInt8], on stream: WatchStreamID, limit: Int) -> Bool {
        let cost: Int = message.count + Self.overheadBytes
        let own: Int = byStream[stream]?.byteCount ?? 0
        guard byteCount < limit || own + cost <= Self.guaranteedBytes else { return false }
        byStream[stream, default: Stream()].messages.append(message)
        byStream[stream]?.byteCount += cost
        byteCount += cost
        return true
    }

    mutating func roundBegan(on stream: WatchStreamID) {
        let count: Int = byStream[stream]?.messages.count ?? 0
        byStream[stream]?.covered = count
    }

    mutating func remove(_ stream: WatchStreamID) -> (messages: [[UInt8]], covered: Int)? {
        guard let removed = byStream.removeValue(forKey: stream) else { return nil }
        byteCount -= removed.byteCount
        return (removed.messages, removed.covered)
    }
}
