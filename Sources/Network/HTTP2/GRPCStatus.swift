import EtcdWire

/// The final status of a gRPC call.
public struct GRPCStatus: Equatable, Sendable {
    /// The status code.
    public let code: GRPCStatusCode
    /// A description of the error. Some clients match it literally.
    public let message: String

    /// Creates a status from a code and an optional message.
    public init(_ code: GRPCStatusCode, _ message: String = "") {
        self.code = code
        self.message = message
    }

    /// Creates the status with which an etcd error is sent.
    public init(_ error: EtcdError) {
        self.init(error.code, error.message)
    }

    /// The status of a successful call.
    public static let ok = GRPCStatus(.ok)
}
