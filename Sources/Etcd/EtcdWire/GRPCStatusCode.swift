/// The status codes of gRPC (`grpc-status`).
public enum GRPCStatusCode: Int, CaseIterable, Sendable {
    /// The RPC succeeded.
    case ok = 0
    /// The client canceled the RPC.
    case canceled = 1
    /// The error has no more specific code.
    case unknown = 2
    /// The request is invalid, regardless of the server's state.
    case invalidArgument = 3
    /// The deadline expired; the outcome may be unknown.
    case deadlineExceeded = 4
    /// The requested entity does not exist.
    case notFound = 5
    /// The entity to be created already exists.
    case alreadyExists = 6
    /// The client is authenticated but lacks permission.
    case permissionDenied = 7
    /// A quota or limit is exhausted.
    case resourceExhausted = 8
    /// The current state does not allow the operation, and a retry will not help until it changes.
    case failedPrecondition = 9
    /// The operation conflicted with another one; retry at a higher level.
    case aborted = 10
    /// An argument is outside the valid range.
    case outOfRange = 11
    /// The server does not implement the method.
    case unimplemented = 12
    /// An internal invariant is violated.
    case `internal` = 13
    /// The service is temporarily unavailable; a retry may succeed.
    case unavailable = 14
    /// Data is lost or corrupt.
    case dataLoss = 15
    /// The request has no valid credentials.
    case unauthenticated = 16

    /// The name that gRPC libraries print, such as `DeadlineExceeded`.
    public var name: String {
        let name = "\(self)"
        return self == .ok ? "OK" : name.prefix(1).uppercased() + name.dropFirst()
    }

    /// The corresponding HTTP status of a JSON gateway, as `google.rpc.Code` defines it.
    public var httpStatus: Int {
        switch self {
        case .ok: 200
        case .canceled: 499
        case .unknown, .internal, .dataLoss: 500
        case .invalidArgument, .failedPrecondition, .outOfRange: 400
        case .deadlineExceeded: 504
        case .notFound: 404
        case .alreadyExists, .aborted: 409
        case .permissionDenied: 403
        case .resourceExhausted: 429
        case .unimplemented: 501
        case .unavailable: 503
        case .unauthenticated: 401
        }
    }
}
