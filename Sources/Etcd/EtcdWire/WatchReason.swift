/// Conversion to and from a watch's `cancel_reason`, which etcd formats as Go prints a gRPC status.
/// The Go client compares the whole string to detect that it needs a new token.
extension EtcdError {
    private static let opening = "rpc error: code = "
    private static let middle = " desc = "

    /// The error formatted as a `cancel_reason`.
    public var watchReason: String { Self.opening + code.name + Self.middle + message }

    /// Parses a `cancel_reason`; fails if it is not a formatted gRPC status.
    public init?(watchReason: String) {
        guard watchReason.hasPrefix(Self.opening) else { return nil }
        let rest = watchReason.dropFirst(Self.opening.count)
        let name = rest.prefix { $0 != " " }
        let description = rest.dropFirst(name.count)
        guard description.hasPrefix(Self.middle),
            let code = GRPCStatusCode.allCases.first(where: { $0.name == name })
        else { return nil }
        self.init(code: code, message: String(description.dropFirst(Self.middle.count)))
    }
}
