/// Where a manual change came from: the client's address, and the author that the client has stated.
///
/// The change history stores both in its field for the address, which every release can apply and
/// display. The author follows a space, and says itself that it is unverified.
package struct ChangeOrigin: Equatable, Sendable {
    /// The request metadata with which a client states an author, such as `alice@laptop`.
    package static let authorHeader: String = "martlet-author"
    private static let maximumAuthorBytes: Int = 128
    private static let space: UInt8 = UInt8(ascii: " ")

    package let address: String
    /// Such as `alice@laptop (unverified)`.
    package let author: String?

    /// Ignores an author that is not valid.
    package init(address: String, statedAuthor: String?) {
        self.address = address
        author = statedAuthor.flatMap { Self.isValid(author: $0) ? "\($0) (unverified)" : nil }
    }

    package init(text: String) {
        let start: ArraySlice<UInt8> = Self.address(in: Array(text.utf8))
        let rest: Substring = Substring(text.utf8.dropFirst(start.count + 1))
        address = String(decoding: start, as: UTF8.self)
        author = rest.isEmpty ? nil : String(rest)
    }

    /// The stored form.
    package var text: String { author.map { "\(address) \($0)" } ?? address }

    package static func address(in stored: [UInt8]) -> ArraySlice<UInt8> {
        stored.prefix { $0 != space }
    }

    /// An author is one word of printable ASCII, so that it cannot imitate the text around it.
    package static func isValid(author: String) -> Bool {
        1...maximumAuthorBytes ~= author.utf8.count
            && author.utf8.allSatisfy { $0 > space && $0 < 0x7f }
    }
}
