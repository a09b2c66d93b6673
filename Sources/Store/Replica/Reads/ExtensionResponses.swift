import EtcdWire
import KVCore

/// The requests of Martlet's `Memory` service: change history, confirmed commits and last wills.
public enum ExtensionRequest: Equatable, Sendable {
    /// Memory.History.
    case history
    /// Memory.Wills.
    case wills
    /// Memory.Provisional, which makes a confirmed commit.
    case confirmedCommit
    /// Memory.Will.
    case will
    /// Memory.Changes.
    case changes
    /// Memory.Purge.
    case purge

    /// The kind of entry that the request creates, or nil if it only reads.
    var entry: EntryKind? {
        switch self {
        case .history, .wills, .changes: nil
        case .purge: .purge
        case .confirmedCommit: .confirmedCommit
        case .will: .will
        }
    }
}

extension NodeState {
    mutating func serve(
        _ call: ExtensionRequest, _ body: [UInt8], for request: RequestID, by principal: Principal?
    ) {
        do throws(EtcdError) {
            respond(request, with: try response(to: call, body, by: principal))
        } catch {
            fail(request, error, detail: "")
        }
    }

    private mutating func response(
        to call: ExtensionRequest, _ body: [UInt8], by principal: Principal?
    ) throws(EtcdError) -> PreparedResponse {
        switch call {
        case .history:
            let request = try decoding(body, HistoryRequest.init)
            try store.check(request, by: principal)
            return .message(
                try store.historyResponse(
                    request, header: responseHeader, now: entryClock.wall(now: now), by: principal))
        case .changes:
            return .message(
                try store.changesResponse(
                    try decoding(body, ChangesRequest.init), header: responseHeader, by: principal))
        case .wills:
            return try store.willsResponse(
                try decoding(body, WillsRequest.init), header: responseHeader, for: principal,
                within: settings.directRange)
        case .confirmedCommit, .will, .purge: preconditionFailure("\(call) becomes a log entry")
        }
    }

    private func decoding<Request>(
        _ body: [UInt8], _ decode: (ArraySlice<UInt8>) throws(WireError) -> Request
    ) throws(EtcdError) -> Request {
        do throws(WireError) { return try decode(body[...]) } catch { throw .malformed(error) }
    }
}
