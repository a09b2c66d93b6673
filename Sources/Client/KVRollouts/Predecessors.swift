import EtcdWire
import KVClient

/// The processes that have had a reader's name before it. On the same host, it has overwritten their traces
/// and left their leases empty. On another, they would count as lost.
///
/// Finding them needs the optional permission to read the name's statuses.
struct Predecessors {
    private let client: KVClient
    private let range: KeyRange
    /// The traces' leases and labels before this process wrote its own.
    private let earlier: [(lease: Int64, label: String)]

    init?(of name: String, _ client: KVClient) async {
        self.client = client
        range = .prefix(StatusKey.bytes(name: name, label: ""))
        guard let pairs = try? await client.state(of: range).pairs else { return nil }
        earlier = pairs.compactMap { pair in
            SubscriberStatus(trace: pair).map { (pair.lease, $0.label) }
        }
    }

    /// Revokes the leases of those that have reported on one of these labels, and no longer do.
    func forget(withLabels labels: Set<String>) async {
        var leases: Set<Int64> = Set(earlier.filter { labels.contains($0.label) }.map(\.lease))
        guard !leases.isEmpty, let pairs = try? await client.state(of: range).pairs else { return }
        let running: Set<[UInt8]> = Set(pairs.compactMap { SubscriberStatus($0)?.traceKey })
        leases.subtract(pairs.filter { running.contains(Array($0.key)) }.map(\.lease))
        for lease in leases { _ = try? await client.leaseRevoke(lease) }
    }
}
