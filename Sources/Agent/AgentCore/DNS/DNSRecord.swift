import MartletIPAddresses

/// A resource record.
package struct DNSRecord: Hashable, Sendable {
    /// The record's type and data.
    package enum Content: Hashable, Sendable {
        /// A or AAAA: 4 or 16 bytes.
        case address([UInt8])
        /// CNAME.
        case alias([String])
        /// SRV.
        case server(priority: UInt16, weight: UInt16, port: UInt16, target: [String])
        /// TXT. The strings may have any length.
        case text([String])
        /// SOA, with the TTL of negative responses.
        case authority(zone: [String], seconds: UInt32)
        /// NS.
        case nameServer([String])
        /// PTR.
        case pointer([String])
        /// MX.
        case mail(preference: UInt16, host: [String])
    }

    /// The owner name; nil for the name in the question.
    package var labels: [String]?
    /// The TTL.
    package var seconds: UInt32
    /// The type and data.
    package var content: Content

    /// Creates a record. Without `labels`, its owner is the name in the question.
    package init(_ content: Content, seconds: UInt32, labels: [String]? = nil) {
        self.labels = labels
        self.seconds = seconds
        self.content = content
    }

    var kind: DNSRequest.Kind {
        switch content {
        case .address(let bytes): bytes.count == 4 ? .a : .aaaa
        case .alias: .cname
        case .server: .srv
        case .text: .txt
        case .authority: .soa
        case .nameServer: .ns
        case .pointer: .ptr
        case .mail: .mx
        }
    }

    /// The records of type `kind` for a name that represents these addresses and host names.
    ///
    /// A name has at most one CNAME, and none beside other data (RFC 2181, section 10.1). So any
    /// address hides all host names, and otherwise one host name is chosen at random.
    static func records(
        ofHosts hosts: [(host: String, seconds: UInt32)], kind: DNSRequest.Kind?
    ) -> [DNSRecord] {
        let addresses: [DNSRecord] = hosts.compactMap { host, seconds in
            IPAddress(host).map { DNSRecord(.address($0.bytes), seconds: seconds) }
        }
        // The random order spreads the load of clients that take the first address.
        guard addresses.isEmpty else {
            return addresses.filter { kind == .any || kind == $0.kind }.shuffled()
        }
        let aliases: [DNSRecord] = hosts.compactMap { host, seconds in
            DNSName.labels(host).map { DNSRecord(.alias($0), seconds: seconds) }
        }
        return aliases.randomElement().map { [$0] } ?? []
    }

    /// Groups records by owner and type, in order of appearance. Each RRset has one TTL, the
    /// lowest, and no duplicates (RFC 2181, section 5).
    static func sets(of records: [DNSRecord]) -> [[DNSRecord]] {
        struct SetKey: Hashable {
            let labels: [String]?
            let kind: DNSRequest.Kind
        }
        var positions: [SetKey: Int] = [:]
        var sets: [[DNSRecord]] = []
        for record in records {
            let key = SetKey(labels: record.labels, kind: record.kind)
            if let position = positions[key] {
                sets[position].append(record)
            } else {
                positions[key] = sets.count
                sets.append([record])
            }
        }
        return sets.map { set in
            let seconds: UInt32 = min(set.map(\.seconds).min() ?? 0, UInt32(Int32.max))
            var seen: Set<Content> = []
            return set.filter { seen.insert($0.content).inserted }
                .map { DNSRecord($0.content, seconds: seconds, labels: $0.labels) }
        }
    }
}
