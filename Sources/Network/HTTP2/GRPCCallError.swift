import EtcdWire

/// The error of a failed call, which includes whether its request may have taken effect.
public struct GRPCCallError: Error, Equatable, Sendable {
    /// Whether the server may have processed a failed request.
    public enum Reach: Equatable, Sendable {
        /// The request was certainly not processed: it was never sent completely, or the server
        /// refused its stream. It is safe to retry, including on another server.
        case neverSent
        /// The server responded with an error status.
        case answered
        /// The request may have been processed.
        case outcomeUnknown
    }

    /// Whether the server may have processed the request.
    public let reach: Reach
    /// The server's status, or a local status that describes the failure.
    public let status: GRPCStatus
    /// Additional trailers of the response, such as `martlet-detail`.
    public let trailers: [ResponseField]

    /// Creates an error with a status and optional trailers.
    public init(reach: Reach, status: GRPCStatus, trailers: [ResponseField] = []) {
        self.reach = reach
        self.status = status
        self.trailers = trailers
    }

    /// Creates the error for a stream reset, as specified in gRPC over HTTP/2, "Errors".
    init(reset code: HTTP2ErrorCode) {
        let statusCode: GRPCStatusCode =
            switch code {
            case .refusedStream: .unavailable
            case .cancel: .canceled
            case .enhanceYourCalm: .resourceExhausted
            default: .internal
            }
        self.init(
            reach: code == .refusedStream ? .neverSent : .outcomeUnknown,
            status: GRPCStatus(
                statusCode, "the server reset the stream (code \(code.rawValue))"))
    }
}
