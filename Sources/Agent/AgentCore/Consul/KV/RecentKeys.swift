import KVClient
import NIOCore
import Synchronization

/// The keys that recent transactions have read or written, from which the next one guesses the
/// store's state. A guess is verified by its commit, so an entry can be outdated.
final class RecentKeys: Sendable {
    /// Keys and their pairs; nil for a key that does not exist.
    typealias Known = [[UInt8]: Etcd.KeyValue?]

    private struct State {
        var known: Known = [:]
        var bytes: Int = 0
        var expiry: NIODeadline = .distantPast
    }

    /// A wrong guess costs a commit, so only keys in frequent use are worth one.
    private static let lifetime: TimeAmount = .seconds(2)
    private static let maxBytes: Int = 2 << 20
    private static let bytesPerEntry: Int = 256

    private let state: Mutex<State> = Mutex(State())

    /// Nil unless all keys are known.
    func recall(_ keys: Set<[UInt8]>, at now: NIODeadline = .now()) -> [Etcd.KeyValue]? {
        state.withLock { state in
            guard now < state.expiry else { return nil }
            var pairs: [Etcd.KeyValue] = []
            for key in keys {
                guard let known = state.known[key] else { return nil }
                if let known { pairs.append(known) }
            }
            return pairs
        }
    }

    func remember(_ known: Known, at now: NIODeadline = .now()) {
        func size(_ key: [UInt8], _ pair: Etcd.KeyValue?) -> Int {
            Self.bytesPerEntry + 2 * key.count + (pair?.value.count ?? 0)
        }
        state.withLock { state in
            if now >= state.expiry { state = State(expiry: now + Self.lifetime) }
            for (key, pair) in known {
                let old: Etcd.KeyValue?? = state.known.updateValue(pair, forKey: key)
                state.bytes += size(key, pair) - (old.map { size(key, $0) } ?? 0)
            }
            if state.bytes > Self.maxBytes { state = State() }
        }
    }
}
