import MartletDurableLog

/// An in-memory disk with a volatile and a durable image.
///
/// A crash keeps, drops or corrupts each unsynced sector independently. File names become durable
/// only when the directory is synced.
public struct MemoryDisk: Disk, Sendable {
    struct File: Sendable {
        var volatile: [UInt8] = []
        var durable: [UInt8] = []
    }
    private var files: [Int: File] = [:]
    private var names: [String: Int] = [:]
    private var durableNames: [String: Int] = [:]
    private var nextFile = 0
    /// The number of mutating calls so far.
    public private(set) var callCount = 0
    /// The number of mutating calls that succeed. All later ones fail.
    public var failAtCall = Int.max
    /// The limit on the total size of all files. Bytes that are already allocated stay writable.
    public var capacity = Int.max
    /// The total size of all files.
    public var usedBytes: Int { names.values.reduce(0) { $0 + files[$1]!.volatile.count } }

    /// An empty disk.
    public init() {}

    private mutating func call(_ name: String, _ file: String) throws(DiskError) {
        callCount += 1
        if callCount > failAtCall {
            throw DiskError(kind: .system(5), call: name, file: file, reason: "planted")
        }
    }

    private func missing(_ call: String, _ file: String) -> DiskError {
        DiskError(kind: .missing, call: call, file: file, reason: "no such file")
    }

    private func noSpace(_ call: String, _ file: String) -> DiskError {
        DiskError(kind: .noSpace, call: call, file: file, reason: "no space left on device")
    }

    /// See `Disk.list`.
    public mutating func list() throws(DiskError) -> [String] { names.keys.sorted() }

    /// See `Disk.byteCount`.
    public mutating func byteCount(of file: String) throws(DiskError) -> Int? {
        names[file].map { files[$0]!.volatile.count }
    }

    /// See `Disk.read`.
    public mutating func read(_ file: String, offset: Int, byteCount: Int) throws(DiskError)
        -> [UInt8]
    {
        guard let id = names[file] else { throw missing("read", file) }
        let bytes = files[id]!.volatile
        guard offset + byteCount <= bytes.count else {
            throw DiskError(kind: .tooShort, call: "read", file: file, reason: "short")
        }
        return Array(bytes[offset..<offset + byteCount])
    }

    /// See `Disk.create`.
    public mutating func create(_ file: String, byteCount: Int) throws(DiskError) {
        try call("create", file)
        let former = names[file].map { files[$0]!.volatile.count } ?? 0
        guard byteCount == former || byteCount <= capacity - usedBytes + former else {
            throw noSpace("create", file)
        }
        nextFile += 1
        let zeroes = [UInt8](repeating: 0, count: byteCount)
        files[nextFile] = File(volatile: zeroes, durable: zeroes)
        names[file] = nextFile
    }

    /// See `Disk.write`.
    public mutating func write(_ file: String, offset: Int, bytes: [UInt8]) throws(DiskError) {
        if names[file] == nil {
            nextFile += 1
            files[nextFile] = File()
            names[file] = nextFile
        }
        let id = names[file]!
        let end = offset + bytes.count
        let size = files[id]!.volatile.count
        guard end <= size || end - size <= capacity - usedBytes else {
            throw noSpace("write", file)
        }
        if size < end {
            files[id]!.volatile += [UInt8](repeating: 0, count: end - files[id]!.volatile.count)
        }
        files[id]!.volatile.replaceSubrange(offset..<end, with: bytes)
        try call("write", file)
    }

    /// See `Disk.sync`.
    public mutating func sync(_ file: String) throws(DiskError) {
        try call("sync", file)
        guard let id = names[file] else { throw missing("sync", file) }
        files[id]!.durable = files[id]!.volatile
    }

    /// See `Disk.rename`.
    public mutating func rename(_ file: String, to name: String) throws(DiskError) {
        try call("rename", file)
        guard let id = names.removeValue(forKey: file) else { throw missing("rename", file) }
        names[name] = id
    }

    /// See `Disk.remove`.
    public mutating func remove(_ file: String) throws(DiskError) {
        try call("remove", file)
        names[file] = nil
    }

    /// See `Disk.syncDirectory`.
    public mutating func syncDirectory() throws(DiskError) {
        try call("sync directory", ".")
        durableNames = names
    }

    /// Simulates a power failure.
    public mutating func crash(random: inout some RandomNumberGenerator) {
        names = durableNames
        for (_, id) in names {
            var file = files[id]!
            var image = file.durable
            if file.volatile.count > image.count {
                image += [UInt8](repeating: 0, count: file.volatile.count - image.count)
            }
            for start in stride(from: 0, to: file.volatile.count, by: 512) {
                let sector = start..<min(start + 512, file.volatile.count)
                guard file.volatile[sector] != image[sector] else { continue }
                switch UInt8.random(in: 0..<3, using: &random) {
                case 0: image.replaceSubrange(sector, with: file.volatile[sector])
                case 1: break
                default:
                    for position in sector {
                        image[position] = .random(in: 0...255, using: &random)
                    }
                }
            }
            file.volatile = image
            file.durable = image
            files[id] = file
        }
        failAtCall = .max
    }

    /// Flips a bit in both images of a file.
    public mutating func flipBit(in file: String, at offset: Int) {
        let id = names[file]!
        files[id]!.volatile[offset] ^= 0x10
        files[id]!.durable[offset] ^= 0x10
    }

    /// Truncates both images of a file.
    public mutating func cut(_ file: String, to byteCount: Int) {
        let id = names[file]!
        files[id]!.volatile.removeLast(files[id]!.volatile.count - byteCount)
        files[id]!.durable = files[id]!.volatile
    }

    /// Removes a file from both images.
    public mutating func drop(_ file: String) {
        names[file] = nil
        durableNames[file] = nil
    }
}
