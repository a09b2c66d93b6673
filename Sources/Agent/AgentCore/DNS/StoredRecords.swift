import MartletIPAddresses
import MartletTextDecoding

/// Resolves the names that have SkyDNS records in the store.
package struct StoredRecords: Sendable {
    /// A name in the tree of keys.
    private struct Node: Sendable {
        /// The node's records by key, because several keys may differ only in case.
        var records: [ExactText: StoredRecord] = [:]
        var children: [ExactText: Node] = [:]

        var isEmpty: Bool { records.isEmpty && children.isEmpty }

        mutating func set(_ record: StoredRecord?, key: String, at path: ArraySlice<String>) {
            guard let label = path.first else { return records[key.exact] = record }
            children[label.exact, default: Node()].set(record, key: key, at: path.dropFirst())
            if children[label.exact]?.isEmpty == true { children[label.exact] = nil }
        }

        /// The nodes at a path, in which `*` and `any` match every label.
        func find(_ path: ArraySlice<String>, name: [String]) -> [(name: [String], node: Node)] {
            guard let label = path.first else { return [(name, self)] }
            guard label == "*" || label == "any" else {
                return children[label.exact]?.find(path.dropFirst(), name: [label] + name) ?? []
            }
            return children.flatMap { $1.find(path.dropFirst(), name: [$0.text] + name) }
        }

        func entries(name: [String]) -> [Entry] { records.values.map { (name, $0) } }

        func descendants(name: [String]) -> [Entry] {
            children.flatMap { label, child in
                child.entries(name: [label.text] + name)
                    + child.descendants(name: [label.text] + name)
            }
        }
    }

    /// A record with the name that its key represents.
    private typealias Entry = (name: [String], record: StoredRecord)

    /// No DNS name has more labels. It also bounds the recursion.
    private static let maxLabels: Int = 128

    private var root = Node()
    private let prefix: String

    /// An empty set of the records under a key prefix.
    package init(prefix: String = "/skydns/") {
        self.prefix = prefix
    }

    /// Stores the value of a key; nil deletes it.
    package mutating func set(_ key: String, _ value: [UInt8]?) {
        guard let name = key.suffix(after: prefix) else { return }
        let path: [String] = name.lowercased().utf8.split(separator: UInt8(ascii: "/")).map {
            String(untrusted: $0)
        }
        guard path.count <= Self.maxLabels else { return }
        root.set(value.flatMap(StoredRecord.init), key: key, at: path[...])
    }

    /// Removes all records.
    package mutating func removeAll() { root = Node() }

    /// The response to a question; nil if nothing is stored under the name. Aliases are not
    /// followed.
    package func resolve(_ question: DNSRequest) -> DNSResponse? {
        resolve(question.labels, question.kind)
    }

    func resolve(_ name: [String], _ kind: DNSRequest.Kind?) -> DNSResponse? {
        let nodes = root.find(ArraySlice(name.reversed()), name: [])
        guard nodes.contains(where: { !$0.node.isEmpty }) else { return nil }
        let own: [Entry] = nodes.flatMap { $0.node.entries(name: $0.name) }
        // As in SkyDNS, a name has the records of all keys below it, or else those of its own key.
        let below: [Entry] = nodes.flatMap { $0.node.descendants(name: $0.name) }
        let entries: [Entry] = Self.firstGroup(of: below.isEmpty ? own : below).shuffled()
        if DNSName.isReverse(name) {
            // The records of a network's addresses do not belong to the network's name.
            let isAddress: Bool = DNSName.address(ofReverse: name) != nil
            return Self.reverse(isAddress ? entries : own, kind)
        }
        if kind == .srv { return Self.servers(entries) }
        let data: [DNSRecord] = entries.compactMap { Self.data($0.record, kind) }
        guard data.isEmpty else { return DNSResponse(records: data) }
        // `www.example.com` may be an alias of `example.com`, which must not become an alias of
        // itself.
        let hosts = entries.map(\.record).filter { DNSName.labels($0.host) != name }
        return DNSResponse(
            records: DNSRecord.records(ofHosts: hosts.map { ($0.host, $0.seconds) }, kind: kind))
    }

    /// If the first key has a group, the records of other groups are omitted.
    private static func firstGroup(of entries: [Entry]) -> [Entry] {
        let first: Entry? = entries.min {
            $0.name.reversed().lexicographicallyPrecedes($1.name.reversed())
        }
        guard let group = first?.record.group, !group.isEmpty else { return entries }
        return entries.filter { $0.record.group == group || $0.record.group.isEmpty }
    }

    /// The TXT or MX record, if the question asks for that type and the value has it.
    private static func data(_ record: StoredRecord, _ kind: DNSRequest.Kind?) -> DNSRecord? {
        if kind == .txt, !record.text.isEmpty {
            return DNSRecord(.text([record.text]), seconds: record.seconds)
        }
        guard kind == .mx, record.isMail, IPAddress(record.host) == nil,
            let host = DNSName.labels(record.host)
        else { return nil }
        return DNSRecord(.mail(preference: record.priority, host: host), seconds: record.seconds)
    }

    private static func reverse(_ entries: [Entry], _ kind: DNSRequest.Kind?) -> DNSResponse {
        DNSResponse(
            records: entries.compactMap { _, record in
                guard kind == .ptr || kind == .any else { return data(record, kind) }
                return DNSName.labels(record.host).map {
                    DNSRecord(.pointer($0), seconds: record.seconds)
                }
            })
    }

    private static func servers(_ entries: [Entry]) -> DNSResponse {
        var records: [DNSRecord] = []
        var additions: [DNSRecord] = []
        for (name, record) in entries {
            let address: [UInt8]? = IPAddress(record.host)?.bytes
            let target: [String] =
                address == nil
                ? DNSName.labels(record.host) ?? [] : Array(name.dropFirst(record.strippedLabels))
            guard DNSName.isValid(target) else { continue }
            let server: DNSRecord.Content = .server(
                priority: record.priority, weight: record.weight, port: record.port, target: target)
            records.append(DNSRecord(server, seconds: record.seconds))
            if let address {
                additions.append(
                    DNSRecord(.address(address), seconds: record.seconds, labels: target))
            }
        }
        return DNSResponse(records: records, additionalRecords: additions)
    }
}
