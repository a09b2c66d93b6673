import ArgumentParser
import EtcdWire

/// The load on all members between two samples.
struct ClusterLoad {
    enum Order: String, ExpressibleByArgument, CaseIterable {
        case requests, bytes, watches, leases, memory, connections
    }

    /// Amounts per second.
    struct Rates: Equatable {
        var requests: Double
        var receivedBytes: Double
        var sentBytes: Double
    }

    struct Row {
        var member: String
        var usage: MemberDetails.ClientUsage
        /// Nil if the member's earlier sample is missing.
        var rates: Rates?
    }

    struct Member {
        var id: UInt64?
        var name: String
        var budget: (usedBytes: UInt64, limitBytes: UInt64)?
        var isDiskStalled: Bool = false
        /// Why the member's rows or rates are missing.
        var problem: String?
    }

    private(set) var members: [Member] = []
    /// Sorted by load, highest first.
    private(set) var rows: [Row] = []
    private(set) var omittedCount: Int = 0

    init(from earlier: [LoadSample], to later: [LoadSample], order: Order) {
        for sample in later {
            var member = Member(id: sample.id, name: sample.name)
            switch sample.outcome {
            case .denied(let cause): member.problem = "access denied: \(cause)"
            case .failed(let cause): member.problem = "unreachable: \(cause)"
            case .reported(let details, let time):
                let before: LoadSample.Outcome? = earlier.first { $0.id == sample.id }?.outcome
                add(details, at: time, after: before, to: &member)
            }
            members.append(member)
        }
        // The sort is stable, so equal rows stay in the order of member, address and user.
        rows.sort { Self.weight(of: $0, order) > Self.weight(of: $1, order) }
    }

    mutating func keepRows(_ count: Int) {
        let excess: Int = max(0, rows.count - max(0, count))
        rows.removeLast(excess)
        omittedCount += excess
    }

    private mutating func add(
        _ details: MemberDetails, at time: ContinuousClock.Instant,
        after before: LoadSample.Outcome?, to member: inout Member
    ) {
        guard let limit = details.clientMemoryLimitBytes else {
            member.problem = "does not report its load: it runs an older release or etcd"
            return
        }
        member.budget = (details.clientMemoryBytes ?? 0, limit)
        member.isDiskStalled = details.isDiskStalled
        let name: String = member.name
        guard case .reported(let old, let then)? = before, old.clientMemoryLimitBytes != nil,
            then < time
        else {
            member.problem = "no rates: it responded to only one of two samples"
            rows += details.clients.map { Row(member: name, usage: $0, rates: nil) }
            return
        }
        // Strings compare by Unicode equivalence, but user names by their bytes.
        func key(_ usage: MemberDetails.ClientUsage) -> [[UInt8]] {
            [Array(usage.address.utf8), Array(usage.user.utf8)]
        }
        let previous: [[[UInt8]]: MemberDetails.ClientUsage] = Dictionary(
            old.clients.map { (key($0), $0) }, uniquingKeysWith: { first, _ in first })
        let seconds: Double = (time - then) / .seconds(1)
        rows += details.clients.map {
            Row(member: name, usage: $0, rates: Self.rates(previous[key($0)], $0, seconds))
        }
    }

    private static func rates(
        _ old: MemberDetails.ClientUsage?, _ new: MemberDetails.ClientUsage, _ seconds: Double
    ) -> Rates {
        // A new row, or one whose counters were reset, starts from zero.
        var base = MemberDetails.ClientUsage(address: "", user: "")
        if let old, old.requests <= new.requests, old.receivedBytes <= new.receivedBytes,
            old.sentBytes <= new.sentBytes
        {
            base = old
        }
        return Rates(
            requests: Double(new.requests - base.requests) / seconds,
            receivedBytes: Double(new.receivedBytes - base.receivedBytes) / seconds,
            sentBytes: Double(new.sentBytes - base.sentBytes) / seconds)
    }

    private static func weight(of row: Row, _ order: Order) -> Double {
        switch order {
        case .requests: row.rates?.requests ?? 0
        case .bytes: row.rates.map { $0.receivedBytes + $0.sentBytes } ?? 0
        case .watches: Double(row.usage.watches)
        case .leases: Double(row.usage.leases)
        case .memory: Double(row.usage.memoryBytes)
        case .connections: Double(row.usage.connections)
        }
    }
}
