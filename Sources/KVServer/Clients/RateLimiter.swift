import EtcdWire
import KVCore
import MartletReplica
import NIOCore

/// Rate limits that keep one client from starving the others: requests per second for each
/// connection, and for each user across all connections to this member. Both are off by default.
final class RateLimiter {
    /// Limits in requests per second; 0 means unlimited.
    struct Rates: Equatable, Sendable {
        var connection = 0
        var user = 0
    }

    private let loop: any EventLoop
    private let rates: Rates
    private var connections: TokenBuckets<SocketAddress>
    private var users: TokenBuckets<[UInt8]>

    /// Returns nil if neither limit is set.
    init?(_ rates: Rates, loop: any EventLoop) {
        guard rates != Rates() else { return nil }
        self.loop = loop
        self.rates = rates
        connections = TokenBuckets(rate: rates.connection)
        users = TokenBuckets(rate: rates.user)
    }

    /// Charges a request to the limits, and returns the failure if it exceeds one.
    func rejection(
        of method: RPCMethod, on connection: some ClientConnection, by principal: Principal?
    ) -> RequestFailure? {
        guard method.isRateLimited else { return nil }
        let now = loop.now
        // Connections are identified by remote address and port, because the gateway presents each
        // request as a separate `ClientConnection`.
        if rates.connection > 0, let address = connection.remoteAddress,
            !connections.take(address, now: now)
        {
            return RequestFailure(
                .tooManyRequests,
                detail:
                    "the connection exceeded \(rates.connection) requests per second "
                    + "(--connection-rate-limit)"
            )
        }
        if rates.user > 0, let name = principal?.name, !name.isEmpty, !users.take(name, now: now) {
            return RequestFailure(
                .tooManyRequests,
                detail: "the user exceeded \(rates.user) requests per second (--user-rate-limit)")
        }
        return nil
    }
}

extension RPCMethod {
    /// Whether rate limits apply to the method. Rejecting lease renewals would deregister services,
    /// and health checks are cheap.
    fileprivate var isRateLimited: Bool {
        switch self {
        case .leaseKeepAlive, .healthCheck, .healthWatch: false
        default: true
        }
    }
}

/// One token bucket per key. A bucket holds one second's worth of tokens, and each request takes
/// one.
struct TokenBuckets<Key: Hashable> {
    /// The bucket count at which full buckets are discarded. A full bucket is equivalent to a new
    /// one.
    private static var sweepCount: Int { 1_024 }

    private struct Bucket {
        var tokens: Double
        var at: NIODeadline
    }

    private let rate: Double
    private var buckets: [Key: Bucket] = [:]
    private var sweepAt = sweepCount

    /// - Parameter rate: The refill rate in tokens per second.
    init(rate: Int) { self.rate = Double(rate) }

    /// The number of buckets in memory.
    var count: Int { buckets.count }

    /// Takes a token from the key's bucket. Returns false if the bucket is empty.
    mutating func take(_ key: Key, now: NIODeadline) -> Bool {
        var bucket = buckets[key] ?? Bucket(tokens: rate, at: now)
        bucket.tokens = tokens(in: bucket, now: now)
        bucket.at = now
        let hasToken = bucket.tokens >= 1
        if hasToken { bucket.tokens -= 1 }
        buckets[key] = bucket
        if buckets.count >= sweepAt {
            buckets = buckets.filter { tokens(in: $0.value, now: now) < rate }
            sweepAt = max(Self.sweepCount, buckets.count * 2)
        }
        return hasToken
    }

    private func tokens(in bucket: Bucket, now: NIODeadline) -> Double {
        min(rate, bucket.tokens + rate * Double((now - bucket.at).nanoseconds) / 1e9)
    }
}
