import KVCore
import Logging
import MartletReplica
import NIOCore
import NIOEmbedded
import Testing

@testable import KVServer

@Suite("The client memory budget")
final class MemoryBudgetTests {
    private static let mebibyte = 1 << 20

    private let loop = EmbeddedEventLoop()
    private var pausedClients: Set<ClientID> = []
    private var isFullForReplica = false
    private lazy var budget = MemoryBudget(
        limitBytes: 16 * Self.mebibyte, loop: loop, logger: Logger(label: "test")
    ) { [unowned self] event in
        switch event {
        case .clientPaused(let client): pausedClients.insert(client)
        case .clientResumed(let client): pausedClients.remove(client)
        case .memoryFull(let isFull): isFullForReplica = isFull
        case .clientHoldsMemory: break
        default: Issue.record("unexpected event")
        }
    }

    private func connect(unsent: Int = 0, partial: Int = 0) -> (BufferingConnection, ClientAccount)
    {
        let connection = BufferingConnection()
        let account = budget.openAccount(for: connection)
        connection.closed = { account.close() }
        connection.bufferedBytes = (unsent, partial)
        account.measure()
        return (connection, account)
    }

    private func pass(_ time: TimeAmount) { loop.advanceTime(by: time) }

    @Test("under pressure, reading from the heaviest connection pauses until its requests end")
    func requests() {
        let ((greedy, greedyAccount), (modest, modestAccount)) = (connect(), connect())
        greedyAccount.chargeRequest(7 * Self.mebibyte)
        #expect(!greedy.isReadingPaused)
        greedyAccount.chargeRequest(2 * Self.mebibyte)
        modestAccount.chargeRequest(100_000)
        pass(.milliseconds(50))
        #expect(greedy.isReadingPaused && !modest.isReadingPaused && pausedClients.isEmpty)
        greedyAccount.chargeRequest(-9 * Self.mebibyte)
        #expect(!greedy.isReadingPaused)
        pass(.milliseconds(50))
        #expect(!budget.isUnderPressure && budget.usedBytes == 100_000)
    }

    @Test("a client that stops reading is not served, but its window updates are still read")
    func responses() {
        let (connection, account) = connect(unsent: 9 * Self.mebibyte)
        account.chargeRequest(Self.mebibyte)
        #expect(pausedClients == [account.id] && !connection.isReadingPaused)
        pass(.seconds(10))
        #expect(connection.isOpen && !account.isOverdrawn)
        account.chargeRequest(7 * Self.mebibyte)
        #expect(isFullForReplica && account.isOverdrawn)
        account.chargeRequest(-8 * Self.mebibyte)
        connection.bufferedBytes = (0, 0)
        pass(.milliseconds(50))
        #expect(pausedClients.isEmpty && !isFullForReplica && budget.usedBytes == 0)
    }

