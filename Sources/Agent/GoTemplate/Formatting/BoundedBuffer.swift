/// An output buffer that stops growing one byte above its limit, so that writers need no checks.
/// The consumer detects the overflow from the length.
package struct BoundedBuffer {
    package private(set) var bytes: [UInt8] = []
    private let maxBytes: Int

    package init(maxBytes: Int) { self.maxBytes = maxBytes }

    /// Whether the limit is exceeded, so that further appends have no effect.
    package var isFull: Bool { bytes.count > maxBytes }

    /// Appends as many bytes as fit.
    package mutating func append(_ more: some Collection<UInt8>) {
        if more.count <= maxBytes - bytes.count {
            bytes.append(contentsOf: more)
        } else {
            bytes.append(contentsOf: more.prefix(maxBytes + 1 - bytes.count))
        }
    }

    package mutating func append(_ text: String) { append(text.utf8) }

    package mutating func append(byte: UInt8) {
        if !isFull { bytes.append(byte) }
    }

    package mutating func append(repeating byte: UInt8, count: Int) {
        append(repeatElement(byte, count: max(0, count)))
    }
}
