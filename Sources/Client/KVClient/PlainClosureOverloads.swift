/// Lets a type conform to an application's protocol whose closures are not
/// `nonisolated(nonsending)`, as in the signatures before 0.8.0.
///
/// Such a closure may run off its caller's actor. The overloads are therefore disfavored members of
/// a protocol extension, which a direct call never chooses.
public protocol PlainClosureOverloads {}

extension KVClient: PlainClosureOverloads {}

extension PlainClosureOverloads where Self == KVClient {
    /// `withLock` with a plain closure type.
    @_disfavoredOverload
    nonisolated(nonsending) public func withLock<Value: Sendable>(
        _ name: [UInt8], value: [UInt8], ttlSeconds: Int64,
        _ body: (LockHandle) async throws -> Value
    ) async throws -> Value {
        try await withLock(name, value: value, ttlSeconds: ttlSeconds, body)
    }

    /// `withLock` with a plain closure type.
    @_disfavoredOverload
    nonisolated(nonsending) public func withLock<Value: Sendable>(
        _ name: String, value: String, ttlSeconds: Int64, _ body: (LockHandle) async throws -> Value
    ) async throws -> Value {
        try await withLock(name, value: value, ttlSeconds: ttlSeconds, body)
    }

    /// `withLock` with a plain closure type.
    @_disfavoredOverload
    nonisolated(nonsending) public func withLock<Value: Sendable>(
        _ name: some KVBytes, value: some KVBytes, ttlSeconds: Int64, timeout: Duration?,
        _ body: (LockHandle) async throws -> Value
    ) async throws -> Value {
        try await withLock(name, value: value, ttlSeconds: ttlSeconds, timeout: timeout, body)
    }

    /// `withLeadership` with a plain closure type.
    @_disfavoredOverload
    nonisolated(nonsending) public func withLeadership<Value: Sendable>(
        of election: [UInt8], value: [UInt8], ttlSeconds: Int64,
        _ body: (LockHandle) async throws -> Value
    ) async throws -> Value {
        try await withLeadership(of: election, value: value, ttlSeconds: ttlSeconds, body)
    }

    /// `withLeadership` with a plain closure type.
    @_disfavoredOverload
    nonisolated(nonsending) public func withLeadership<Value: Sendable>(
        of election: String, value: String, ttlSeconds: Int64,
        _ body: (LockHandle) async throws -> Value
    ) async throws -> Value {
        try await withLeadership(of: election, value: value, ttlSeconds: ttlSeconds, body)
    }

    /// `followLeader` with a plain closure type.
    @_disfavoredOverload
    nonisolated(nonsending) public func followLeader(
        of election: [UInt8], _ body: (Etcd.KeyValue?) async throws -> Void
    ) async throws {
        try await followLeader(of: election, body)
    }

    /// `pages` with a plain closure type.
    @_disfavoredOverload
    nonisolated(nonsending) public func pages(
        _ request: Etcd.RangeRequest, _ body: (Etcd.RangeResponse) async throws -> Void
    ) async throws {
        try await pages(request, body)
    }

    /// `scan` with a plain closure type.
    @_disfavoredOverload
    nonisolated(nonsending) public func scan(
        _ range: KeyRange, revision: Int64, _ body: ([Etcd.KeyValue]) async throws -> Void
    ) async throws -> Int64 {
        try await scan(range, revision: revision, body)
    }
}