    @Test("a full budget closes the heaviest stalled connections, but none that makes progress")
    func eviction() {
        let (reading, _) = connect(unsent: 4 * Self.mebibyte)
        reading.fixedCapacity = reading.bufferedBytes
        let stalled = [6, 2, 1].map { connect(unsent: $0 * Self.mebibyte).0 }
        #expect(isFullForReplica)
        for second in 1...3 {
            if second <= 2 { #expect(stalled.allSatisfy { $0.isOpen }) }
            reading.bufferedBytes.unsent -= 1_000
            pass(.seconds(1))
        }
        #expect(reading.isOpen && stalled.map(\.isOpen) == [false, true, true])
        #expect(!isFullForReplica && budget.evictions.count == 1)
    }

    @Test("partial requests that together fill the budget finish a few at a time")
    func uploads() {
        var open = (0..<40).map { _ in connect(partial: Self.mebibyte / 2) }
        pass(MemoryBudget.reviewInterval)
        for _ in 0..<40 {
            pass(MemoryBudget.reviewInterval)
            if budget.isFull { #expect(open.count { !$0.0.isReadingPaused } == 8) }
            open.removeAll { connection, account in
                guard !connection.isReadingPaused else { return false }
                connection.bufferedBytes = (0, 0)
                account.measure()
                return true
            }
        }
        #expect(open.isEmpty && budget.evictions.count == 0)
    }

    @Test("lease renewals are never paused, but are rejected beyond a quarter of the budget")
    func renewals() {
        let crowd = (0..<40).map { _ in connect(partial: Self.mebibyte / 2) }
        let renewing = (0..<5).map { _ in connect() }
        for (connection, account) in renewing {
            account.renewsLeases = true
            connection.bufferedBytes.partial = Self.mebibyte
            account.measure()
        }
        #expect(budget.isFull && crowd.contains { $0.0.isReadingPaused })
        #expect(renewing.allSatisfy { !$0.0.isReadingPaused && !$0.1.rejectsRenewals })
        #expect(renewing.map(\.0.isRejecting) == [false, false, false, false, true])
        #expect(renewing.map(\.1.isOverdrawn) == [false, false, false, false, true])
        renewing[0].0.close()
        pass(MemoryBudget.reviewInterval)
        #expect(renewing.allSatisfy { !$0.0.isRejecting })
    }

    @Test("only unsent bytes pause the output of responses; requests and reservations do not")
    func output() {
        let (connection, account) = connect()
        account.reserve(16 * Self.mebibyte)
        account.chargeRequest(16 * Self.mebibyte)
        #expect(budget.isFull && budget.allowsOutput(on: account.id.connection))
        connection.bufferedBytes.unsent = 8 * Self.mebibyte
        account.measure()
        #expect(!budget.allowsOutput(on: account.id.connection))
        let (_, modest) = connect()
        modest.reserve(RangeStreams.chunkBytes)
        #expect(budget.allowsOutput(on: modest.id.connection))
        connection.bufferedBytes.unsent = 0
        account.measure()
        #expect(budget.isFull && budget.allowsOutput(on: account.id.connection))
    }

    @Test("a range that began before a burst of others waits for memory without a review")
    func outputAfterBurst() {
        let readers = (0..<48).map { _ in connect() }
        for (_, account) in readers { account.reserve(RangeStreams.chunkBytes) }
        var served = 0
        for (connection, account) in readers where budget.allowsOutput(on: account.id.connection) {
            connection.bufferedBytes.unsent = Self.mebibyte
            account.measure()
            served += 1
        }
        #expect(served == 8)
    }

    @Test("a user's share does not shrink with another's connections")
    func groups() {
        for _ in 0..<100 { _ = connect(unsent: Self.mebibyte / 4) }
        let (connection, account) = connect(partial: Self.mebibyte)
        #expect(budget.isFull && connection.isReadingPaused)
        account.assign(to: Array("modest".utf8))
        #expect(!connection.isReadingPaused)
        pass(.seconds(10))
        #expect(connection.isOpen && budget.evictions.count > 0)
    }

    @Test("no upload beyond its share finishes while complete requests fill the budget")
    func stalledCommits() {
        let (waiting, account) = connect()
        account.chargeRequest(13 * Self.mebibyte)
        let (uploading, _) = connect(partial: 3 * Self.mebibyte)
        pass(.seconds(1))
        #expect(uploading.isReadingPaused)
        #expect(!waiting.isReadingPaused, "the cancellation of its only request must be noticed")
        account.chargeRequest(-13 * Self.mebibyte)
        pass(MemoryBudget.reviewInterval)
        #expect(!uploading.isReadingPaused)
    }

    @Test("slow watchers that keep others waiting lose their streams, except the oldest")
    func slowWatchers() {
        let watchers: [(BufferingConnection, ClientAccount)] = (0..<3).map { _ in connect() }
        for (_, account) in watchers.reversed() {
            account.chargeBacklog(13 * Self.mebibyte)
            account.endSlowWatches = { account.chargeBacklog(-account.backlogBytes) }
            pass(.seconds(3))
        }
        pass(.seconds(3))
        #expect(budget.evictions.count == 0)
        budget.evictions.isWorkWaiting = { true }
        pass(.seconds(10))
        #expect(watchers.map { $0.1.backlogBytes > 0 } == [false, false, true])
        #expect(watchers.allSatisfy { $0.0.isOpen })
    }

    @Test("a full usage table replaces idle rows, and merges further clients into one row")
    func usageTable() throws {
        let table = UsageTable(loop: loop)
        let address = try SocketAddress(ipAddress: "127.0.0.1", port: 1)
        let rows = (0..<UsageTable.maxRows + 5).map {
            table.join(address: address, user: Array("u\($0)".utf8))
        }
        for lease: Int64 in [1, 2, 1] { table.recordRenewal(of: lease, in: rows[1]) }
        table.leave(rows[0])
        _ = table.join(address: address, user: Array("new".utf8))
        let report = table.report(open: [(rows[1], 3, 10), (rows[1], 4, 20)])
        #expect(report.count == UsageTable.maxRows + 1)
        #expect(report.first { $0.address.isEmpty }?.connections == 5)
        #expect(report.contains { $0.user == "new" } && !report.contains { $0.user == "u0" })
        let counted = try #require(report.first { $0.user == "u1" })
        #expect([counted.leases, counted.watches, counted.memoryBytes] == [2, 7, 30])
        pass(.seconds(120))
        #expect(table.report(open: []).allSatisfy { $0.leases == 0 })
    }
}

/// A stub connection whose buffer sizes the test sets.
private final class BufferingConnection: BudgetedConnection {
    var bufferedBytes: (unsent: Int, partial: Int) = (0, 0)
    var fixedCapacity: (unsent: Int, partial: Int)?
    var bufferCapacity: (unsent: Int, partial: Int) { fixedCapacity ?? bufferedBytes }
    let channel: (any Channel)? = nil
    var isReadingPaused = false
    var isRejecting = false
    var isOpen = true
    var closed: () -> Void = {}

    func rejectLargeRequests(_ rejects: Bool) { isRejecting = rejects }

    func close() {
        isOpen = false
        closed()
    }

    let remoteAddress: SocketAddress? = nil
    let isMultiplexed: Bool = true
}
