import MartletChanges
import MartletSettings

/// Keys that a prefix matches in the middle of a name, as `config/port` matches
/// `config/portal_url`. A prefix that ends in punctuation is taken as deliberate.
struct NeighborKeys {
    private static let maxExamples: Int = 3

    private let prefix: [UInt8]
    private let endsInName: Bool
    private var examples: [String] = []
    private var hasMore: Bool = false

    init(of prefix: [UInt8]) {
        self.prefix = prefix
        endsInName = DirectoryPrefix(prefix).hasAddedSlash
    }

    mutating func consider(_ key: some Collection<UInt8>) {
        guard endsInName, key.starts(with: prefix), let next = key.dropFirst(prefix.count).first,
            next != UInt8(ascii: "/")
        else { return }
        if examples.count < Self.maxExamples {
            examples.append(String(rawBytes: Array(key)).shellQuoted)
        } else {
            hasMore = true
        }
    }

    /// A warning that lists examples; nil if there are no such keys.
    var warning: String? {
        guard !examples.isEmpty else { return nil }
        return "the prefix \(String(rawBytes: prefix).shellQuoted) also matches "
            + examples.joined(separator: ", ") + (hasMore ? " and more" : "")
    }
}
