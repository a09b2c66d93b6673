/// The keys that a reader's failure or obstacle concerns. It has applied the other keys of its range.
package struct BlockedKeys: Equatable, Sendable {
    package var keys: [[UInt8]]
    package var prefixes: [[UInt8]]

    package init(keys: [[UInt8]] = [], prefixes: [[UInt8]] = []) {
        self.keys = keys
        self.prefixes = prefixes
    }

    package func contains(_ key: some Collection<UInt8>) -> Bool {
        keys.contains { $0.elementsEqual(key) } || prefixes.contains { key.starts(with: $0) }
    }
}
