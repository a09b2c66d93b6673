import FoundationEssentials

/// Session IDs, which are UUIDs in lower case.
enum SessionID {
    static func random() -> String { UUID().uuidString.lowercased() }

    /// Nil if the text is malformed.
    static func canonical(_ text: String) -> String? {
        problem(text) == nil ? text.lowercased() : nil
    }

    /// The error for a malformed ID, which begins as Consul's does. Consul ignores where the hyphens
    /// are, so other text than a UUID can be an unknown session.
    static func problem(_ text: String) -> String? {
        let digits: [UInt8] = text.utf8.filter { $0 != UInt8(ascii: "-") }
        let isHex: Bool = digits.allSatisfy {
            (0x30...0x39).contains($0) || (0x61...0x66).contains($0 | 0x20)
        }
        if text.utf8.count == 36, isHex, [32, 34, 36].contains(digits.count) { return nil }
        let cause: String = text.utf8.count == 36 ? "Invalid UUID" : "UUID must be 36 characters"
        return "failed session lookup: index error: \(cause); use the ID from session/create"
    }
}
