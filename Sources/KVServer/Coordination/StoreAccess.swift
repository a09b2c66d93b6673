import EtcdWire
import KVCore
import RaftCore
import Replica

/// Runs store operations on behalf of a lock or election request. They pass the same checks as the
/// client's own requests.
struct StoreAccess {
    let replica: ReplicaLoop
    /// The principal of the client's request.
    let principal: Principal?
    /// The client's address, encoded for log entries.
    let origin: [UInt8]
    let account: ClientAccount

    typealias Taker<Value> = (Result<Value, RequestFailure>) -> Void

    /// Runs the operations atomically if all conditions hold.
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

    /// Grants a lease and passes its ID to the callback.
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

    /// Revokes a lease that the member granted internally. Failures are ignored, because the lease
    /// expires anyway.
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
                    preconditionFailure("cannot decode the store's own response: \(error)")
                }
            case .failure(let failure): take(.failure(failure))
            }
        }
        replica.call(kind, message, by: principal, account: account, from: origin, for: callback)
    }

    /// Calls back once when any of the ranges changes after `revision`, or with the failure if they
    /// cannot be watched.
    func notice(
        _ ranges: [WatchCreateRequest], after revision: Int64,
        tell: @escaping (RequestFailure?) -> Void
    ) -> ChangeNotice {
        ChangeNotice(ranges, after: revision, replica, by: principal, tell: tell)
    }
}

/// A watch that calls back at the first change and then closes.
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

    /// Closes the watch without calling back.
    func cancel() {
        tell = { _ in }
        replica.closeWatch(id)
    }

    func watched(_ message: WatchMessage) {
        // A rejected or cancelled watch also fires, so that the caller checks again.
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
