import Logging
import NIOCore
import Replica

/// One budget for all memory that a member holds for its clients. Use it only on the event loop.
///
/// Up to half of the budget, no connection is limited. Above that the member is *under pressure*,
/// and divides that half equally among the connections that hold more than `lightBytes`. If a
/// connection exceeds its share with requests, reading from it pauses. If it does so with
/// responses, serving it pauses.
///
/// When the budget is *full*, large reads and watch catch-up wait as well. Stalled connections are
/// closed, and requests are rejected from a heavy connection that cannot be paused.
///
/// A connection that renews leases is always read from, because its renewals would wait behind its
/// other requests. Together such connections may hold a quarter of a full budget beyond their
/// shares.
final class MemoryBudget {
    /// The restrictions currently applied to one connection.
    struct Throttle {
        var pausesInput: Bool = false
        var pausesOutput: Bool = false
        /// Whether the connection may finish a partial request although it exceeds its share.
        var hasPass: Bool = false
        var isEvicted: Bool = false
        /// The input bytes for which the connection would be paused if it did not renew leases.
        var exemptBytes: Int = 0
        /// Whether requests other than renewals are rejected, because the connection cannot be
        /// paused.
        var rejectsInput: Bool = false
    }

    /// A connection that holds no more than this is never limited.
    static let lightBytes: Int = 32 << 10
    /// A connection that holds no more than this has no request rejected.
    private static let acceptedBytes: Int = 4 << 20
    /// How many connections may finish a partial request at a time while the budget is full.
    private static let passesWhenFull: Int = 8
    /// How long a connection may make no progress while the budget is full.
    static let stallLimit: TimeAmount = .seconds(2)
    /// The stall limit for a connection whose reading is paused.
    private static let pausedStallLimit: TimeAmount = .seconds(5)
    static let reviewInterval: TimeAmount = .milliseconds(10)

    let limitBytes: Int
    @exclusivity(unchecked) private(set) var usedBytes: Int = 0
    @exclusivity(unchecked) private(set) var isUnderPressure: Bool = false
    @exclusivity(unchecked) private(set) var isFull: Bool = false
    /// The number of connections closed to free memory.
    private(set) var evictionCount: UInt64 = 0

    private let loop: any EventLoop
    private let logger: Logger
    private let notifyReplica: (ReplicaEvent) -> Void
    private var accounts: [ClientID: ClientAccount] = [:]
    private var nextID: ClientID = 1
    private var shareBytes: Int = .max
    /// The sums of `Throttle.exemptBytes` and of `ClientAccount.unsentBytes`.
    private var exemptBytes: Int = 0
    private var unsentBytes: Int = 0

    init(
        limitBytes: Int, loop: any EventLoop, logger: Logger,
        notifyReplica: @escaping (ReplicaEvent) -> Void
    ) {
        (self.limitBytes, self.loop, self.logger) = (limitBytes, loop, logger)
        self.notifyReplica = notifyReplica
    }

    var throttledCount: Int {
        accounts.values.count { $0.throttle.pausesInput || $0.throttle.pausesOutput }
    }

    /// Whether responses in progress may produce more bytes. They wait only for unsent output,
    /// which is freed when clients read or are evicted. Any other memory may be waiting for these
    /// responses.
    var allowsOutput: Bool { !isFull || unsentBytes < limitBytes / 2 }

    func unsentChanged(by bytes: Int) { unsentBytes += bytes }

    func openAccount(for connection: any ClientConnection) -> ClientAccount {
        let account: ClientAccount = ClientAccount(id: nextID, connection: connection, budget: self)
        accounts[nextID] = account
        nextID += 1
        return account
    }

    func closed(_ account: ClientAccount) {
        accounts[account.id] = nil
        throttle(account)
    }

    /// Updates all accounts. Sockets drain without notifying their accounts, so `usedBytes` may be
    /// too high until this runs.
    func measureAll() {
        for account in accounts.values { account.measure() }
    }

    func isOverdrawn(_ account: ClientAccount) -> Bool {
        account.heldBytes > max(shareBytes, Self.acceptedBytes) && !account.throttle.pausesInput
            && !account.throttle.hasPass
    }

    @inline(__always)
    func changed(_ account: ClientAccount, by bytes: Int) {
        usedBytes += bytes
        if isUnderPressure || usedBytes > limitBytes / 2 { changedUnderPressure(account) }
    }

