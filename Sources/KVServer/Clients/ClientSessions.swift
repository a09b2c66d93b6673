import EtcdWire
import KVCore
import MartletHTTP2
import MartletReplica

/// The sessions of all open gRPC connections and gateway requests.
final class ClientSessions {
    let budget: MemoryBudget
    private let usageTable: UsageTable
    private let outbox: ClientOutbox
    private let ranges: RangeRequests
    private var sessions: [ObjectIdentifier: ClientSession] = [:]
    private var closedConnectionTraffic = ClientTraffic()

    init(budget: MemoryBudget, usageTable: UsageTable, outbox: ClientOutbox, ranges: RangeRequests)
    {
        self.budget = budget
        self.usageTable = usageTable
        self.outbox = outbox
        self.ranges = ranges
    }

    var all: [ClientSession] { Array(sessions.values) }

    /// Opens the session of a gRPC connection, which owns its account.
    func open(_ connection: GRPCServerConnection, by owner: Principal?) {
        let account: ClientAccount = budget.openAccount(for: connection)
        if let owner { account.assign(to: owner.name) }
        open(connection, by: owner, charging: account)
        account.endSlowWatches = {
            for watch in connection.session.watches.values { watch.endIfLagging(on: connection) }
        }
    }

    func open(
        _ connection: any ClientConnection, by owner: Principal?, charging account: ClientAccount
    ) {
        let session = ClientSession(
            connection, by: owner, account: account, usageTable: usageTable, outbox: outbox,
            ranges: ranges)
        sessions[ObjectIdentifier(connection)] = session
        connection.attachment = session
    }

    func closed(_ connection: any ClientConnection) {
        guard let session = sessions.removeValue(forKey: ObjectIdentifier(connection)) else {
            return
        }
        closedConnectionTraffic.add(connection)
        usageTable.leave(session.updatedUsageRow())
        if session.account.connection === connection { session.account.close() }
    }

    var watchStreamCount: Int { sessions.values.reduce(0) { $0 + $1.watches.count } }

    /// The number of open gRPC connections.
    var connectionCount: Int { sessions.values.count { $0.connection is GRPCServerConnection } }

    /// Total gRPC traffic since the member started.
    var traffic: ClientTraffic {
        sessions.values.reduce(into: closedConnectionTraffic) { $0.add($1.connection) }
    }

    /// Returns the load by address and user.
    func usage(watcherCount: (WatchStreamID) -> Int) -> [MemberDetails.ClientUsage] {
        budget.measureAll()
        // The gateway requests of an HTTP/2 connection share its account.
        var counted: Set<ClientID> = []
        return usageTable.report(
            open: sessions.values.map { session in
                let watches: Int = session.watches.values.reduce(0) { $0 + watcherCount($1.id) }
                let isFirst: Bool = counted.insert(session.account.id).inserted
                return (session.updatedUsageRow(), watches, isFirst ? session.account.heldBytes : 0)
            })
    }
}
