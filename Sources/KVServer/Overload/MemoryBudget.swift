import EtcdWire
import KVCore
import Logging
import MartletReplica
import NIOCore

/// One budget for all memory that a member holds for its clients. Use it only on the event loop.
///
/// Up to half of the budget, no connection is limited. Above that the member is *under pressure*,
/// and divides that half into `MemoryShares`. If a connection exceeds its share with requests,
/// reading from it pauses. If it does so with responses, serving it pauses.
///
/// At three quarters the budget is *full*. The last quarter is divided instead, and only what fits
/// into a share of it is served. `Evictions` then takes memory back from slow clients.
///
/// Connections that `mustBeRead` may together hold a quarter of a full budget in requests beyond
/// their shares. Further requests from them are rejected.
final class MemoryBudget {
    /// The restrictions currently applied to one connection.
    struct Throttle {
        /// The ID under which the connection counts in the shares; nil while it is light.
        var holder: ClientID?
        var pausesInput: Bool = false
        var pausesOutput: Bool = false
        var pass: UploadPasses.State = .unneeded
        var isEvicted: Bool = false
        /// The input bytes for which the connection would be paused if it could be.
        var exemptBytes: Int = 0
        /// Whether requests other than renewals are rejected, because the connection cannot be
        /// paused.
        var rejectsInput: Bool = false
    }

    /// A connection that holds no more than this is never limited.
    static let lightBytes: Int = 32 << 10
    /// A connection that holds no more than this has no renewal rejected.
    private static let acceptedBytes: Int = 4 << 20
    static let reviewInterval: TimeAmount = .milliseconds(10)

    /// Returns the part of a budget that is kept for connections within their share.
    static func keptBytes(of limitBytes: Int) -> Int { limitBytes / 4 }

    let limitBytes: Int
    @exclusivity(unchecked) private(set) var usedBytes: Int = 0
    @exclusivity(unchecked) private(set) var isUnderPressure: Bool = false
    @exclusivity(unchecked) private(set) var isFull: Bool = false
    let evictions: Evictions
    let uploadTurns = UploadTurns()

    private let loop: any EventLoop
    private let notifyReplica: (ReplicaEvent) -> Void
    /// The accounts of open connections, by their numbers.
    private var accounts: [UInt64: ClientAccount] = [:]
    private var nextNumber: UInt64 = 1
    private var shares = MemoryShares()
    private var passes = UploadPasses()
    /// The sums of `Throttle.exemptBytes` and of `ClientAccount.unsentBytes`.
    private var exemptBytes: Int = 0
    private var unsentBytes: Int = 0

    init(
        limitBytes: Int, loop: any EventLoop, logger: Logger,
        notifyReplica: @escaping (ReplicaEvent) -> Void
    ) {
        self.limitBytes = limitBytes
        self.loop = loop
        self.notifyReplica = notifyReplica
        evictions = Evictions(logger: logger)
    }

    var throttledCount: Int {
        accounts.values.count { $0.throttle.pausesInput || $0.throttle.pausesOutput }
    }

    /// Returns whether a connection's responses in progress may produce more bytes. Beyond its
    /// share they wait only for unsent output, which is freed when clients read or are evicted. Any
    /// other memory may be waiting for these responses.
    func allowsOutput(on connection: UInt64) -> Bool {
        guard isFull, unsentBytes >= limitBytes / 2, let account = accounts[connection] else {
            return true
        }
        // Not `pausesOutput`, which lags until the next review when other connections shrink a share.
        return account.outputBytes <= share(of: account)
    }

    func unsentChanged(by bytes: Int) { unsentBytes += bytes }

    func openAccount(for connection: any BudgetedConnection) -> ClientAccount {
        let account = ClientAccount(
            number: nextNumber, connection: connection, budget: self, now: loop.now)
        accounts[account.id.connection] = account
        nextNumber += 1
        return account
    }

    func closed(_ account: ClientAccount) {
        accounts[account.id.connection] = nil
        throttle(account)
    }

    /// The open connections of all protocols.
    var connections: [any BudgetedConnection] { accounts.values.compactMap(\.connection) }

    /// Updates all accounts. Sockets drain without notifying their accounts, so `usedBytes` may be
    /// too high until this runs.
    func measureAll() {
        for account in accounts.values where account.heldBytes > 0 { account.measure() }
    }

    func isOverdrawn(_ account: ClientAccount) -> Bool {
        account.heldBytes > Self.acceptedBytes && account.mustBeRead
            && account.heldBytes > share(of: account)
    }

