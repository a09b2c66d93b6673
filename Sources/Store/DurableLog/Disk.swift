/// The file operations that the log needs, within one directory. All methods block, and only one
/// thread may use a value at a time.
public protocol Disk {
    /// Returns the names of all files in ascending order.
    mutating func list() throws(DiskError) -> [String]
    /// Returns a file's size in bytes, or nil if it does not exist.
    mutating func byteCount(of file: String) throws(DiskError) -> Int?
    /// Reads exactly `byteCount` bytes; a short read is an error.
    mutating func read(_ file: String, offset: Int, byteCount: Int) throws(DiskError) -> [UInt8]
    /// Reads exactly `byteCount` bytes into a buffer, reusing its memory if it already has that
    /// size.
    mutating func read(
        _ file: String, offset: Int, byteCount: Int, into buffer: inout [UInt8]
    ) throws(DiskError)
    /// Creates an allocated, synced file of zeroes, replacing any file of that name.
    mutating func create(_ file: String, byteCount: Int) throws(DiskError)
    /// Has the result of `create`, but may reserve the space without writing it. The first write to
    /// each part of the file then takes longer to sync.
    mutating func allocate(_ file: String, byteCount: Int) throws(DiskError)
    /// Writes all bytes without syncing, and extends the file if necessary. A write at offset 0
    /// also creates it.
    mutating func write(_ file: String, offset: Int, bytes: [UInt8]) throws(DiskError)
    /// Makes the file's content and size durable.
    mutating func sync(_ file: String) throws(DiskError)
    /// Renames a file, replacing any file of the new name. Durable after `syncDirectory`.
    mutating func rename(_ file: String, to name: String) throws(DiskError)
    /// Removes a file if it exists. Durable after `syncDirectory`.
    mutating func remove(_ file: String) throws(DiskError)
    /// Makes creations, renames and removals durable.
    mutating func syncDirectory() throws(DiskError)
}

extension Disk {
    /// The default implementation, which writes the zeroes.
    public mutating func allocate(_ file: String, byteCount: Int) throws(DiskError) {
        try create(file, byteCount: byteCount)
    }

    /// The default implementation, which allocates a new buffer for each read.
    public mutating func read(
        _ file: String, offset: Int, byteCount: Int, into buffer: inout [UInt8]
    ) throws(DiskError) {
        buffer = try read(file, offset: offset, byteCount: byteCount)
    }
}

/// The failure of a file system call.
public struct DiskError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The category of a failure.
    public enum Kind: Equatable, Sendable {
        /// The file does not exist.
        case missing
        /// The file ends before the requested range.
        case tooShort
        /// The disk or quota is full.
        case noSpace
        /// Any other failure, with its `errno`.
        case system(Int32)
    }
    /// The category of the failure.
    public var kind: Kind
    /// The call that failed ("write", "sync").
    public var call: String
    /// The file that the call operated on.
    public var file: String
    /// The system's error message.
    public var reason: String

    /// Creates an error.
    public init(kind: Kind, call: String, file: String, reason: String) {
        self.kind = kind
        self.call = call
        self.file = file
        self.reason = reason
    }

    /// Whether a read with this error shows that the data is gone: its file is missing or too
    /// short, or the device reports `EIO`.
    public var isLossOfData: Bool { kind == .missing || kind == .tooShort || kind == .system(5) }

    /// The error text, with the call, the file and the reason.
    public var description: String { "\(call) of \(file) failed: \(reason)" }
}

/// One step of a disk operation, as a value.
public enum DiskStep: Equatable, Sendable {
    /// See `Disk.create`.
    case create(file: String, byteCount: Int)
    /// See `Disk.allocate`.
    case allocate(file: String, byteCount: Int)
    /// See `Disk.write`.
    case write(file: String, offset: Int, bytes: [UInt8])
    /// See `Disk.sync`.
    case sync(file: String)
    /// See `Disk.read`; adds one buffer to the result.
    case read(file: String, offset: Int, byteCount: Int)
    /// See `Disk.rename`.
    case rename(file: String, to: String)
    /// See `Disk.remove`.
    case remove(file: String)
    /// See `Disk.syncDirectory`.
    case syncDirectory
    /// Removes the snapshots up to an index, whichever the directory has, apart from some.
    case removeSnapshots(through: UInt64, except: [UInt64])

