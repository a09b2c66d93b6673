/// A prefix argument. `config` means `config/`; a prefix that ends in another separator, such as
/// `web-`, is used unchanged.
package struct DirectoryPrefix: Equatable, Sendable {
    static let slash: UInt8 = UInt8(ascii: "/")

    package let bytes: [UInt8]
    /// Whether a trailing slash was added.
    package let hasAddedSlash: Bool

    package init(_ text: [UInt8]) {
        hasAddedSlash = text.last.map(Self.belongsToName) ?? false
        bytes = hasAddedSlash ? text + [Self.slash] : text
    }

    /// The prefix without its trailing slash; nil if that is not a valid key.
    package var directoryKey: [UInt8]? {
        bytes.last == Self.slash && bytes.count > 1 ? Array(bytes.dropLast()) : nil
    }

    /// ASCII letters and digits, and all non-ASCII bytes.
    private static func belongsToName(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
            UInt8(ascii: "0")...UInt8(ascii: "9"), 0x80...:
            true
        default: false
        }
    }
}