    private func changedUnderPressure(_ account: ClientAccount) {
        if !isUnderPressure {
            isUnderPressure = true
            divide()
            scheduleReview()
        }
        // Hysteresis keeps waiting work from starting and stopping with each response.
        if isFull ? usedBytes < limitBytes - limitBytes / 8 : usedBytes >= limitBytes {
            isFull.toggle()
            notifyReplica(.memoryFull(isFull))
        }
        throttle(account)
    }

    // MARK: - Shares

    private func divide() {
        let holders: Int = accounts.values.count { $0.heldBytes > Self.lightBytes }
        shareBytes = isUnderPressure ? max(Self.lightBytes, limitBytes / 2 / max(1, holders)) : .max
    }

    private func throttle(_ account: ClientAccount) {
        let share: Int = account.connection == nil ? .max : shareBytes
        let pausesOutput: Bool = account.outputBytes > share
        if pausesOutput != account.throttle.pausesOutput {
            account.throttle.pausesOutput = pausesOutput
            notifyReplica(pausesOutput ? .clientPaused(account.id) : .clientResumed(account.id))
        }
        if account.partialBytes == 0 || account.requestBytes > Self.lightBytes {
            account.throttle.hasPass = false
        }
        let exceedsShare: Bool = account.heldBytes > share && account.inputBytes > Self.lightBytes
        exempt(exceedsShare && account.renewsLeases ? account.inputBytes : 0, of: account)
        // Keep reading while responses are unsent, because they need the window updates.
        let pausesInput: Bool =
            exceedsShare && !account.renewsLeases && account.unsentBytes == 0
            && !account.throttle.hasPass
        if pausesInput != account.throttle.pausesInput {
            account.throttle.pausesInput = account.connection?.pauseReading(pausesInput) ?? false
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
        divide()
        grantPasses()
        let now: NIODeadline = loop.now
        for account in accounts.values {
            throttle(account)
            let isBuffering: Bool =
                isUnderPressure && account.unsentBytes + account.partialBytes > 0
            account.stalledSince = isBuffering ? min(account.stalledSince, now) : .distantFuture
        }
        if isUnderPressure { scheduleReview() }
        if isFull { evictStalled(now) }
    }

    /// A partial request frees no memory until it is complete, so some must be allowed to finish.
    private func grantPasses() {
        let waiting: [ClientAccount] = accounts.values.filter {
            $0.throttle.pausesInput && $0.requestBytes <= Self.lightBytes
        }
        guard !waiting.isEmpty else { return }
        let open: Int = Self.passesWhenFull - accounts.values.count { $0.throttle.hasPass }
        for account in waiting.sorted(by: { $0.id < $1.id }).prefix(max(isFull ? 0 : 1, open)) {
            account.throttle.hasPass = true
            account.stalledSince = .distantFuture
        }
    }

    private func evictStalled(_ now: NIODeadline) {
        let stalled: [ClientAccount] = accounts.values.filter { account in
            let limit: TimeAmount =
                account.throttle.pausesInput ? Self.pausedStallLimit : Self.stallLimit
            return account.heldBytes > Self.lightBytes && account.stalledSince <= now - limit
        }
        var excess: Int = usedBytes - limitBytes * 3 / 4
        var closedCount: Int = 0
        for account in stalled.sorted(by: { $0.heldBytes > $1.heldBytes }) where excess > 0 {
            excess -= account.heldBytes
            guard !account.throttle.isEvicted else { continue }
            account.throttle.isEvicted = true
            closedCount += 1
            account.connection?.close()
        }
        guard closedCount > 0 else { return }
        evictionCount += UInt64(closedCount)
        logger.warning(
            """
            the client memory budget is full: closing stalled connections; find their clients with \
            `kvctl top`, or raise --client-memory-bytes
            """, metadata: ["connections": "\(closedCount)", "budget": "\(limitBytes)"])
    }
}

extension RequestFailure {
    /// The failure for a request that is rejected because its connection `isOverdrawn`.
    static let overdrawn: RequestFailure = RequestFailure(
        .tooManyRequests,
        detail: """
            the client memory budget is full, and this connection holds more than its share; send \
            fewer requests at a time and read the responses, or raise --client-memory-bytes
            """)
}
