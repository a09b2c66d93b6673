import MartletJSONCoding
import MartletSettings

/// Helpers that format parts of error messages.
enum MessageText {
    /// The maximum number of bytes of a name or number that a message quotes.
    private static let maxBytes = 64
    private static let maxComparedNames = 200

    /// Truncates a text to `maxBytes` at a character boundary.
    static func excerpt(of text: some Collection<UInt8>) -> String {
        guard text.count > maxBytes else { return String(decoding: text, as: UTF8.self) }
        var start = Array(text.prefix(maxBytes + 1))
        while let last = start.popLast(), last & 0xc0 == 0x80 {}
        return String(decoding: start, as: UTF8.self) + "…"
    }

    /// Truncates a text and puts it in quotation marks.
    static func quoted(_ text: some Collection<UInt8>) -> String { JSON.quoted(excerpt(of: text)) }

    /// Returns the name that was most likely intended. A comparison costs the product of both
    /// lengths, so only a limited number of short names is considered.
    static func nearest(_ name: String, among names: [String]) -> String? {
        guard name.utf8.count <= maxBytes else { return nil }
        return NearestName.find(
            name, among: names.filter { $0.utf8.count <= maxBytes }.prefix(maxComparedNames))
    }

    /// Formats a list as `red, green or blue`, and abbreviates a long one.
    static func list(_ words: [String]) -> String {
        let maxCount = 10
        guard let last = words.last, words.count > 1 else { return words.first ?? "" }
        guard words.count <= maxCount else {
            return words.prefix(maxCount).joined(separator: ", ")
                + " and \(words.count - maxCount) others"
        }
        return words.dropLast().joined(separator: ", ") + " or " + last
    }

    /// Formats a count with its noun: `1 element`, `2 elements`, `2 properties`.
    static func count(_ count: Int, _ noun: String) -> String {
        guard count != 1 else { return "1 \(noun)" }
        return noun.hasSuffix("y") ? "\(count) \(noun.dropLast())ies" : "\(count) \(noun)s"
    }
}
