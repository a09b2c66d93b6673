import KVClient

extension ServiceBalancer: PlainClosureOverloads {}

extension PlainClosureOverloads where Self == ServiceBalancer {
    /// `withInstance` with a plain closure type.
    @_disfavoredOverload
    nonisolated(nonsending) public func withInstance<Value: Sendable>(
        key: String, _ body: (ServiceInstance) async throws -> Value
    ) async throws -> Value {
        try await withInstance(key: key, body)
    }

    /// `withInstance` with a plain closure type.
    @_disfavoredOverload
    nonisolated(nonsending) public func withInstance<Value: Sendable>(
        key: String, retryIf isRetryable: (any Error) -> Bool,
        _ body: (ServiceInstance) async throws -> Value
    ) async throws -> Value {
        try await withInstance(key: key, retryIf: isRetryable, body)
    }
}
