import FoundationEssentials
import KVClient

/// `kvctl lease list -w table`.
struct LeaseTable: Sendable {
    private static let concurrentRequests: Int = 128
    private static let maxKeys: Int = 3
    /// Each row costs a request.
    private static let maxRows: Int = 5_000

    let client: KVClient
    let printer: Printer

    /// By ID, without the leases that end meanwhile.
    func text(of all: [Int64]) async throws -> [UInt8] {
        let ids: [Int64] = Array(all.sorted().prefix(Self.maxRows))
        let rows: [[String]] = try await withThrowingTaskGroup(of: [[String]].self) { group in
            for first in 0..<min(ids.count, Self.concurrentRequests) {
                group.addTask {
                    var rows: [[String]] = []
                    for index in stride(from: first, to: ids.count, by: Self.concurrentRequests) {
                        if let row = try await row(ids[index]) { rows.append(row) }
                    }
                    return rows
                }
            }
            return try await group.reduce(into: []) { $0 += $1 }
        }
        var table = Table(["ID", "GRANTED", "REMAINING", "KEYS"])
        for row in rows.sorted(by: { $0[0] < $1[0] }) { table.add(row) }
        let rest: String =
            "and \(all.count - ids.count) more; see kvctl lease list, and kvctl lease timetolive ID --keys\n"
        return Array((table.text + (all.count > ids.count ? rest : "")).utf8)
    }

    private func row(_ id: Int64) async throws(KVClientError) -> [String]? {
        var lease: Etcd.LeaseTimeToLiveResponse
        var keys: [String]
        do throws(KVClientError) {
            lease = try await client.leaseTimeToLive(id, keys: true)
            keys = lease.keys.prefix(Self.maxKeys).map(printer.cell)
            if lease.keys.count > keys.count {
                keys.append("and \(lease.keys.count - keys.count) more")
            }
        } catch {
            guard error.kind == .refused(.permissionDenied) else { throw error }
            lease = try await client.leaseTimeToLive(id, keys: false)
            keys = ["(permission denied)"]
        }
        guard lease.grantedTtl != 0 else { return nil }
        return [
            LeaseText.hex(id), Printer.goText(.seconds(lease.grantedTtl)),
            Printer.goText(.seconds(max(lease.ttl, 0))), keys.joined(separator: "\n"),
        ]
    }
}
