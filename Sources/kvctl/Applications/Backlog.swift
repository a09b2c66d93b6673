import EtcdWire
import FoundationEssentials
import KVClient
import Synchronization

/// Collects the updates of a range for a consumer that needs only each key's latest change.
final class Backlog: Sendable {
    struct Changes {
        /// Whether the events replace all earlier keys.
        var isWholeState: Bool = false
        var events: [Data: Etcd.Event] = [:]
        var revision: Int64 = 0
    }

    /// Has an element when there may be something to take.
    let arrivals: AsyncStream<Void>
    private let signal: AsyncStream<Void>.Continuation
    private let pending: Mutex<Changes?> = Mutex(nil)

    init() { (arrivals, signal) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1)) }

    func take() -> Changes? { pending.withLock { $0.take() } }

    func fill(from updates: some AsyncSequence<RangeUpdate, Never> & Sendable) async {
        for await update in updates {
            pending.withLock { Self.add(update, to: &$0) }
            signal.yield()
        }
    }

    private static func add(_ update: RangeUpdate, to pending: inout Changes?) {
        switch update {
        case .state(let pairs, let revision):
            pending = Changes(isWholeState: true, revision: revision)
            for pair in pairs { pending?.events[pair.key] = .with { $0.kv = pair } }
        case .changes(let events, _):
            for event in events {
                if pending == nil { pending = Changes() }
                pending?.events[event.kv.key] = event
                pending?.revision = event.kv.modRevision
            }
        case .interrupted, .resumed: break
        }
    }
}
