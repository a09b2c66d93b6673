#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

extension KeyRange {
    /// One key.
    public static func key(_ key: String) -> KeyRange { .key(Array(key.utf8)) }

    /// One key, such as that of a pair that was read.
    @_disfavoredOverload
    public static func key(_ key: Data) -> KeyRange { .key([UInt8](key)) }

    /// All keys with this prefix.
    public static func prefix(_ prefix: String) -> KeyRange { .prefix(Array(prefix.utf8)) }

    /// This key and all greater ones.
    public static func from(_ key: String) -> KeyRange { .from(Array(key.utf8)) }
}

extension KVClient {
    /// Reads one key. Returns nil if it does not exist.
    public func get(_ key: String) async throws(KVClientError) -> Etcd.KeyValue? {
        try await get(Array(key.utf8))
    }

    /// Writes one key.
    @discardableResult
    public func put(
        _ key: String, _ value: String, lease: Int64 = 0
    ) async throws(KVClientError) -> Etcd.PutResponse {
        try await put(Array(key.utf8), Array(value.utf8), lease: lease)
    }

    /// Reads one key of any type, such as that of a pair that was read.
    @_disfavoredOverload
    public func get(_ key: some KVBytes) async throws(KVClientError) -> Etcd.KeyValue? {
        try await get([UInt8](key.kvBytes))
    }

    /// Writes one key. The key and the value can each be a string, bytes or `Data`.
    @_disfavoredOverload @discardableResult
    public func put(
        _ key: some KVBytes, _ value: some KVBytes, lease: Int64 = 0
    ) async throws(KVClientError) -> Etcd.PutResponse {
        try await put([UInt8](key.kvBytes), [UInt8](value.kvBytes), lease: lease)
    }

    /// Reads a key's revision history, back to the last compaction.
    public func history(of key: String) async throws(KVClientError) -> KeyHistory {
        try await history(of: Array(key.utf8))
    }

    /// Deletes a range, and returns the number of deleted keys.
    @discardableResult
    public func delete(_ range: KeyRange) async throws(KVClientError) -> Int64 {
        var request = Etcd.DeleteRangeRequest()
        request.key = Data(range.start)
        request.rangeEnd = Data(range.end)
        return try await delete(request).deleted
    }

    /// Runs `body` while holding a lock whose name and value are strings.
    nonisolated(nonsending) public func withLock<Value: Sendable>(
        _ name: String, value: String = "", ttlSeconds: Int64 = 10,
        _ body: nonisolated(nonsending) (LockHandle) async throws -> Value
    ) async throws -> Value {
        try await withLock(Array(name.utf8), value: Array(value.utf8), ttlSeconds: ttlSeconds, body)
    }

    /// Runs `body` as the leader of an election whose name and value are strings.
    nonisolated(nonsending) public func withLeadership<Value: Sendable>(
        of election: String, value: String, ttlSeconds: Int64 = 10,
        _ body: nonisolated(nonsending) (LockHandle) async throws -> Value
    ) async throws -> Value {
        try await withLock(election, value: value, ttlSeconds: ttlSeconds, body)
    }

    /// Replaces the value that the leader publishes.
    public func proclaim(_ value: String, as lock: LockHandle) async throws(KVClientError) {
        try await proclaim(Array(value.utf8), as: lock)
    }

    /// The leader of an election or the holder of a lock; nil if there is none.
    public func leader(of election: String) async throws(KVClientError) -> Etcd.KeyValue? {
        try await leader(of: Array(election.utf8))
    }
}

extension Etcd.KeyValue {
    /// The key as a string. Invalid UTF-8 becomes U+FFFD.
    public var keyText: String { String(decoding: key, as: UTF8.self) }

    /// The value as a string. Invalid UTF-8 becomes U+FFFD.
    public var valueText: String { String(decoding: value, as: UTF8.self) }
}
