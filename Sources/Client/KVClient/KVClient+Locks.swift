import EtcdMessages
import EtcdWire
import MartletHTTP2

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// A held lock, or the leadership of an election. Both use the same queue of keys.
public struct LockHandle: Equatable, Sendable {
    /// The lock's or election's name.
    public let name: [UInt8]
    /// The key that exists while the lock is held.
    public let key: [UInt8]
    /// A number that increases with each holder. Pass it to the protected resource, which should
    /// reject smaller ones: a paused process can keep working long after it has lost the lock.
    public let fencingToken: Int64
    /// The lease that the key is attached to.
    public let leaseID: Int64

    /// Creates a handle for an application's tests. It acquires nothing.
    public init(name: some KVBytes, key: some KVBytes, fencingToken: Int64, leaseID: Int64) {
        self.name = Array(name.kvBytes)
        self.key = Array(key.kvBytes)
        self.fencingToken = fencingToken
        self.leaseID = leaseID
    }

    /// A transaction condition that is true only while the lock is held.
    public var isHeld: Etcd.Compare {
        KVTransaction.Condition.createRevision(of: key, .equal, fencingToken).compare
    }
}

/// The lock or leadership was lost, or may have been lost, while it was in use.
public struct LockLostError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The lock's or election's name.
    public let name: [UInt8]
    /// Why the lease could not be renewed in time; nil if it was revoked or had expired, or
    /// if the lock's key was deleted.
    public let cause: KVClientError?

    /// Creates an error.
    public init(name: some KVBytes, cause: KVClientError? = nil) {
        self.name = Array(name.kvBytes)
        self.cause = cause
    }

    /// A one-line message.
    public var description: String {
        let reason =
            cause.map { "its lease was not renewed in time: \($0)" }
            ?? "its lease was revoked or has expired, or its key was deleted"
        return "\"\(String(decoding: name, as: UTF8.self))\" was lost: \(reason)"
    }
}

/// Another client still held the lock when the time to wait for it was over.
public struct LockTimeoutError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The holder's key.
    public let holder: [UInt8]

    /// Creates an error.
    public init(holder: some KVBytes) { self.holder = Array(holder.kvBytes) }

    /// A one-line message.
    public var description: String {
        "the lock is still held by \"\(String(decoding: holder, as: UTF8.self))\"; "
            + "try again later, or raise the timeout"
    }
}

extension KVClient {
    /// Runs `body` while holding a distributed lock.
    ///
    /// Waiters acquire the lock in FIFO order, without a timeout; cancel the task to give up. The
    /// lock is released when `body` returns. If it is lost, or cannot be renewed for `ttlSeconds`,
    /// this cancels `body` and throws `LockLostError`. Its lease lasts five seconds longer, so a
    /// `body` that returns within that time has ended before the next holder starts.
    ///
    /// Cancelling the task cancels `body`, which keeps the lock until it has returned.
    ///
    /// - Parameters:
    ///   - name: the lock's name, which is the prefix of its keys.
    ///   - value: the value of the lock's key, which other clients can read.
    ///   - ttlSeconds: how long the holder tolerates an outage. After its crash, the next one
    ///     follows up to five seconds later than that.
    ///   - body: the work that the lock protects.
    nonisolated(nonsending) public func withLock<Value: Sendable>(
        _ name: [UInt8], value: [UInt8] = [], ttlSeconds: Int64 = 10,
        _ body: nonisolated(nonsending) (LockHandle) async throws -> Value
    ) async throws -> Value {
        try await withLock(name, value: value, ttlSeconds: ttlSeconds, timeout: nil, body)
    }

    /// Runs `body` while holding a lock, or throws `LockTimeoutError` if another client still holds
    /// it after `timeout`. A free lock is acquired even with a timeout of zero, and nil waits for
    /// ever. The timeout does not limit `body`.
    nonisolated(nonsending) public func withLock<Value: Sendable>(
        _ name: some KVBytes, value: some KVBytes = "", ttlSeconds: Int64 = 10, timeout: Duration?,
        _ body: nonisolated(nonsending) (LockHandle) async throws -> Value
    ) async throws -> Value {
        let name = Array(name.kvBytes)
        let value = Array(value.kvBytes)
        return try await LentClosure.lend(body) { body in
            try await self.withLock(
                name, value: value, ttlSeconds: ttlSeconds, timeout: timeout,
                onInterruption: { _ in }, { try await body.call($0) })
        }
    }

    /// `onInterruption` receives the errors after which the campaign is retried. `onRenewal`
    /// receives each renewal's error, or nil for a success. `graceSeconds` is the time that `body`
    /// needs to return once it is cancelled.
    package func withLock<Value: Sendable>(
        _ name: [UInt8], value: [UInt8], ttlSeconds: Int64, graceSeconds: Int64 = 5,
        timeout: Duration?,
        onRenewal: @escaping @Sendable (KVClientError?) -> Void = { _ in },
        onInterruption: @escaping @Sendable (KVClientError) -> Void,
        _ body: @escaping @Sendable (LockHandle) async throws -> Value
    ) async throws -> Value {
        let keeper = try await LockKeeper(
            self, name: name, ttlSeconds: ttlSeconds, graceSeconds: graceSeconds,
            onRenewal: onRenewal)
        return try await keeper.hold(
            acquire: { lease in
                try await self.acquire(name, lease: lease, timeout: timeout) {
                    try await self.campaign(for: name, value, lease: lease, onInterruption)
                }
            }, body: body)
    }

