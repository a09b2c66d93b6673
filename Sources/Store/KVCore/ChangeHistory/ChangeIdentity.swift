import MartletByteCoding

/// Says which command wrote a revision. The client supplies it, so it grants nothing, and readers
/// group only the revisions of one user.
public struct ChangeIdentity: Equatable, Sendable {
    /// The same positive number for all revisions of the command.
    public var id: Int64
    /// A revision that precedes all of them; 0 if the command writes only one.
    public var after: Int64 = 0
    /// For an undo, a revision of the change that it reverts.
    public var reverts: Int64 = 0
    /// Whether this is the last revision of an undo.
    public var isFinished: Bool = false

    /// The request metadata that carries it.
    public static let header: String = "martlet-change"

    /// Creates the identity of a command that writes one revision.
    public init(id: Int64) { self.id = id }

    /// Parses a header such as `id=5;after=70;reverts=70;finished=1`, and ignores unknown names.
    public init?(header: String) {
        id = 0
        for item in header.utf8.split(separator: UInt8(ascii: ";")) {
            let parts: [Substring] = item.split(separator: UInt8(ascii: "=")).map(Substring.init)
            guard parts.count == 2, let number = Int64(parts[1]), number >= 0 else { return nil }
            switch parts[0] {
            case "id": id = number
            case "after": after = number
            case "reverts": reverts = number
            case "finished": isFinished = number > 0
            default: break
            }
        }
        guard id > 0 else { return nil }
    }

    /// Appends the three numbers as i64, and `isFinished` as u8.
    func append(to bytes: inout [UInt8]) {
        bytes.append(littleEndian: id)
        bytes.append(littleEndian: after)
        bytes.append(littleEndian: reverts)
        bytes.append(isFinished ? 1 : 0)
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        id = try reader.integer()
        after = try reader.integer()
        reverts = try reader.integer()
        isFinished = try reader.integer(UInt8.self) != 0
    }
}
