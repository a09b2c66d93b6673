import MartletSettings

/// An unfinished command line, split into words as by a shell. Nothing in it is expanded.
struct ShellLine {
    private static let backslash: UInt8 = UInt8(ascii: "\\")
    private static let singleQuote: UInt8 = UInt8(ascii: "'")
    private static let doubleQuote: UInt8 = UInt8(ascii: "\"")
    private static let specialInDoubleQuotes: [UInt8] = Array("\\\"$`".utf8)
    private static let special: [UInt8] = Array(" \\\"$`'!#&()*;<>?[]^{|}~".utf8)

    private(set) var finishedWords: [String] = []
    private var word: [UInt8]?
    private var openQuote: UInt8?
    private var isEscaping: Bool = false

    var lastWord: String { String(rawBytes: word ?? []) }

    init(_ text: String) {
        for byte in text.rawBytes { take(byte) }
    }

    private mutating func take(_ byte: UInt8) {
        if isEscaping {
            isEscaping = false
            let keepsBackslash: Bool =
                openQuote != nil && !Self.specialInDoubleQuotes.contains(byte)
            append(keepsBackslash ? [Self.backslash, byte] : [byte])
        } else if byte == Self.backslash, openQuote != Self.singleQuote {
            isEscaping = true
        } else if byte == openQuote {
            openQuote = nil
        } else if openQuote == nil, byte == Self.singleQuote || byte == Self.doubleQuote {
            openQuote = byte
            append([])
        } else if openQuote == nil, " \t\n".utf8.contains(byte) {
            if word != nil { finishedWords.append(lastWord) }
            word = nil
        } else {
            append([byte])
        }
    }

    private mutating func append(_ bytes: [UInt8]) {
        if word == nil { word = [] }
        word? += bytes
    }

    /// Continues the line's last characters, `ending`, so that bash adds exactly `text` to the word.
    func continuing(_ ending: String, with text: ArraySlice<UInt8>) -> [UInt8] {
        ending.rawBytes.dropLast(isEscaping ? 1 : 0) + text.flatMap(spelling)
    }

    private func spelling(of byte: UInt8) -> [UInt8] {
        let escaped: [UInt8] = [Self.backslash, byte]
        guard let openQuote else { return Self.special.contains(byte) ? escaped : [byte] }
        if openQuote == Self.doubleQuote, Self.specialInDoubleQuotes.contains(byte) {
            return escaped
        }
        let mustLeaveQuotes: Bool =
            byte == (openQuote == Self.singleQuote ? openQuote : UInt8(ascii: "!"))
        return mustLeaveQuotes ? [openQuote] + escaped + [openQuote] : [byte]
    }
}
