/// Decodes the bytes of other users into strings that are safe to compare and hash.
///
/// `String` sorts each run of combining marks whenever it does either, in quadratic time: one
/// megabyte of accents takes minutes. Use `decode` where the author gets the error, and
/// `String(untrusted:)` for what is stored already.
package enum UntrustedText {
    package struct Refusal: Error, CustomStringConvertible {
        package var description: String { "more than \(maxRun) combining marks in a row" }
    }

    private static let maxRun: Int = 100

    /// The text as it is. Invalid UTF-8 becomes U+FFFD.
    @discardableResult @inlinable
    package static func decode(_ bytes: some Collection<UInt8>) throws(Refusal) -> String {
        try accept(String(decoding: bytes, as: UTF8.self))
    }

    /// Like `decode`, for text that a parser has already put into a string.
    @discardableResult
    package static func accept(_ text: String) throws(Refusal) -> String {
        guard text.utf8.count > 2 * maxRun else { return text }
        var run: Int = 0
        for scalar in text.unicodeScalars {
            run = isMark(scalar) ? run + 1 : 0
            if run > maxRun { throw Refusal() }
        }
        return text
    }

    fileprivate static func repair(_ bytes: [UInt8]) -> String {
        var text: String = ""
        var run: Int = 0
        var offset: Int = 0
        for character in Characters(bytes) {
            run = isMark(character.scalar) ? run + 1 : 0
            if run > maxRun {
                text += "\u{fffd}"
                run = 1
            }
            text.unicodeScalars.append(character.scalar)
            if character.isInvalid { text += String(bytes[offset], radix: 16) }
            offset += character.size
        }
        return text
    }

    private static func isMark(_ scalar: Unicode.Scalar) -> Bool {
        guard !scalar.isASCII else { return false }
        let category: Unicode.GeneralCategory = scalar.properties.generalCategory
        return category == .nonspacingMark || category == .spacingMark
    }
}

extension String {
    /// Decodes any bytes, and drops none, so that different keys keep different names. U+FFFD
    /// interrupts a long run of marks, and precedes the hexadecimal digits of an invalid byte.
    /// Decoding the result again changes nothing.
    @inlinable
    package init(untrusted bytes: some Collection<UInt8>) {
        let text = String(decoding: bytes, as: UTF8.self)
        self = text.utf8.allSatisfy { $0 < 0x80 } ? text : String(repairing: Array(bytes))
    }

    @usableFromInline
    init(repairing bytes: [UInt8]) { self = UntrustedText.repair(bytes) }
}
