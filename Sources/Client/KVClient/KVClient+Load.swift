import EtcdMessages
import EtcdWire

extension KVClient {
    /// The status of the member at an endpoint, with its load by client in `report.clients`.
    ///
    /// Needs the root role when authentication is enabled. etcd returns a plain
    /// status, whose report has no `clientMemoryLimitBytes`.
    public func statusWithClients(
        at endpoint: Int
    ) async throws(KVClientError) -> Etcd.StatusResponse {
        try await status(at: endpoint, request: MemberDetails.requestWithClients)
    }

    /// - Parameter encoded: a `StatusRequest` with Martlet's extensions.
    package func status(
        at endpoint: Int, request encoded: [UInt8]
    ) async throws(KVClientError) -> Etcd.StatusResponse {
        // etcd's message lacks these fields, so they are decoded into `unknownFields` and sent from
        // there.
        guard let request = try? Etcdserverpb_StatusRequest(serializedBytes: encoded) else {
            preconditionFailure("the status request is not a valid message")
        }
        return try await call(.status, request, effect: .reads, at: endpoint)
    }
}
