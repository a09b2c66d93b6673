import Logging
import MartletByteCoding
import MartletDataDirectory
import MartletDurableLog

/// Names a file of `DirectoryNumber`.
protocol DirectoryNumberFile: Sendable {
    static var name: String { get }
    static var magic: String { get }
}

/// A number that is kept in a file of the data directory. A member can do without it, so a damaged
/// file counts as missing.
///
/// Layout: magic, the directory ID, the number u64, CRC-32C u32.
struct DirectoryNumber<File: DirectoryNumberFile>: SealedRecord, Sendable {
    static var file: String { File.name }
    static var magic: [UInt8] { Array(File.magic.utf8) }

    /// The file may outlive the other files of the directory, but must not apply to their successors.
    private let directory: DirectoryID
    /// 0 if there is none.
    private(set) var value: UInt64 = 0

    init(of identity: DirectoryIdentity, in path: String) {
        var disk = PosixDisk(directory: path)
        defer { disk.closeAll() }
        directory = identity.directoryID
        if let saved = try? Self.read(from: &disk), saved.directory == directory {
            value = saved.value
        }
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        directory = DirectoryID(high: try reader.integer(), low: try reader.integer())
        value = try reader.integer()
    }

    func appendBody(to bytes: inout [UInt8]) {
        for number in [directory.high, directory.low, value] { bytes.append(littleEndian: number) }
    }

    /// Changes the number, and saves it in the background.
    mutating func set(_ number: UInt64, savingOn thread: DiskThread, logger: Logger) {
        value = number
        thread.submit { [self] disk in
            do throws(LogError) {
                try save(to: &disk)
            } catch {
                logger.warning("cannot save the file \(Self.file); check the disk: \(error.cause)")
            }
        }
    }
}