    /// Returns the steps that replace a small file atomically and durably.
    package static func replacing(_ file: String, with bytes: [UInt8]) -> [DiskStep] {
        let temporary: String = file + ".tmp"
        return [
            .remove(file: temporary), .write(file: temporary, offset: 0, bytes: bytes),
            .sync(file: temporary), .rename(file: temporary, to: file), .syncDirectory,
        ]
    }
}

/// A queue for disk operations. Operations in one lane run in order; lanes run concurrently.
public enum DiskLane: Equatable, Sendable {
    /// The log's batches, which must never wait behind slow work.
    case log
    /// Short work that the log may wait for: preparing segments and reading entries back.
    case background
    /// Long work that the log does not wait for, such as removing snapshots.
    case bulk
}

/// A sequence of disk steps that runs in order and stops at the first failure.
public struct DiskOperation: Equatable, Sendable {
    /// The ID that identifies the operation in its `DiskCompletion`.
    public var id: UInt64
    /// The lane that runs the operation.
    public var lane: DiskLane
    /// The steps, in execution order.
    public var steps: [DiskStep]

    /// Creates an operation.
    public init(id: UInt64, lane: DiskLane, steps: [DiskStep]) {
        self.id = id
        self.lane = lane
        self.steps = steps
    }

    /// Runs the steps on a disk, and returns the result.
    public func perform(on disk: inout some Disk) -> DiskCompletion {
        var buffers: [[UInt8]] = []
        do throws(DiskError) {
            for step in steps {
                switch step {
                case .create(let file, let byteCount):
                    try disk.create(file, byteCount: byteCount)
                case .allocate(let file, let byteCount):
                    try disk.allocate(file, byteCount: byteCount)
                case .write(let file, let offset, let bytes):
                    try disk.write(file, offset: offset, bytes: bytes)
                case .sync(let file): try disk.sync(file)
                case .read(let file, let offset, let byteCount):
                    buffers.append(try disk.read(file, offset: offset, byteCount: byteCount))
                case .rename(let file, let name): try disk.rename(file, to: name)
                case .remove(let file): try disk.remove(file)
                case .syncDirectory: try disk.syncDirectory()
                case .removeSnapshots(let last, let kept):
                    for index in try disk.list().compactMap(SnapshotName.index)
                    where index <= last && !kept.contains(index) {
                        try disk.remove(SnapshotName.file(index))
                    }
                }
            }
            return DiskCompletion(operation: id, result: .success(buffers))
        } catch {
            return DiskCompletion(operation: id, result: .failure(error))
        }
    }
}

/// The result of a `DiskOperation`.
public struct DiskCompletion: Equatable, Sendable {
    /// The ID of the operation.
    public var operation: UInt64
    /// One buffer per read step, or the first error.
    public var result: Result<[[UInt8]], DiskError>

    /// Creates a completion.
    public init(operation: UInt64, result: Result<[[UInt8]], DiskError>) {
        self.operation = operation
        self.result = result
    }
}

extension Disk {
    /// Replaces a small file atomically and durably.
    mutating func replace(_ file: String, with bytes: [UInt8]) throws(LogError) {
        let replacing = DiskOperation(
            id: 0, lane: .log, steps: DiskStep.replacing(file, with: bytes))
        if case .failure(let error) = replacing.perform(on: &self).result { throw .disk(error) }
    }

    /// Reads all of a small file, or returns nil if it does not exist.
    package mutating func contents(of file: String) throws(LogError) -> [UInt8]? {
        do throws(DiskError) {
            guard let size = try byteCount(of: file) else { return nil }
            return try read(file, offset: 0, byteCount: size)
        } catch {
            throw .disk(error)
        }
    }
}
