#if canImport(Glibc)
    import Glibc
#else
    import Darwin
#endif

/// The lines of a text, without their newlines. An empty text has one, and a final newline adds none.
package struct TextLines {
    private let text: [UInt8]
    private var ranges: [Range<Int>] = []

    /// - Parameter text: nil for no lines at all.
    package init(_ text: [UInt8]?) {
        self.text = text ?? []
        guard let text else { return }
        var start: Int = 0
        repeat {
            let end: Int = text.withUnsafeBytes { bytes in
                guard let first = bytes.baseAddress,
                    let newline = memchr(first + start, 0x0a, bytes.count - start)
                else { return bytes.count }
                return UnsafeRawPointer(newline) - first
            }
            ranges.append(start..<end)
            start = end + 1
        } while start < text.count
    }

    package var count: Int { ranges.count }

    package subscript(index: Int) -> ArraySlice<UInt8> { text[ranges[index]] }

    func line(_ index: Int, equals otherIndex: Int, of other: TextLines) -> Bool {
        let (left, right) = (ranges[index], other.ranges[otherIndex])
        guard left.count == right.count else { return false }
        return text.withUnsafeBytes { one in
            other.text.withUnsafeBytes { two in
                guard let first = one.baseAddress, let second = two.baseAddress else { return true }
                return memcmp(first + left.lowerBound, second + right.lowerBound, left.count) == 0
            }
        }
    }
}
