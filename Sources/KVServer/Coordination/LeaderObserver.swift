import EtcdWire
import MartletLocks
import MartletReplica
import NIOCore

/// Observes the leader of an election and its proclaimed value.
final class LeaderObserver {
    /// The observer pauses above this many unsent bytes.
    static let maxUnsentBytes = 1 << 20
    /// The delay before retrying after a transient failure.
    private static let pause = TimeAmount.seconds(1)

    private let queue: LockQueue
    private let store: StoreAccess
    private let report: (Result<[UInt8], RequestFailure>) -> Void
    private var changeWatch: OneShotWatch?
    private var isPaused = false
    /// The mod revision of the leader key that was last reported.
    private var reportedRevision: Int64 = 0

    /// Creates an observer whose callback receives each `v3electionpb.LeaderResponse`, or the
    /// failure that ends the stream.
    init(
        of queue: LockQueue, _ store: StoreAccess,
        report: @escaping (Result<[UInt8], RequestFailure>) -> Void
    ) {
        self.queue = queue
        self.store = store
        self.report = report
    }

    func readLeader() {
        store.transact(if: queue.visibilityChecks, [.range(queue.front)]) { [weak self] result in
            guard let self, !isPaused else { return }
            switch result {
            case .success(let outcome): found(outcome.keyValues[0].first, outcome)
            case .failure(let failure) where failure.isTransient:
                store.replica.loop.after(Self.pause) { [weak self] in self?.readLeader() }
            case .failure(let failure): report(.failure(failure))
            }
        }
    }

    private func found(_ leader: KeyValue?, _ outcome: DecodedTxnResponse) {
        let change = leader.map { WatchCreateRequest(key: $0.key) } ?? queue.arrivals
        changeWatch = store.watchOnce([change], after: outcome.revision) { [weak self] failure in
            if let failure { self?.report(.failure(failure)) } else { self?.readLeader() }
        }
        guard let leader, leader.numbers.modRevision != reportedRevision else { return }
        reportedRevision = leader.numbers.modRevision
        var message: [UInt8] = []
        WireWriter.appendPresentBytes(1, outcome.header, to: &message)
        WireWriter.appendKeyValue(2, leader, to: &message)
        report(.success(message))
    }

    func pause() {
        isPaused = true
        changeWatch?.cancel()
    }

    func resume() {
        guard isPaused else { return }
        isPaused = false
        readLeader()
    }
}
