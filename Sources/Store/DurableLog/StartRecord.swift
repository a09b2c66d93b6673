import MartletByteCoding

/// The file `starts`: one random ID for each process start on this directory, newest last.
///
/// Each process adds its ID before it contacts its peers, which record the newest one. A directory
/// without that ID is a stale copy that has lost later acknowledgements.
///
/// Body, little-endian: count u32, IDs × u64.
public struct StartRecord: Equatable, Sendable, SealedRecord {
    /// The number of IDs retained. A copy that is older than all of them is detected by its log.
    public static let maxCount = 1_000

    package static let file: String = "starts"
    package static let magic: [UInt8] = Array("MARTRUN\n".utf8)

    /// The start IDs, newest last.
    public private(set) var startIDs: [UInt64]

    /// Creates a record with these start IDs.
    public init(_ numbers: [UInt64] = []) { self.startIDs = numbers }

    /// Reads the record of a directory. It is empty for a directory of the first release, which has
    /// no such file.
    public static func load(from disk: inout some Disk) throws(LogError) -> StartRecord {
        try read(from: &disk) ?? StartRecord()
    }

    /// Durably records the ID of a process start.
    public mutating func add(_ number: UInt64, to disk: inout some Disk) throws(LogError) {
        startIDs = startIDs.suffix(Self.maxCount - 1) + [number]
        try save(to: &disk)
    }

    package init(from reader: inout ByteReader) throws(MalformedBytes) {
        startIDs = try reader.list(elementBytes: 8) { reader throws(MalformedBytes) in
            try reader.integer(UInt64.self)
        }
    }

    package func appendBody(to bytes: inout [UInt8]) {
        bytes.append(littleEndian: UInt32(startIDs.count))
        for number in startIDs { bytes.append(littleEndian: number) }
    }
}