    /// Campaigns in an election, and runs `body` as the leader. Behaves like `withLock`.
    nonisolated(nonsending) public func withLeadership<Value: Sendable>(
        of election: [UInt8], value: [UInt8], ttlSeconds: Int64 = 10,
        _ body: nonisolated(nonsending) (LockHandle) async throws -> Value
    ) async throws -> Value {
        try await withLock(election, value: value, ttlSeconds: ttlSeconds, body)
    }

    /// Replaces the value that the leader publishes to the election's observers.
    public func proclaim(_ value: [UInt8], as lock: LockHandle) async throws(KVClientError) {
        var request = V3electionpb_ProclaimRequest()
        request.leader.name = Data(lock.name)
        request.leader.key = Data(lock.key)
        request.leader.rev = lock.fencingToken
        request.leader.lease = lock.leaseID
        request.value = Data(value)
        let _: V3electionpb_ProclaimResponse = try await call(.proclaim, request, effect: .writes)
    }

    /// The key and value of the leader or lock holder; nil if there is none.
    public func leader(of election: [UInt8]) async throws(KVClientError) -> Etcd.KeyValue? {
        try await firstCandidate(Self.candidates(election)).kvs.first
    }

    /// Calls the closure with the current leader, and again whenever the leader or its value
    /// changes. Nil means that there is no leader. Runs until the task is cancelled.
    nonisolated(nonsending) public func followLeader(
        of election: [UInt8],
        _ onChange: nonisolated(nonsending) (Etcd.KeyValue?) async throws -> Void
    ) async throws {
        try await followLeader(of: election, onInterruption: { _ in }, onChange)
    }

    nonisolated(nonsending) package func followLeader(
        of election: [UInt8], onInterruption: (KVClientError) -> Void,
        _ onChange: nonisolated(nonsending) (Etcd.KeyValue?) async throws -> Void
    ) async throws {
        var changes = leaderChanges(of: election).makeAsyncIterator()
        while true {
            let leader = try await changes.nextChange(onInterruption: onInterruption)
            try await callIsolated(onChange, with: leader)
        }
    }

    static func candidates(_ election: [UInt8]) -> KeyRange {
        .prefix(election + [UInt8(ascii: "/")])
    }

    func firstCandidate(
        _ candidates: KeyRange
    ) async throws(KVClientError) -> Etcd.RangeResponse {
        var request = Etcd.RangeRequest.keys(candidates)
        request.sortOrder = .ascend
        request.sortTarget = .create
        request.limit = 1
        return try await range(request)
    }

    /// Runs `work`. If `failure` returns first, cancels the work, waits for it, and throws that
    /// error.
    private static func run<Value: Sendable>(
        _ work: @escaping @Sendable () async throws -> Value,
        unless failure: @escaping @Sendable () async throws -> any Error
    ) async throws -> Value {
        try await withThrowingTaskGroup(of: Value.self) { group in
            defer { group.cancelAll() }
            group.addTask { throw try await failure() }
            group.addTask { try await work() }
            guard let value = try await group.next() else { throw KVClientError.cancelledByCaller }
            return value
        }
    }

    private func acquire(
        _ name: [UInt8], lease: Int64, timeout: Duration?,
        campaign: @escaping @Sendable () async throws -> LockHandle
    ) async throws -> LockHandle {
        guard let timeout else { return try await campaign() }
        return try await Self.run(campaign) {
            try await Task.sleep(for: timeout)
            while true {
                if let holder = try await self.leader(of: name), holder.lease != lease {
                    return LockTimeoutError(holder: Array(holder.key))
                }
                // The lock is free or ours, so the campaign is about to end.
                try await Task.sleep(for: .milliseconds(20))
            }
        }
    }

    private func campaign(
        for name: [UInt8], _ value: [UInt8], lease: Int64,
        _ onInterruption: (KVClientError) -> Void
    ) async throws(KVClientError) -> LockHandle {
        var request = V3electionpb_CampaignRequest()
        request.name = Data(name)
        request.lease = lease
        request.value = Data(value)
        var reported: Set<String> = []
        func report(_ error: KVClientError) {
            if reported.insert(error.cause).inserted { onInterruption(error) }
        }
        var backoff = Backoff()
        // A retry is safe: the same lease maps to the same place in the queue. The end of the lease
        // cancels this task.
        while true {
            do throws(KVClientError) {
                let response: V3electionpb_CampaignResponse = try await call(
                    .campaign, request, effect: .reads, timeout: Self.longWait, onRetry: report)
                return LockHandle(
                    name: name, key: Array(response.leader.key), fencingToken: response.leader.rev,
                    leaseID: lease)
            } catch {
                let isOutage: Bool = error.isRetryable && error.kind != .refused(.resourceExhausted)
                if error.kind == .refused(.permissionDenied) {
                    // A lease without a key means that the campaign was denied from the start,
                    // which is final. A waiter that is already queued keeps its place, and retries.
                    let own = try? await leaseTimeToLive(lease, keys: true)
                    guard own?.keys.isEmpty != true else { throw error }
                } else if !isOutage, !error.isLoginFailure {
                    throw error
                }
                report(error)
                try? await Task.sleep(for: backoff.next())
            }
        }
    }

    private static let longWait = Duration.seconds(365 * 86_400)
}
