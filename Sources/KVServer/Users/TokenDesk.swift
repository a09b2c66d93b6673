import KVCore
import NIOCore
import ServiceProcess

/// Authenticates requests by their tokens. Use it only on the event loop.
///
/// A token is verified on first use and then cached. With `--auth-token simple`, each use extends
/// its lifetime. Whether the user still exists, and has permission, is checked elsewhere.
final class TokenDesk {
    /// The cache's capacity. Further tokens are verified on each use, and expire at their original
    /// time.
    private static let maxKnown = 65_536
    /// A cached token is verified again after this time, however late it expires.
    private static let longestMilliseconds: UInt64 = 3_600_000

    /// A verified token in the cache.
    final class Known {
        fileprivate let token: String
        fileprivate let principal: Principal
        /// The time at which the entry expires unless it is used.
        @exclusivity(unchecked) fileprivate var end: NIODeadline

        fileprivate init(_ token: String, _ principal: Principal, end: NIODeadline) {
            (self.token, self.principal, self.end) = (token, principal, end)
        }
    }

    private let replica: ReplicaLoop
    private let maker: any TokenMaker
    private let life: TimeAmount
    private let isProlongedByUse: Bool
    private var known: [String: Known] = [:]

    init(replica: ReplicaLoop, maker: any TokenMaker, life: TimeAmount) {
        self.replica = replica
        self.maker = maker
        self.life = life
        isProlongedByUse = maker.isProlongedByUse
    }

    /// Returns the principal that a token authenticates.
    ///
    /// - Parameter last: The connection's previous token, which saves a cache lookup.
    func principal(of token: String, last: inout Known?) -> Principal {
        let now = replica.loop.now
        if last.map({ $0.token != token || now >= $0.end }) ?? true { last = known[token] }
        if let entry = last {
            if now < entry.end {
                if isProlongedByUse { entry.end = now + life }
                return entry.principal
            }
            known[token] = nil
        }
        let wall = WallClock.now / 1_000
        guard let (principal, end) = maker.read(token, by: replica.auth), end > wall else {
            return .impostor
        }
        let rest = TimeAmount.milliseconds(Int64(min(end - wall, Self.longestMilliseconds)))
        remember(token, Known(token, principal, end: now + (isProlongedByUse ? life : rest)))
        return principal
    }

    private func remember(_ token: String, _ entry: Known) {
        if known.count >= Self.maxKnown {
            let now = replica.loop.now
            known = known.filter { $0.value.end > now }
            guard known.count < Self.maxKnown else { return }
        }
        known[token] = entry
    }

    /// Issues a token for an authenticated user. Returns nil if this member cannot sign tokens.
    func token(for name: [UInt8], provenAt: UInt64) -> String? {
        maker.token(for: name, provenAt: provenAt, by: replica.auth)
    }
}
