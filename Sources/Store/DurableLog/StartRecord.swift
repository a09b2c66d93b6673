import ByteCoding

/// The file `starts`: one random ID for each process start on this directory, newest last.
///
/// Each process adds its ID before it contacts its peers, which record the newest one. A directory
/// without that ID is a stale copy that has lost later acknowledgements.
///
/// Layout, little-endian: magic (8 bytes), count u32, IDs × u64, CRC-32C u32 of the preceding
/// bytes.
public struct StartRecord: Equatable, Sendable {
    /// The number of IDs retained. A copy that is older than all of them is detected by its log.
    public static let maxCount = 1_000

    static let file = "starts"
    private static let magic: [UInt8] = Array("MARTRUN\n".utf8)

    /// The start IDs, newest last.
    public private(set) var startIDs: [UInt64]

    /// Creates a record with these start IDs.
    public init(_ numbers: [UInt64] = []) { self.startIDs = numbers }

    /// Reads the record of a directory. It is empty for a directory of the first release, which has
    /// no such file.
    public static func load(from disk: inout some Disk) throws(LogError) -> StartRecord {
        guard let bytes = try disk.contents(of: file) else { return StartRecord() }
        guard bytes.count >= 16, Array(bytes.prefix(8)) == magic,
            bytes.integer(UInt32.self, at: bytes.count - 4)
                == CRC32C.checksum(bytes.dropLast(4)),
            let numbers = try? bytes[8..<(bytes.count - 4)].parsed({
                reader throws(MalformedBytes) in
                try reader.list(elementBytes: 8) { reader throws(MalformedBytes) in
                    try reader.integer(UInt64.self)
                }
            })
        else { throw .corrupt(file: file, offset: 0, reason: "its checksum does not match") }
        return StartRecord(numbers)
    }

    /// Durably records the ID of a process start.
    public mutating func add(_ number: UInt64, to disk: inout some Disk) throws(LogError) {
        startIDs = startIDs.suffix(Self.maxCount - 1) + [number]
        var bytes = Self.magic
        bytes.append(littleEndian: UInt32(startIDs.count))
        for number in startIDs { bytes.append(littleEndian: number) }
        bytes.append(littleEndian: CRC32C.checksum(bytes))
        let temporary = Self.file + ".tmp"
        do throws(DiskError) {
            try disk.remove(temporary)
            try disk.write(temporary, offset: 0, bytes: bytes)
            try disk.sync(temporary)
            try disk.rename(temporary, to: Self.file)
            try disk.syncDirectory()
        } catch {
            throw .disk(error)
        }
    }
}
