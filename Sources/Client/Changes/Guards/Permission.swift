import KVClient

/// Returns nil if the user lacks a permission for a request. A check that only helps the user must not
/// need more permissions than the change itself.
package func ifPermitted<Value>(_ request: () async throws -> Value?) async throws -> Value? {
    do {
        return try await request()
    } catch let error as KVClientError where error.kind == .refused(.permissionDenied) {
        return nil
    }
}
