import EtcdWire
import KVCore
import MartletLocks
import MartletRaftCore
import MartletReplica

/// Runs store operations on behalf of a lock or election request. They pass the same checks as the
/// client's own requests.
final class StoreAccess {
    let replica: ReplicaLoop
    /// The principal of the client's request.
    let principal: Principal?
    /// The client's address, encoded for log entries.
    let origin: [UInt8]
    let account: ClientAccount
    /// The latest operation. Each waits for the outcome of the one before.
    private var request: RequestID?

    init(replica: ReplicaLoop, principal: Principal?, origin: [UInt8], account: ClientAccount) {
        self.replica = replica
        self.principal = principal
        self.origin = origin
        self.account = account
    }

    /// Keeps the operation in progress from being sent again, after its client has gone. If it
    /// commits anyway, its callback runs, and can undo it.
    func withdraw() { request.map(replica.withdraw) }

    typealias Completion<Value> = (Result<Value, RequestFailure>) -> Void

    /// Runs the operations atomically if all conditions hold.
    func transact(
        if conditions: [Compare] = [], _ operations: [RequestOperation],
        _ take: @escaping Completion<DecodedTxnResponse>
    ) {
        transact(TxnRequest(if: conditions, then: operations), take)
    }

    func transact(
        _ request: TxnRequest, isCleanUp: Bool = false,
        _ take: @escaping Completion<DecodedTxnResponse>
    ) {
        var message: [UInt8] = []
        request.encode(into: &message)
        call(.txn, message, isCleanUp: isCleanUp) { (response) throws(WireError) in
            try DecodedTxnResponse(decoding: response[...])
        } take: {
            take($0)
        }
    }

    /// Grants a lease and passes its ID to the callback.
    func grantLease(seconds: Int64, _ take: @escaping Completion<Int64>) {
        var request = LeaseGrantRequest()
        request.ttl = seconds
        var message: [UInt8] = []
        request.encode(into: &message)
        call(.leaseGrant, message) { (response) throws(WireError) in
            var reader = WireReader(response[...])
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
            .leaseRevoke, message, by: principal, from: origin, isCleanUp: true,
            for: ResponseCallback { _ in })
    }

    private func call<Value>(
        _ kind: ClientRequest.Kind, _ message: [UInt8], isCleanUp: Bool = false,
        read: @escaping ([UInt8]) throws(WireError) -> Value, take: @escaping Completion<Value>
    ) {
        let callback = ResponseCallback { result in
            switch result {
            case .success(let response):
                do throws(WireError) {
                    take(.success(try read(response)))
                } catch {
                    preconditionFailure("cannot decode the store's own response: \(error)")
                }
            case .failure(let failure): take(.failure(failure))
            }
        }
        request = replica.call(
            kind, message, by: principal, account: account, from: origin, isCleanUp: isCleanUp,
            for: callback)
    }

    /// Calls back once when any of the ranges changes after `revision`, or with the failure if they
    /// cannot be watched.
    func watchOnce(
        _ ranges: [WatchCreateRequest], after revision: Int64,
        completion: @escaping (RequestFailure?) -> Void
    ) -> OneShotWatch {
        OneShotWatch(ranges, after: revision, replica, by: principal, completion: completion)
    }
}

/// A watch that calls back at the first change and then closes.
final class OneShotWatch: ReplicaWatcher {
    private let replica: ReplicaLoop
    private var completion: (RequestFailure?) -> Void
    private var id: WatchStreamID = 0

    fileprivate init(
        _ ranges: [WatchCreateRequest], after revision: Int64, _ replica: ReplicaLoop,
        by principal: Principal?, completion: @escaping (RequestFailure?) -> Void
    ) {
        self.replica = replica
        self.completion = completion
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
        completion = { _ in }
        replica.closeWatch(id)
    }

    func watched(_ message: WatchMessage) {
        // A rejected or cancelled watch also fires, so that the caller checks again.
        guard WatchResponse.hasEventsOrCancellation(message.head) else { return }
        finish(nil)
    }

    func watchFailed(_ failure: RequestFailure) { finish(failure) }

    private func finish(_ failure: RequestFailure?) {
        let tell = completion
        cancel()
        tell(failure)
    }
}
