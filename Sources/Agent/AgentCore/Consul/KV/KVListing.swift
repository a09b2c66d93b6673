import FoundationEssentials

/// How `?keys` shows the keys under a prefix: each name ends with the first separator after it.
struct KVListing: Sendable {
    let prefix: [UInt8]
    /// Empty if all keys are shown whole.
    var separator: [UInt8] = []

    /// The names of keys that are in ascending order.
    func names(of keys: some Sequence<Data>) -> [[UInt8]] {
        var names: [[UInt8]] = []
        for key in keys {
            key.withUnsafeBytes { key in
                let name = UnsafeRawBufferPointer(rebasing: key[..<(cut(key) ?? key.count)])
                if let last = names.last, last.count == name.count, last.elementsEqual(name) {
                    return
                }
                names.append([UInt8](name))
            }
        }
        return names
    }

    /// The name that a key shares with all keys that begin with it; nil if it has no separator.
    func subtree(of key: Data) -> [UInt8]? {
        key.withUnsafeBytes { key in cut(key).map { [UInt8](key[..<$0]) } }
    }

    /// The position after the separator.
    private func cut(_ key: UnsafeRawBufferPointer) -> Int? {
        guard let first = separator.first else { return nil }
        var start: Int = prefix.count
        while start + separator.count <= key.count {
            if key[start] == first, key[start...].starts(with: separator) {
                return start + separator.count
            }
            start += 1
        }
        return nil
    }
}
