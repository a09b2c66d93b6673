import EtcdWire

/// A traced request, which has one span for the request and a child span for each step.
struct TracedRequest: Sendable {
    /// OpenTelemetry's span kinds.
    enum Kind: UInt64 {
        case `internal` = 1
        case server = 2
    }

    /// A span as it is exported to the collector.
    struct Span {
        var traceID: TraceID
        var spanID: UInt64
        var parentID: UInt64?
        var name: String
        var kind: Kind
        /// The start and end, in nanoseconds of the system clock.
        var begin: UInt64
        var end: UInt64
        var attributes: [(name: String, value: AttributeValue)]
        /// The error message, if the server was at fault.
        var error: String?
    }

    enum AttributeValue {
        case text(String)
        case number(Int64)
    }

    var call: FinishedRequest
    var open: OpenSpan
    var stepIDs: [UInt64]

    var spans: [Span] {
        let name = String(call.method.path.dropFirst())
        let parts = name.split(separator: "/").map(String.init)
        var attributes: [(String, AttributeValue)] = [
            ("rpc.system", .text("grpc")), ("rpc.service", .text(parts[0])),
            ("rpc.method", .text(parts[1])),
            ("rpc.grpc.status_code", .number(Int64(call.code.rawValue))),
        ]
        if let client = call.client { attributes.append(("client.address", .text(client))) }
        if let user = call.user { attributes.append(("user.name", .text(user))) }
        let request = RequestSummary.text(of: call.method, call.request)
        if !request.isEmpty { attributes.append(("martlet.request", .text(request))) }
        let whole = Span(
            traceID: open.traceID, spanID: open.spanID, parentID: open.parentID, name: name,
            kind: .server, begin: min(open.begin, call.begin), end: call.end,
            attributes: attributes, error: call.isServerError ? call.message : nil)
        let steps = zip(call.steps, stepIDs).map { step, id in
            Span(
                traceID: open.traceID, spanID: id, parentID: open.spanID, name: step.kind.rawValue,
                kind: .internal, begin: step.begin, end: step.end, attributes: [], error: nil)
        }
        return [whole] + steps
    }
}

extension GRPCStatusCode {
    /// Whether the code indicates a problem of the server rather than of the client.
    var isServerError: Bool {
        switch self {
        case .unknown, .deadlineExceeded, .unimplemented, .internal, .unavailable, .dataLoss: true
        case .ok, .canceled, .invalidArgument, .notFound, .alreadyExists, .permissionDenied,
            .resourceExhausted, .failedPrecondition, .aborted, .outOfRange, .unauthenticated:
            false
        }
    }
}
