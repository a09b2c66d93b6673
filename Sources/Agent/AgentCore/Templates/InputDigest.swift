/// Identifies the text of a template and the data that one rendering of it has read. The contents
/// cannot do that: they may include the time, or omit a part of the data.
///
/// Digests are comparable only within one process.
struct InputDigest: Equatable, Sendable {
    private var hasher = Hasher()

    static func == (left: InputDigest, right: InputDigest) -> Bool {
        left.hasher.finalize() == right.hasher.finalize()
    }

    mutating func add(_ value: some Hashable) {
        hasher.combine(value)
    }

    mutating func add(bytes: [UInt8]) {
        hasher.combine(bytes.count)
        bytes.withUnsafeBytes { hasher.combine(bytes: $0) }
    }
}
