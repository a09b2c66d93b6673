import EtcdWire
import HTTP2
import KVCore
import RaftCore
import Replica
import SocketTransport

/// A client's connection, with what the server keeps for it.
final class ClientSession {
    let connection: any ClientConnection
    let account: ClientAccount
    private let usageTable: UsageTable
    /// Where its load is counted: under its address, and the user of its latest login.
    private var usageRow: UsageTable.Row
    /// What has not been added to that row yet.
    @exclusivity(unchecked) var traffic: UsageTable.Traffic = UsageTable.Traffic()
    @exclusivity(unchecked) private var usageUser: Principal?
    /// Password checks and value checks that wait for their thread.
    var jobs: [StreamID: Cancellation] = [:]
    private let outbox: ClientOutbox
    private let ranges: RangeCalls
    var watches: [StreamID: WatchStream] = [:]
    /// Calls about locks and elections.
    var coordination: [StreamID: CoordinationCall] = [:]
    /// Who calls where no token says it; nil for nobody.
    private let owner: Principal?
    /// Who calls on streams that came with a token.
    @exclusivity(unchecked) private var principals: [StreamID: Principal] = [:]
    /// The same for the newest of those streams. A unary call's message usually follows its headers
    /// directly, so most calls never reach `principals`.
    @exclusivity(unchecked) private var newest: (stream: StreamID, principal: Principal)?
    /// The token of the previous call.
    var lastToken: TokenDesk.Known?
    /// What entries say of changes that are people's, by the stream that asks for them.
    private var notes: [StreamID: [UInt8]] = [:]
    /// Streams whose client wants to be told when there is no leader.
    var leaderBound: Set<StreamID> = []
    var silence = IdleConnections.Silence()
    /// Calls that are being traced.
    @exclusivity(unchecked) var spans: [StreamID: OpenSpan] = [:]
    @exclusivity(unchecked) var isInOutbox = false

    init(
        _ connection: any ClientConnection, by owner: Principal?, budget: MemoryBudget,
        usageTable: UsageTable, outbox: ClientOutbox, ranges: RangeCalls
    ) {
        account = budget.openAccount(for: connection)
        self.usageTable = usageTable
        usageRow = usageTable.join(address: connection.remoteAddress, user: owner?.name ?? [])
        self.connection = connection
        self.owner = owner
        self.outbox = outbox
        self.ranges = ranges
    }

    /// The connection is closed.
    func close() {
        account.close()
        usageTable.leave(updatedUsageRow())
    }

    func updatedUsageRow() -> UsageTable.Row {
        usageRow.traffic.add(traffic)
        traffic = UsageTable.Traffic()
        return usageRow
    }

    func noteRenewal(_ message: [UInt8]) {
        guard let request = try? LeaseKeepAliveRequest(decoding: message[...]) else { return }
        usageTable.noteRenewal(of: request.id, in: usageRow)
    }

    /// Where the client is, as entries say it.
    private(set) lazy var origin = EntryExtras(
        address: Array((connection.remoteAddress?.text ?? "").utf8)
    ).encode()

    /// Notes who calls on a stream, from its beginning to its end.
    func note(_ principal: Principal, on stream: StreamID) {
        if let newest { principals[newest.stream] = newest.principal }
        newest = (stream, principal)
        guard principal != usageUser else { return }
        usageUser = principal
        usageTable.leave(updatedUsageRow())
        usageRow = usageTable.join(address: connection.remoteAddress, user: principal.name)
    }

    /// Who calls on a stream; nil for nobody.
    func principal(on stream: StreamID) -> Principal? {
        if let newest, newest.stream == stream { return newest.principal }
        return principals.isEmpty ? owner : principals[stream] ?? owner
    }

    /// Who calls on a stream that brings one message.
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

    /// Notes why the caller makes a change on a stream that brings one message.
    func note(reason: String, on stream: StreamID) {
        notes[stream] = EntryExtras(reason: Array(reason.utf8)).encode()
    }

    /// What entries say of a change on a stream, besides where it comes from; empty for a program's.
    func takeNote(on stream: StreamID) -> [UInt8] {
        notes.isEmpty ? [] : notes.removeValue(forKey: stream) ?? []
    }

    /// The stream is over.
    func forget(_ stream: StreamID) {
        watches.removeValue(forKey: stream)?.endBacklog()
        if !coordination.isEmpty { coordination[stream] = nil }
        forgetPrincipal(on: stream)
        if !notes.isEmpty { notes[stream] = nil }
        leaderBound.remove(stream)
    }

    /// Ends a unary call that the replica had.
    func fail(_ call: UnaryCallTag, _ failure: RequestFailure, _ past: CallPast) {
        outbox.journal.ended(
            call, failure.loggedStatus, detail: failure.detail, of: self, past)
        outbox.tell(call.stream, failure, on: connection)
        outbox.add(self)
    }

    /// Ends a unary call whose answer was sent piece by piece.
    func finish(_ call: UnaryCallTag, _ past: CallPast) {
        outbox.journal.ended(call, .ok, of: self, past)
        connection.finish(call.stream, .ok)
    }

    func takeSpan(of stream: StreamID) -> OpenSpan? {
        spans.isEmpty ? nil : spans.removeValue(forKey: stream)
    }

    /// Ends a stream after everything sent before.
    func finish(_ stream: StreamID, _ status: GRPCStatus) {
        outbox.finish(stream, status, on: connection)
    }

    /// Ends a stream with an error.
    func refuse(_ stream: StreamID, _ failure: RequestFailure) {
        outbox.refuse(stream, failure, on: connection)
        outbox.add(self)
    }
}

/// Answers to the unary calls of this client; each call's tag is a `UnaryCallTag`.
extension ClientSession: RangeStreamingCaller {
    func answered(_ tag: UInt64, _ message: [UInt8], _ past: CallPast) {
        let call = UnaryCallTag(bits: tag)
        outbox.journal.answered(call, of: self, past)
        traffic.sentBytes &+= UInt64(message.count)
        connection.sendUnary(call.stream, message)
        outbox.add(self)
    }

    func answered(_ tag: UInt64, with range: PendingRange, _ past: CallPast) {
        ranges.start(range, for: self, UnaryCallTag(bits: tag), past)
    }

    func failed(_ tag: UInt64, _ failure: RequestFailure, _ past: CallPast) {
        fail(UnaryCallTag(bits: tag), failure, past)
    }
}
