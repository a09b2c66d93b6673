/// The key of a subscriber's status, `martlet/instances/NAME/RANGE`. If one name has several readers
/// of a range, ` (READER)` follows.
package struct StatusKey {
    private static let slash: UInt8 = UInt8(ascii: "/")
    private static let readerStart: String = " ("

    /// The subscriber's name.
    package let name: ArraySlice<UInt8>
    /// The range, followed by the reader if there is one.
    package let label: ArraySlice<UInt8>

    /// Nil unless the key is under `ReservedKeys.instances`. Without a slash, the label is empty.
    package init?(_ key: ArraySlice<UInt8>) {
        guard key.starts(with: ReservedKeys.instances) else { return nil }
        let path: ArraySlice<UInt8> = key.dropFirst(ReservedKeys.instances.count)
        name = path.prefix { $0 != Self.slash }
        label = path.dropFirst(name.count + 1)
    }

    /// The label without its last parenthesis. Only the status says whether that is a reader, or a
    /// part of the range.
    package var labelWithoutReader: ArraySlice<UInt8> {
        let start: Int? = label.indices.last { label[$0...].starts(with: Self.readerStart.utf8) }
        return label[..<(start ?? label.endIndex)]
    }

    /// What follows the range in the label.
    package static func suffix(reader: String) -> String {
        reader.isEmpty ? "" : readerStart + reader + ")"
    }

    /// With an empty label, this is the prefix of all of the subscriber's statuses.
    package static func bytes(name: String, label: String) -> [UInt8] {
        ReservedKeys.instances + Array(name.utf8) + [slash] + Array(label.utf8)
    }
}
