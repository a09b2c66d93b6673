import EtcdWire
import KVCore
import MartletHTTP2
import MartletRaftCore
import MartletReplica
import MartletSocketTransport

/// The server's state for one client connection.
final class ClientSession {
    let connection: any ClientConnection
    let account: ClientAccount
    private let usageTable: UsageTable
    /// The row charged for this connection's load, keyed by its address and most recent user.
    private var usageRow: UsageTable.Row
    /// Traffic that has not been added to `usageRow` yet.
    @exclusivity(unchecked) var traffic = UsageTable.Traffic()
    @exclusivity(unchecked) private var usageUser: Principal?
    /// The closure that cancels the current step of each `DeferredRequest`.
    var deferredSteps: [StreamID: () -> Void] = [:]
    private let outbox: ClientOutbox
    private let ranges: RangeRequests
    var watches: [StreamID: WatchStream] = [:]
    /// Open lock and election requests.
    var coordination: [StreamID: CoordinationRequest] = [:]
    /// The principal of requests without a token; nil if they are anonymous.
    private let certificatePrincipal: Principal?
    /// The principals of streams that carried a token.
    @exclusivity(unchecked) private var principals: [StreamID: Principal] = [:]
    /// The principal of the newest stream with a token. A unary request's message usually follows
    /// its headers directly, so most requests never reach `principals`.
    @exclusivity(unchecked) private var newest: (stream: StreamID, principal: Principal)?
    /// The token of the previous request.
    var lastToken: TokenAuthenticator.CachedToken?
    /// The encoded `EntryExtras` with the reason for a manual change, by stream.
    private var reasons: [StreamID: [UInt8]] = [:]
    /// Streams that must fail when the cluster has no leader.
    var leaderRequiredStreams: Set<StreamID> = []
    var idleState = IdleConnections.IdleState()
    /// The open spans of traced requests.
    @exclusivity(unchecked) var spans: [StreamID: OpenSpan] = [:]
    @exclusivity(unchecked) var isInOutbox = false

    init(
        _ connection: any ClientConnection, by owner: Principal?, account: ClientAccount,
        usageTable: UsageTable, outbox: ClientOutbox, ranges: RangeRequests
    ) {
        self.account = account
        self.usageTable = usageTable
        usageRow = usageTable.join(address: connection.remoteAddress, user: owner?.name ?? [])
        self.connection = connection
        self.certificatePrincipal = owner
        self.outbox = outbox
        self.ranges = ranges
    }

    func updatedUsageRow() -> UsageTable.Row {
        usageRow.traffic.add(traffic)
        traffic = UsageTable.Traffic()
        return usageRow
    }

    func recordRenewal(_ message: [UInt8]) {
        guard let request = try? LeaseKeepAliveRequest(decoding: message[...]) else { return }
        usageTable.recordRenewal(of: request.id, in: usageRow)
    }

    /// The client's address, encoded as `EntryExtras` for log entries.
    private(set) lazy var origin = EntryExtras(
        address: Array((connection.remoteAddress?.text ?? "").utf8)
    ).encode()

    /// Records the principal of a stream for the stream's lifetime.
    func record(_ principal: Principal, on stream: StreamID) {
        if let newest { principals[newest.stream] = newest.principal }
        newest = (stream, principal)
        guard principal != usageUser else { return }
        usageUser = principal
        account.assign(to: principal.name)
        usageTable.leave(updatedUsageRow())
        usageRow = usageTable.join(address: connection.remoteAddress, user: principal.name)
    }

    /// Returns the principal of a stream, or nil if it is anonymous.
    func principal(on stream: StreamID) -> Principal? {
        if let newest, newest.stream == stream { return newest.principal }
        return principals.isEmpty
            ? certificatePrincipal : principals[stream] ?? certificatePrincipal
    }

    /// Returns and removes the principal of a unary request's stream.
    func takePrincipal(on stream: StreamID) -> Principal? {
        let principal = principal(on: stream)
        forgetPrincipal(on: stream)
        return principal
    }

    private func forgetPrincipal(on stream: StreamID) {
        if newest?.stream == stream {
            newest = nil
        } else if !principals.isEmpty {
            principals[stream] = nil
        }
    }

    /// Records the reason, origin and identity of the manual change in a unary request.
    func record(_ extras: EntryExtras, on stream: StreamID) {
        reasons[stream] = extras.encode()
    }

    /// Returns and removes the encoded reason for a stream's change. It is empty for an automated
    /// change.
    func takeReason(on stream: StreamID) -> [UInt8] {
        reasons.isEmpty ? [] : reasons.removeValue(forKey: stream) ?? []
    }

