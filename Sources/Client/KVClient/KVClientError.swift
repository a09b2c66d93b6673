import EtcdWire
import MartletHTTP2

/// A failed request, with its endpoint, cause and remedy.
public struct KVClientError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The categories of failure that callers handle differently.
    public enum Kind: Equatable, Sendable {
        /// An endpoint or another connection setting is invalid.
        case invalidEndpoint
        /// The client could not connect, and sent nothing.
        case unreachable
        /// No response arrived in time, and nothing was changed.
        case timedOut
        /// The server rejected the request, and nothing was changed.
        case refused(GRPCStatusCode)
        /// A write may have been applied, or may still be. Read the key before retrying.
        case outcomeUnknown
        /// The response could not be decoded or verified.
        case invalidAnswer
        /// The task was cancelled; nothing was changed.
        case cancelled
    }

    /// The category of the failure.
    public let kind: Kind
    /// The endpoint that failed, as configured. Empty if the failure is not specific to one.
    public let endpoint: String
    /// The cause. For a rejected request, this is the server's error string.
    public let cause: String
    /// The server's explanation from the `martlet-detail` trailer: its name, the reason and a
    /// remedy.
    public let detail: String
    /// The suggested remedy; empty if there is none.
    public let remedy: String
    /// Whether the endpoint is `unreachable` because it did not respond in time.
    package var isDialTimeout: Bool = false

    /// Creates an error.
    public init(
        _ kind: Kind, endpoint: String = "", cause: String, detail: String = "",
        remedy: String = ""
    ) {
        self.kind = kind
        self.endpoint = endpoint
        self.cause = cause
        self.detail = detail
        self.remedy = remedy
    }

    /// A one-line message.
    public var description: String {
        var text = endpoint.isEmpty ? "" : "\(endpoint): "
        if kind == .outcomeUnknown { text += "outcome unknown: " }
        text += cause
        if !detail.isEmpty { text += " (\(detail))" }
        if !remedy.isEmpty { text += "; \(remedy)" }
        return text
    }

    /// Whether a member that is behind its cluster rejected the request without executing it.
    package var isMemberBehind: Bool {
        kind == .refused(.unavailable) && matches(.useAnotherMember)
    }

    /// Whether another endpoint may serve the next request better.
    var blamesEndpoint: Bool {
        [.unreachable, .timedOut, .outcomeUnknown, .refused(.unavailable)].contains(kind)
    }

    static let cancelledByCaller = KVClientError(.cancelled, cause: "the request was cancelled")
    package static let clientShutDown: KVClientError = .init(
        .cancelled, cause: "the client is shut down")
}

/// Whether a request can modify the store.
public enum CallEffect: Sendable {
    /// The request is safe to retry.
    case reads
    /// The request must be applied at most once.
    case writes
}

/// A failed attempt, classified by whether the request can be retried.
enum FailedAttempt: Error, Equatable {
    /// The endpoint is unreachable, and nothing was sent.
    case noConnection(KVClientError)
    /// A retry, at this or another endpoint, is safe and may succeed.
    case retryable(KVClientError)
    /// The request must not be retried.
    case permanent(KVClientError)

    /// The underlying error.
    var cause: KVClientError {
        switch self {
        case .noConnection(let error), .retryable(let error), .permanent(let error): error
        }
    }

    static let unknownRemedy = "check whether the write was applied before you retry it"

    /// Classifies an error. A write is retried only if it never reached a server, or was sent away
    /// by a member that is behind. A read is retried unless the server rejected the request itself.
    init(_ error: GRPCCallError, effect: CallEffect, endpoint: String) {
        let detail = error.trailers.first { $0.name == "martlet-detail" }?.value ?? ""
        let cause =
            error.status.message.isEmpty ? "status \(error.status.code)" : error.status.message
        func failure(_ kind: KVClientError.Kind, _ remedy: String = "") -> KVClientError {
            KVClientError(kind, endpoint: endpoint, cause: cause, detail: detail, remedy: remedy)
        }
        switch error.reach {
        case .neverSent:
            self = .retryable(failure(.unreachable))
        case .outcomeUnknown:
            switch effect {
            case .reads: self = .retryable(failure(.timedOut))
            case .writes: self = .permanent(failure(.outcomeUnknown, Self.unknownRemedy))
            }
        case .answered:
            guard Self.isTransient(error.status.code) else {
                self = .permanent(failure(.refused(error.status.code), Self.remedy(error.status)))
                return
            }
            switch effect {
            case .reads: self = .retryable(failure(.refused(error.status.code)))
            case .writes where failure(.refused(error.status.code)).isMemberBehind:
                self = .retryable(failure(.refused(error.status.code)))
            case .writes:
                self =
                    Self.wroteNothing(error.status)
                    ? .permanent(failure(.refused(error.status.code), "try again"))
                    : .permanent(failure(.outcomeUnknown, Self.unknownRemedy))
            }
        }
    }

    /// Whether a status code reports a transient condition of the server, not an invalid request.
    static func isTransient(_ code: GRPCStatusCode) -> Bool {
        switch code {
        case .unavailable, .deadlineExceeded, .canceled, .internal, .unknown, .aborted: true
        case .ok, .invalidArgument, .notFound, .alreadyExists, .permissionDenied,
            .resourceExhausted, .failedPrecondition, .outOfRange, .unimplemented, .dataLoss,
            .unauthenticated:
            false
        }
    }

    /// Whether the error guarantees that the server did not propose the write.
    private static func wroteNothing(_ status: GRPCStatus) -> Bool {
        status.matches(.noLeader) || status.matches(.unhealthyCluster)
    }

    private static let remedies: [(error: EtcdError, remedy: String)] = [
        (.compacted, "use a newer revision"),
        (.leaseNotFound, "the lease has expired or was revoked; grant a new one"),
        (.userNameEmpty, "authentication is enabled; provide a user and a password"),
        (
            .permissionDenied,
            "ask an administrator to grant the permission to one of the user's roles"
        ),
    ]

    private static func remedy(_ status: GRPCStatus) -> String {
        if let known = remedies.first(where: { status.matches($0.error) }) { return known.remedy }
        if status.isTooLarge {
            return "split the request, or raise the server's --max-request-bytes"
        }
        return status.code == .unimplemented ? "the server does not implement this method" : ""
    }
}
