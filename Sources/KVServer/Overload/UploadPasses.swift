import KVCore
import MartletReplica

/// Lets a few connections at a time finish a request that exceeds their share. A partial request
/// frees no memory until it is complete.
struct UploadPasses {
    enum State {
        case unneeded
        case waiting
        case granted
    }

    /// The passes that one review grants, and that may be in use while the budget is full.
    private static let maxPasses: Int = 8
    /// Requests up to this charge can arrive in one read, and so without a pass.
    private static let smallRequestBytes: Int = ClientAccount.cost(ofRequestBytes: 64 << 10)

    /// Accounts that are no longer waiting are skipped.
    private var line: FairQueue<ClientAccount> = FairQueue()
    /// In the order of their passes.
    private var granted: [ClientAccount] = []

    /// Puts a connection in line if only its partial request makes it wait, and ends its pass once
    /// a request is complete.
    mutating func update(_ account: ClientAccount, mustWait: Bool) {
        if !mustWait || account.requestBytes > MemoryBudget.lightBytes {
            account.throttle.pass = .unneeded
        } else if account.throttle.pass == .unneeded {
            account.throttle.pass = .waiting
            line.append(account, for: account.id)
        }
    }

    /// - Parameter fullBudgetBytes: The budget's size if it is full. The connections with a pass may
    ///   then hold a quarter of it, and none is granted while complete requests hold half.
    mutating func grant(among holders: [ClientAccount], fullBudgetBytes: Int?) {
        granted.removeAll { $0.throttle.pass != .granted }
        var free: Int = Self.maxPasses
        if let limit = fullBudgetBytes {
            var bytes: Int = granted.reduce(0) { $0 + $1.partialBytes }
            let complete: Int = holders.reduce(0) {
                $0 + ($1.requestBytes > Self.smallRequestBytes ? $1.requestBytes : 0)
            }
            free = bytes < limit / 4 && complete < limit / 2 ? free - granted.count : 0
            // A connection that interleaves many requests needs far more than one request's size.
            while granted.count > 1, bytes > limit / 2, let newest = granted.popLast() {
                bytes -= newest.partialBytes
                newest.throttle.pass = .unneeded
            }
        }
        while free > 0, let account = line.popFirst() {
            guard account.throttle.pass == .waiting else { continue }
            account.throttle.pass = .granted
            granted.append(account)
            free -= 1
        }
    }
}
