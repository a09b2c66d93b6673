import EtcdWire
import KVCore
import MartletRaftCore
import MartletReplica

/// Runs the store operations of one request on one process, like the server's `StoreAccess`. No
/// callback runs once that process has ended.
final class SimulatedStoreAccess {
    typealias Completion<Value> = (Result<Value, RequestFailure>) -> Void

    unowned let run: SimulationRun
    unowned let member: Member
    private let boot: UInt64
    private let client: ClientID
    /// The latest operation.
    private var request: RequestID?
    private(set) var watch: WatchStreamID?

    init(_ run: SimulationRun, at member: Member, client: ClientID) {
        self.run = run
        self.member = member
        self.client = client
        boot = member.boot
    }

    var process: Member.Process? { member.boot == boot ? member.process : nil }

    /// Runs a closure on the process's event loop.
    func after(_ delay: Microseconds, _ task: @escaping () -> Void) {
        run.schedule(.task(member: member.position, boot: boot, task), in: delay)
    }

    // MARK: - Operations

    /// Keeps the latest operation from being sent again. Returns whether its callback was dropped,
    /// which it is unless the operation may still commit.
    @discardableResult
    func withdraw() -> Bool {
        guard let request, let process, process.callbacks[request] != nil else { return false }
        process.cancelledWrites.insert(request)
        if process.replica.cancel(request) { return false }
        process.callbacks[request] = nil
        return true
    }

    func transact(
        _ transaction: TxnRequest, isCleanUp: Bool = false,
        _ take: @escaping Completion<DecodedTxnResponse>
    ) {
        var body: [UInt8] = []
        transaction.encode(into: &body)
        call(run.clients.newID(), .txn, body, isCleanUp: isCleanUp) { result in
            take(
                result.map { message in
                    guard let outcome = try? DecodedTxnResponse(decoding: message[...]) else {
                        preconditionFailure("cannot decode the store's own response")
                    }
                    return outcome
                })
        }
    }

    /// The lease has the ID of its request, by which the oracle recognizes a grant.
    func grantLease(seconds: Int64, _ take: @escaping Completion<Int64>) {
        let id: RequestID = run.clients.newID()
        var grant = LeaseGrantRequest()
        grant.id = Int64(id)
        grant.ttl = seconds
        var body: [UInt8] = []
        grant.encode(into: &body)
        call(id, .leaseGrant, body, isCleanUp: false) { take($0.map { _ in Int64(id) }) }
    }

    func revokeLease(_ lease: Int64, _ take: @escaping Completion<[UInt8]>) {
        var revocation = LeaseRevokeRequest()
        revocation.id = lease
        var body: [UInt8] = []
        revocation.encode(into: &body)
        call(run.clients.newID(), .leaseRevoke, body, isCleanUp: true, take)
    }

    private func call(
        _ id: RequestID, _ kind: ClientRequest.Kind, _ body: [UInt8], isCleanUp: Bool,
        _ take: @escaping Completion<[UInt8]>
    ) {
        var call = ClientRequest(id: id, kind: kind, body: body, principal: Clients.root)
        WireWriter.appendUInt64(SimulatedRequest.idField, id, to: &call.body)
        call.client = client
        call.isCleanUp = isCleanUp
        request = id
        process?.callbacks[id] = take
        after(0) { [self, call] in
            if process?.callbacks[id] != nil { run.deliver(.requests([call]), to: member) }
        }
    }

    // MARK: - Watches

    /// Calls back once when any of the ranges changes after `revision`, or cannot be watched.
    func watchOnce(
        _ ranges: [WatchCreateRequest], after revision: Int64,
        _ take: @escaping (RequestFailure?) -> Void
    ) {
        let stream: WatchStreamID = run.clients.newID()
        watch = stream
        process?.watchCallbacks[stream] = { [self] failure in
            closeWatch()
            take(failure)
        }
        for var range in ranges {
            range.startRevision = revision + 1
            var body: [UInt8] = []
            WatchRequest.create(range).encode(into: &body)
            after(0) { [self, body] in
                if watch == stream { run.deliver(.watch(stream, body, Clients.root), to: member) }
            }
        }
    }

    func closeWatch() {
        guard let stream = watch.take() else { return }
        process?.watchCallbacks[stream] = nil
        after(0) { [self] in run.deliver(.watchClosed(stream), to: member) }
    }
}
