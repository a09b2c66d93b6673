import EtcdWire
import NIOCore

/// Counts the load by client address and user, for `kvctl top`. Use it only on the event loop.
final class UsageTable {
    struct Traffic {
        var requests: UInt64 = 0
        var receivedBytes: UInt64 = 0
        var sentBytes: UInt64 = 0

        mutating func add(_ other: Traffic) {
            requests &+= other.requests
            receivedBytes &+= other.receivedBytes
            sentBytes &+= other.sentBytes
        }
    }

    /// The counters of one user at one address.
    final class Row {
        fileprivate let key: Key
        fileprivate var connections: Int = 0
        /// How often its last connection has left since it joined `idle`; 0 if it is not there.
        fileprivate var idleCount: Int = 0
        /// The leases renewed in the current and the previous period.
        fileprivate var leases: (current: Set<Int64>, previous: Set<Int64>) = ([], [])
        var traffic = Traffic()

        fileprivate init(_ key: Key) { self.key = key }
    }

    fileprivate struct Key: Hashable {
        var address: String
        var user: [UInt8]
    }

    /// The maximum number of rows. Beyond it, a long unused row without connections is
    /// replaced. If there is none, new clients share an overflow row.
    static let maxRows: Int = 1_000
    /// The maximum number of leases tracked per period, across all rows.
    private static let maxLeases: Int = 1 << 18
    private static let leasePeriod: TimeAmount = .seconds(60)

    private let loop: any EventLoop
    private var rows: [Key: Row] = [:]
    /// All rows without connections, and some that have one again.
    private var idle: CircularBuffer<Row> = CircularBuffer()
    private let overflow = Row(Key(address: "", user: []))
    private var leaseCount: Int = 0
    private var isRotationScheduled: Bool = false

    init(loop: any EventLoop) { self.loop = loop }

    /// Returns the row for a connection, which counts there until `leave` is called.
    func join(address: SocketAddress?, user: [UInt8]) -> Row {
        let row: Row = row(for: Key(address: address?.ipAddress ?? "unknown", user: user))
        row.connections += 1
        return row
    }

    func leave(_ row: Row) {
        row.connections -= 1
        guard row !== overflow else { return }
        noteIfIdle(row)
    }

    private func noteIfIdle(_ row: Row) {
        guard row.connections == 0 else { return }
        if row.idleCount == 0 { idle.append(row) }
        row.idleCount += 1
    }

    private func row(for key: Key) -> Row {
        if let row = rows[key] { return row }
        while rows.count >= Self.maxRows {
            guard let oldest = idle.popFirst() else { return overflow }
            let wasUsed: Bool = oldest.idleCount > 1 || oldest.connections > 0
            oldest.idleCount = 0
            if wasUsed { noteIfIdle(oldest) } else { rows[oldest.key] = nil }
        }
        let row = Row(key)
        rows[key] = row
        return row
    }

    func recordRenewal(of lease: Int64, in row: Row) {
        guard leaseCount < Self.maxLeases, row.leases.current.insert(lease).inserted else { return }
        leaseCount += 1
        scheduleRotation()
    }

    private func scheduleRotation() {
        guard !isRotationScheduled else { return }
        isRotationScheduled = true
        loop.assumeIsolated().scheduleTask(in: Self.leasePeriod) { [self] in
            for row in rows.values + [overflow] { row.leases = ([], row.leases.current) }
            isRotationScheduled = false
            if leaseCount > 0 { scheduleRotation() }
            leaseCount = 0
        }
    }

    /// Returns the usage of all rows that have had a request or have an open connection.
    ///
    /// - Parameter open: The row, watch count and memory of each open connection.
    func report(
        open: [(row: Row, watches: Int, memoryBytes: Int)]
    ) -> [MemberDetails.ClientUsage] {
        var held: [ObjectIdentifier: (watches: Int, memoryBytes: Int)] = [:]
        for (row, watches, memoryBytes) in open {
            held[ObjectIdentifier(row), default: (0, 0)].watches += watches
            held[ObjectIdentifier(row), default: (0, 0)].memoryBytes += memoryBytes
        }
        return (rows.values + [overflow]).filter { $0.traffic.requests > 0 || $0.connections > 0 }
            .map {
                row in
                var usage = MemberDetails.ClientUsage(
                    address: row.key.address, user: String(decoding: row.key.user, as: UTF8.self))
                usage.connections = UInt64(row.connections)
                usage.requests = row.traffic.requests
                usage.receivedBytes = row.traffic.receivedBytes
                usage.sentBytes = row.traffic.sentBytes
                usage.watches = UInt64(held[ObjectIdentifier(row)]?.watches ?? 0)
                usage.leases = UInt64(max(row.leases.current.count, row.leases.previous.count))
                usage.memoryBytes = UInt64(held[ObjectIdentifier(row)]?.memoryBytes ?? 0)
                return usage
            }.sorted { ($0.address, $0.user) < ($1.address, $1.user) }
    }
}
