import MartletByteCoding

/// The random 128-bit ID of a data directory. It lets peers detect a member that has lost its
/// directory, and with it its votes.
public struct DirectoryID: Equatable, Hashable, Sendable, CustomStringConvertible {
    /// The upper 64 bits.
    public var high: UInt64
    /// The lower 64 bits.
    public var low: UInt64

    /// Creates an ID from two random numbers.
    public init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }

    /// Thirty-two hexadecimal digits.
    public var description: String {
        [high, low].map { half in
            let digits = String(half, radix: 16)
            return String(repeating: "0", count: 16 - digits.count) + digits
        }.joined()
    }
}

/// The owner of a data directory, as stored once in the file `identity`.
public struct DirectoryIdentity: Equatable, Sendable {
    /// The ID of the cluster that the directory belongs to.
    public var clusterID: UInt64
    /// The ID of the member that the directory belongs to.
    public var memberID: UInt64
    /// The ID of the directory itself.
    public var directoryID: DirectoryID

    /// Creates an identity.
    public init(clusterID: UInt64, memberID: UInt64, directoryID: DirectoryID) {
        self.clusterID = clusterID
        self.memberID = memberID
        self.directoryID = directoryID
    }

    package static let file: String = "identity"
    private static let magic: [UInt8] = Array("MARTDIR\n".utf8)

    func encoded() -> [UInt8] {
        var bytes = Self.magic
        bytes.append(littleEndian: LogFormat.version)
        bytes.append(littleEndian: clusterID)
        bytes.append(littleEndian: memberID)
        bytes.append(littleEndian: directoryID.high)
        bytes.append(littleEndian: directoryID.low)
        bytes.append(littleEndian: CRC32C.checksum(bytes))
        return bytes
    }

    private static let byteCount = 48

    private static func parse(_ bytes: [UInt8]) throws(LogError) -> DirectoryIdentity {
        guard bytes.count == byteCount, Array(bytes.prefix(8)) == magic,
            bytes.integer(UInt32.self, at: byteCount - 4)
                == CRC32C.checksum(bytes.dropLast(4))
        else {
            throw .corrupt(file: file, offset: 0, reason: "its checksum does not match")
        }
        let version = bytes.integer(UInt32.self, at: 8)
        guard version == LogFormat.version else {
            throw .unsupportedVersion(file: file, found: version, supported: LogFormat.version)
        }
        return DirectoryIdentity(
            clusterID: bytes.integer(UInt64.self, at: 12),
            memberID: bytes.integer(UInt64.self, at: 20),
            directoryID: DirectoryID(
                high: bytes.integer(UInt64.self, at: 28),
                low: bytes.integer(UInt64.self, at: 36)))
    }

    /// Reads the identity of a directory, or returns nil if the file does not exist. See
    /// `LogRecovery.checkUnused` for whether the directory is then empty.
    public static func load(from disk: inout some Disk) throws(LogError) -> DirectoryIdentity? {
        guard let bytes = try disk.contents(of: file) else { return nil }
        return try parse(bytes)
    }
}
