import KVCore
import MartletServiceProcess
import NIOCore

/// Authenticates requests by their tokens. Use it only on the event loop.
///
/// A token is verified on first use and then cached. With `--auth-token simple`, each use extends
/// its lifetime. Whether the user still exists, and has permission, is checked elsewhere.
final class TokenAuthenticator {
    /// The cache's capacity. An evicted token is verified again, and expires at its original time.
    private static let maxCachedTokens = 65_536
    /// A cached token is verified again after this time, however late it expires.
    private static let maxCacheMilliseconds: UInt64 = 3_600_000
    /// How often a token that its connection remembers is looked up, so that the cache keeps it.
    private static let lookupInterval: TimeAmount = .seconds(1)

    /// A verified token in the cache.
    final class CachedToken {
        fileprivate let token: String
        fileprivate let principal: Principal
        /// The time at which the entry expires unless it is used.
        @exclusivity(unchecked) fileprivate var expiry: NIODeadline
        @exclusivity(unchecked) fileprivate var nextLookup: NIODeadline = .distantPast

        fileprivate init(_ token: String, _ principal: Principal, expiry: NIODeadline) {
            self.token = token
            self.principal = principal
            self.expiry = expiry
        }
    }

    private let replica: ReplicaLoop
    private let provider: any TokenProvider
    private let ttl: TimeAmount
    private let isExtendedByUse: Bool
    private var cache: BoundedCache<String, CachedToken> = BoundedCache(capacity: maxCachedTokens)

    init(replica: ReplicaLoop, provider: any TokenProvider, ttl life: TimeAmount) {
        self.replica = replica
        self.provider = provider
        self.ttl = life
        isExtendedByUse = provider.isExtendedByUse
    }

    /// Returns the principal that a token authenticates.
    ///
    /// - Parameter last: The connection's previous token, which saves a cache lookup.
    func principal(of token: String, last: inout CachedToken?) -> Principal {
        let now = replica.loop.now
        if last.map({ $0.token != token || now >= $0.nextLookup }) ?? true {
            last = cache.value(for: token)
            last?.nextLookup = now + Self.lookupInterval
        }
        if let entry = last {
            if now < entry.expiry {
                if isExtendedByUse { entry.expiry = now + ttl }
                return entry.principal
            }
            cache.remove(token)
            last = nil
        }
        let wall = WallClock.now / 1_000
        guard let (principal, end) = provider.verify(token, by: replica.auth), end > wall else {
            return .invalidToken
        }
        let rest = TimeAmount.milliseconds(Int64(min(end - wall, Self.maxCacheMilliseconds)))
        let expiry: NIODeadline = now + (isExtendedByUse ? ttl : rest)
        cache.insert(CachedToken(token, principal, expiry: expiry), for: token)
        return principal
    }

    /// Issues a token for an authenticated user. Returns nil if this member cannot sign tokens.
    func token(for name: [UInt8], authRevision: UInt64) -> String? {
        provider.token(for: name, authRevision: authRevision, by: replica.auth)
    }
}
