import EtcdWire
import KVCore
import RaftCore
import Replica

/// The store, for calls that are made of several of its own. They go through the same checks as if
/// the client had made them.
struct StoreAccess {
    let replica: ReplicaLoop
    /// Who makes the client's call.
    let principal: Principal?
    /// Where from, as entries say it.
    let origin: [UInt8]
    let account: ClientAccount

    typealias Taker<Value> = (Result<Value, RequestFailure>) -> Void

    /// Carries out operations in one step, if the conditions hold.
    func transact(
        if conditions: [Compare] = [], _ operations: [RequestOperation],
        _ take: @escaping Taker<TxnAnswer>
    ) {
        var request = TxnRequest()
        request.compare = conditions
        request.success = operations
        var message: [UInt8] = []
        request.encode(into: &message)
        call(.txn, message) { (answer) throws(WireError) in
            try TxnAnswer(decoding: answer[...])
        } take: {
            take($0)
        }
    }

    /// Grants a lease, and returns its id.
    func grantLease(seconds: Int64, _ take: @escaping Taker<Int64>) {
        var request = LeaseGrantRequest()
        request.ttl = seconds
        var message: [UInt8] = []
        request.encode(into: &message)
        call(.leaseGrant, message) { (answer) throws(WireError) in
            var reader = WireReader(answer[...])
            while let tag = try reader.nextTag() {
                if tag.fieldNumber == 2 { return try reader.readInt64(tag) }
                try reader.skip(tag)
            }
            return 0
        } take: {
            take($0)
        }
    }

    /// Ends a lease that nobody else knows; one that can't be ended now ends by itself.
    func revokeLease(_ id: Int64) {
        var request = LeaseRevokeRequest()
        request.id = id
        var message: [UInt8] = []
        request.encode(into: &message)
        replica.call(
            .leaseRevoke, message, by: principal, from: origin, for: AnswerCallback { _ in })
    }

    private func call<Value>(
        _ kind: ClientRequest.Kind, _ message: [UInt8],
        read: @escaping ([UInt8]) throws(WireError) -> Value, take: @escaping Taker<Value>
    ) {
        let callback = AnswerCallback { result in
            switch result {
            case .success(let answer):
                do throws(WireError) {
                    take(.success(try read(answer)))
                } catch {
                    preconditionFailure("the store's own answer can't be read: \(error)")
                }
            case .failure(let failure): take(.failure(failure))
            }
        }
        replica.call(kind, message, by: principal, account: account, from: origin, for: callback)
    }

    /// Hears once that something has changed after a revision in any of these ranges; `tell` gets why it
    /// can't be heard.
    func notice(
        _ ranges: [WatchCreateRequest], after revision: Int64,
        tell: @escaping (RequestFailure?) -> Void
    ) -> ChangeNotice {
        ChangeNotice(ranges, after: revision, replica, by: principal, tell: tell)
    }
}

/// Hears once that a key has changed, and lets go of it.
final class ChangeNotice: ReplicaWatcher {
    private let replica: ReplicaLoop
    private var tell: (RequestFailure?) -> Void
    private var id: WatchStreamID = 0

    fileprivate init(
        _ ranges: [WatchCreateRequest], after revision: Int64, _ replica: ReplicaLoop,
        by principal: Principal?, tell: @escaping (RequestFailure?) -> Void
    ) {
        self.replica = replica
        self.tell = tell
        id = replica.openWatch(for: self)
        for range in ranges {
            var range = range
            range.startRevision = revision + 1
            var message: [UInt8] = []
            WatchRequest.create(range).encode(into: &message)
            replica.submit(.watch(id, message, principal))
        }
    }

    /// Stops waiting.
    func cancel() {
        tell = { _ in }
        replica.closeWatch(id)
    }

    func watched(_ message: WatchMessage) {
        // A watch that was refused or cut short has to be looked after as well.
        guard WatchResponse.isNews(message.head) else { return }
        finish(nil)
    }

    func watchFailed(_ error: EtcdError) { finish(RequestFailure(error)) }

    private func finish(_ failure: RequestFailure?) {
        let tell = tell
        cancel()
        tell(failure)
    }
}
