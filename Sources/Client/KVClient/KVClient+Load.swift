import EtcdMessages
import EtcdWire

extension KVClient {
    /// The status of the member at an endpoint, with its load by client in `report.clients`.
    ///
    /// Needs the root role when authentication is enabled. etcd and older members return a plain
    /// status, whose report has no `clientMemoryLimitBytes`.
    public func statusWithClients(
        at endpoint: Int
    ) async throws(KVClientError) -> Etcd.StatusResponse {
        // etcd's message lacks the field, so it is decoded into `unknownFields` and sent from
        // there.
        guard
            let request: Etcdserverpb_StatusRequest = try? Etcdserverpb_StatusRequest(
                serializedBytes: MemberDetails.requestWithClients)
        else { preconditionFailure("the request for clients is not a valid message") }
        return try await call(.status, request, effect: .reads, at: endpoint)
    }
}