    /// Discards the state of a finished stream.
    func forget(_ stream: StreamID) {
        watches.removeValue(forKey: stream)?.endBacklog()
        if !coordination.isEmpty { coordination[stream] = nil }
        forgetPrincipal(on: stream)
        if !reasons.isEmpty { reasons[stream] = nil }
        leaderRequiredStreams.remove(stream)
    }

    /// Frees the capacity that a burst of streams has left.
    func shrinkTables() {
        func shrink<Value>(_ table: inout [StreamID: Value]) {
            guard table.capacity > 4 * table.count + 8 else { return }
            table = Dictionary(uniqueKeysWithValues: table.map { ($0.key, $0.value) })
        }
        shrink(&deferredSteps)
        shrink(&watches)
        shrink(&coordination)
        shrink(&principals)
        shrink(&reasons)
        shrink(&spans)
    }

    /// Fails a unary request that was submitted to the replica.
    func fail(_ call: UnaryRequestTag, _ failure: RequestFailure, _ context: RequestContext) {
        outbox.requestObserver.ended(
            call, failure.loggedStatus, detail: failure.detail, of: self, context)
        dismiss(after: failure)
        outbox.sendError(call.stream, failure, on: connection)
        outbox.add(self)
    }

    /// Ends a unary request whose response was sent in chunks.
    func finish(_ call: UnaryRequestTag, _ context: RequestContext) {
        outbox.requestObserver.ended(call, .ok, of: self, context)
        connection.finish(call.stream, .ok)
    }

    func takeSpan(of stream: StreamID) -> OpenSpan? {
        spans.isEmpty ? nil : spans.removeValue(forKey: stream)
    }

    /// Ends a stream after its queued output.
    func finish(_ stream: StreamID, _ status: GRPCStatus) {
        outbox.finish(stream, status, on: connection)
    }

    /// Ends a stream with an error, and then discards its state, from which the log takes the user.
    func rejectAndForget(_ stream: StreamID, _ failure: RequestFailure) {
        watches.removeValue(forKey: stream)?.endBacklog()
        reject(stream, failure)
        forget(stream)
    }

    /// Ends a stream with an error.
    func reject(_ stream: StreamID, _ failure: RequestFailure) {
        dismiss(after: failure)
        // etcd's Go client reopens a watch at once, on the same connection while it may.
        if failure.error == .memberBehind, let dismissal = account.dismissal, !dismissal.isAnnounced
        {
            return dismissal.afterAnnouncement { [self] in
                guard connection.isOpen else { return }
                reject(stream, failure)
                outbox.send()
            }
        }
        outbox.reject(stream, failure, on: connection)
        outbox.add(self)
    }

    private func dismiss(after failure: RequestFailure) {
        guard failure.error == .memberBehind || failure.error == .useAnotherMember,
            account.dismissal == nil, let loop = account.connection?.channel?.eventLoop
        else { return }
        account.dismissal = Dismissal(of: account, on: loop, recent: outbox.dismissed)
    }
}

/// Delivers the responses to this client's unary requests. Each tag is a `UnaryRequestTag`.
extension ClientSession: RangeStreamingCaller {
    func didRespond(_ tag: UInt64, _ message: [UInt8], _ context: RequestContext) {
        let call = UnaryRequestTag(bits: tag)
        outbox.requestObserver.responded(call, of: self, context)
        send(message, for: call)
    }

    /// Responds between the replica's turns. The last one may have begun before the request arrived,
    /// so its time cannot give the latency.
    func respondOutsideTurn(_ call: UnaryRequestTag, _ message: [UInt8], _ context: RequestContext)
    {
        outbox.requestObserver.ended(call, .ok, of: self, context)
        send(message, for: call)
    }

    private func send(_ message: [UInt8], for call: UnaryRequestTag) {
        traffic.sentBytes &+= UInt64(message.count)
        if call.method == .rangeStream {
            for part in RangeStream.messages(of: message) {
                connection.sendMessage(call.stream, part)
            }
            connection.finish(call.stream, .ok)
        } else {
            connection.sendUnary(call.stream, message)
        }
        outbox.add(self)
    }

    func didRespond(_ tag: UInt64, with range: PendingRange, _ context: RequestContext) {
        ranges.start(range, for: self, UnaryRequestTag(bits: tag), context)
    }

    func didFail(_ tag: UInt64, _ failure: RequestFailure, _ context: RequestContext) {
        fail(UnaryRequestTag(bits: tag), failure, context)
    }
}
