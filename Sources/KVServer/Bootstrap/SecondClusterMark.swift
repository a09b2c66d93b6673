import MartletByteCoding
import MartletDurableLog
import MartletReplica

/// Keeps a sole voter stopped once a peer has shown that it is a second cluster. It needs no peer
/// to serve, so after each restart it would accept writes until the next hello.
///
/// Body, little-endian: start ID u64, then cause and remedy × {length u32, UTF-8}.
struct SecondClusterMark: SealedRecord {
    static let file: String = "second-cluster"
    static let magic: [UInt8] = Array("MARTTWO\n".utf8)

    /// The directory's latest start. The mark does not apply to files that are copied in later.
    private let start: UInt64
    private let error: StartupError

    init(_ error: StartupError, on disk: inout some Disk) throws(LogError) {
        start = try StartRecord.load(from: &disk).startIDs.last ?? 0
        self.error = error
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        start = try reader.integer()
        error = .directory(try reader.string(), remedy: try reader.string())
    }

    func appendBody(to bytes: inout [UInt8]) {
        bytes.append(littleEndian: start)
        bytes.append(lengthPrefixed: error.cause.utf8)
        bytes.append(lengthPrefixed: error.remedy.utf8)
    }

    /// Returns the error with which a marked directory is refused.
    static func refusal(of directory: String, on disk: inout some Disk) throws(LogError)
        -> StartupError?
    {
        guard let mark = try read(from: &disk) else { return nil }
        let lastStart: UInt64 = try StartRecord.load(from: &disk).startIDs.last ?? 0
        guard lastStart == mark.start else { return nil }
        return .directory(
            "the last run stopped, and this member stays stopped: \(mark.error.cause)",
            remedy: """
                \(mark.error.remedy). To serve this directory anyway, once no other cluster has a \
                member at this address, delete \(directory)/\(file)
                """)
    }
}