    @inline(__always)
    func changed(_ account: ClientAccount, by bytes: Int) {
        usedBytes += bytes
        if isUnderPressure || usedBytes > limitBytes / 2 { changedUnderPressure(account) }
    }

    private func changedUnderPressure(_ account: ClientAccount) {
        if !isUnderPressure {
            isUnderPressure = true
            for other in accounts.values { count(other) }
            scheduleReview()
        }
        // Hysteresis keeps waiting work from starting and stopping with each response.
        let fullBytes: Int = limitBytes - Self.keptBytes(of: limitBytes)
        if isFull ? usedBytes < fullBytes - limitBytes / 8 : usedBytes >= fullBytes {
            isFull.toggle()
            notifyReplica(.memoryFull(isFull))
        }
        throttle(account)
    }

    // MARK: - Shares

    func share(of account: ClientAccount) -> Int {
        guard account.throttle.holder != nil else { return .max }
        let divided: Int = isFull ? Self.keptBytes(of: limitBytes) : limitBytes / 2
        return max(Self.lightBytes, shares.share(of: account.id, in: divided))
    }

    private func count(_ account: ClientAccount) {
        let holds: Bool =
            isUnderPressure && account.heldBytes > Self.lightBytes && account.connection != nil
        guard account.throttle.holder != (holds ? account.id : nil) else { return }
        account.throttle.holder = holds ? account.id : nil
        shares.set(account.id, holds: holds)
        notifyReplica(.clientHoldsMemory(account.id, holds))
        if !holds {
            account.stalledSince = .distantFuture
            account.slowSince = .distantFuture
        }
    }

    private func throttle(_ account: ClientAccount) {
        guard account.heldBytes > Self.lightBytes || account.throttle.holder != nil else { return }
        count(account)
        let share: Int = share(of: account)
        let pausesOutput: Bool = account.outputBytes > share
        if pausesOutput != account.throttle.pausesOutput {
            account.throttle.pausesOutput = pausesOutput
            notifyReplica(pausesOutput ? .clientPaused(account.id) : .clientResumed(account.id))
        }
        let exceedsShare: Bool = account.heldBytes > share && account.inputBytes > Self.lightBytes
        let mustBeRead: Bool = account.mustBeRead
        exempt(exceedsShare && mustBeRead ? account.inputBytes : 0, of: account)
        // A client that only waits for one response is still read, to notice its cancellation.
        let mustWait: Bool =
            exceedsShare && !mustBeRead && (account.partialBytes > 0 || account.requestCount > 1)
        passes.update(account, mustWait: mustWait)
        let pausesInput: Bool = mustWait && account.throttle.pass != .granted
        if pausesInput != account.throttle.pausesInput {
            account.throttle.pausesInput = pausesInput
            if !pausesInput { account.stalledSince = .distantFuture }
            account.connection?.isReadingPaused = pausesInput
        }
    }

    private func exempt(_ bytes: Int, of account: ClientAccount) {
        exemptBytes += bytes - account.throttle.exemptBytes
        account.throttle.exemptBytes = bytes
        let rejects: Bool = bytes > 0 && isFull && exemptBytes > limitBytes / 4
        guard rejects != account.throttle.rejectsInput else { return }
        account.throttle.rejectsInput = rejects
        account.connection?.rejectLargeRequests(rejects)
    }

    // MARK: - Reviews

    private func scheduleReview() {
        loop.assumeIsolated().scheduleTask(in: Self.reviewInterval) { self.review() }
    }

    private func review() {
        measureAll()
        isUnderPressure = usedBytes > limitBytes / 2
        let holders: [ClientAccount] = accounts.values.filter { $0.throttle.holder != nil }
        passes.grant(among: holders, fullBudgetBytes: isFull ? limitBytes : nil)
        for account in holders { throttle(account) }
        guard isUnderPressure else { return passes = UploadPasses() }
        scheduleReview()
        evictions.review(holders, of: self, now: loop.now)
    }
}

extension RequestFailure {
    /// The failure for a request that is rejected because its connection `isOverdrawn`.
    static let overdrawn = RequestFailure(
        .tooManyRequests,
        detail: """
            the client memory budget is full, and this connection holds more than its share; send \
            fewer requests at a time and read the responses, or raise --client-memory-bytes
            """)

    /// The same for a watch stream. After `too many requests`, etcd's Go client would not resume it.
    static let overdrawnWatch = RequestFailure(
        EtcdError(code: .unavailable, message: "martlet: the client exceeds its share of memory"),
        detail: overdrawn.detail)
}
