import FoundationEssentials

/// Session IDs, which are UUIDs in lower case.
enum SessionID {
    static let problem: String =
        "failed session lookup: the ID must be a UUID, as session/create returns it"

    static func random() -> String { UUID().uuidString.lowercased() }

    /// Nil if the text is no UUID.
    static func canonical(_ text: String) -> String? {
        let isValid: Bool =
            text.utf8.count == 36
            && text.utf8.enumerated().allSatisfy { position, byte in
                [8, 13, 18, 23].contains(position)
                    ? byte == UInt8(ascii: "-")
                    : (0x30...0x39).contains(byte) || (0x61...0x66).contains(byte | 0x20)
            }
        return isValid ? text.lowercased() : nil
    }
}
