import CMartletLZ4
import MartletByteCoding

/// Names of snapshot files: `snap-` and the index in sixteen hexadecimal digits.
public enum SnapshotName {
    private static let prefix = "snap-"
    /// A snapshot that is still being received from a leader.
    public static let incoming = "incoming.tmp"
    /// A snapshot of the member's own state that is still being written.
    public static let outgoing = "snapshot.tmp"

    /// The name of the snapshot that ends at `index`.
    public static func file(_ index: UInt64) -> String {
        let digits = String(index, radix: 16)
        return prefix + String(repeating: "0", count: 16 - digits.count) + digits
    }

    /// Returns the index in a snapshot's file name, or nil for any other name.
    public static func index(_ file: String) -> UInt64? {
        guard file.hasPrefix(prefix), file.utf8.count == prefix.utf8.count + 16 else { return nil }
        return UInt64(file.dropFirst(prefix.count), radix: 16)
    }
}

/// The snapshot container: a header, LZ4 frames of about 1 MiB, and a footer. Each part has a
/// CRC-32C that continues from the previous part. The file is zero-padded to a multiple of 512
/// bytes, which is how etcd's tools detect the SHA-256 that follows a downloaded snapshot.
enum SnapshotFormat {
    static let version: UInt32 = 2
    static let magic: [UInt8] = Array("MARTSNP\n".utf8)
    /// The maximum content size of a frame, so that a damaged length cannot cause a huge
    /// allocation.
    static let maxFrameContentBytes = 16 << 20
    static let frameHeaderByteCount = 12
    static let fixedHeaderByteCount = 48
    static let paddingUnit = 512
}

/// The reason that a file cannot be read as a snapshot.
public enum SnapshotError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The file has another format version.
    case unsupportedVersion(UInt32)
    /// The snapshot belongs to another cluster.
    case foreign(clusterID: UInt64)
    /// The part at this offset fails verification.
    case corrupt(offset: Int, reason: String)
    /// The file ends before its footer and padding are complete.
    case truncated(byteCount: Int)

    /// The error text, worded to follow the file name.
    public var description: String {
        switch self {
        case .unsupportedVersion(let found):
            """
            has snapshot version \(found), but this release reads \(SnapshotFormat.version); use \
            the release that wrote it
            """
        case .foreign(let clusterID): "belongs to cluster \(String(clusterID, radix: 16))"
        case .corrupt(let offset, let reason): "is damaged at byte \(offset): \(reason)"
        case .truncated(let byteCount): "is truncated after \(byteCount) bytes"
        }
    }
}

/// Encodes a snapshot's content into the container format, piece by piece.
public struct SnapshotFileWriter: Sendable {
    private var rollingChecksum: UInt32 = 0
    private var contentByteCount: UInt64 = 0
    private var fileByteCount = 0

    /// Creates a writer.
    public init() {}

    /// Returns the file's header.
    public mutating func header(base: LogBase, clusterID: UInt64) -> [UInt8] {
        var bytes = SnapshotFormat.magic
        bytes.append(littleEndian: SnapshotFormat.version)
        bytes.append(littleEndian: clusterID)
        bytes.append(littleEndian: base.index)
        bytes.append(littleEndian: base.term)
        bytes.append(littleEndian: base.chain)
        bytes.append(littleEndian: UInt32(base.configuration.count))
        bytes += base.configuration
        return appendingChecksum(bytes)
    }

    /// Encodes content as one frame, or as several if it exceeds the maximum frame size.
    public mutating func frames(_ content: [UInt8]) -> [UInt8] {
        guard content.count > SnapshotFormat.maxFrameContentBytes else { return frame(content) }
        var bytes: [UInt8] = []
        for start in stride(from: 0, to: content.count, by: SnapshotFormat.maxFrameContentBytes) {
            let end = min(start + SnapshotFormat.maxFrameContentBytes, content.count)
            bytes += frame([UInt8](content[start..<end]))
        }
        return bytes
    }

    private mutating func frame(_ content: [UInt8]) -> [UInt8] {
        precondition(!content.isEmpty, "a frame must not be empty, because that marks the footer")
        contentByteCount += UInt64(content.count)
        let compressed = LZ4.compress(content)
        var bytes: [UInt8] = []
        bytes.reserveCapacity(compressed.count + SnapshotFormat.frameHeaderByteCount)
        bytes.append(littleEndian: UInt32(compressed.count))
        bytes.append(littleEndian: UInt32(content.count))
        bytes += compressed
        return appendingChecksum(bytes)
    }

    /// Returns the file's footer and padding.
    public mutating func end() -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: UInt32(0))
        bytes.append(littleEndian: UInt32(0))
        bytes.append(littleEndian: contentByteCount)
        let end = appendingChecksum(bytes)
        let padding =
            (SnapshotFormat.paddingUnit - fileByteCount % SnapshotFormat.paddingUnit)
            % SnapshotFormat.paddingUnit
        return end + [UInt8](repeating: 0, count: padding)
    }

    /// Appends a checksum that continues the previous one, which detects missing and reordered
    /// parts.
    private mutating func appendingChecksum(_ part: [UInt8]) -> [UInt8] {
        rollingChecksum = CRC32C.checksum(part, seed: rollingChecksum)
        var bytes = part
        bytes.append(littleEndian: rollingChecksum)
        fileByteCount += bytes.count
        return bytes
    }
}

/// Decodes a snapshot file from pieces of any size.
public struct SnapshotFileReader: Sendable {
    private enum Stage {
        case header
        case frames
        case ended
    }
    private let clusterID: UInt64
    private let decompresses: Bool
    private var stage = Stage.header
    private var buffer: [UInt8] = []
    private var consumed = 0
    private var rollingChecksum: UInt32 = 0
    private var contentByteCount: UInt64 = 0
    private var paddingByteCount = 0
    /// The log base in the header, or nil until the header has been read.
    public private(set) var base: LogBase?

    /// Creates a reader that accepts only snapshots of this cluster.
    ///
    /// - Parameter decompresses: If false, the reader only verifies the checksums, and yields no
    ///   content.
    public init(clusterID: UInt64, decompresses: Bool = true) {
        self.clusterID = clusterID
        self.decompresses = decompresses
    }

    /// Consumes more of the file, and passes the content of each complete frame to `sink` in order.
    public mutating func feed(
        _ bytes: [UInt8], sink: (inout [UInt8]) throws(SnapshotError) -> Void
    ) throws(SnapshotError) {
        buffer += bytes
        var offset = 0
        while let next = try part(at: offset, sink: sink) { offset = next }
        consumed += offset
        buffer.removeFirst(offset)
    }

    /// Checks that the file is complete. Call this after the last byte.
    public func finish() throws(SnapshotError) {
        guard stage == .ended, consumed % SnapshotFormat.paddingUnit == 0 else {
            throw .truncated(byteCount: consumed + buffer.count)
        }
    }

    private mutating func part(
        at offset: Int, sink: (inout [UInt8]) throws(SnapshotError) -> Void
    ) throws(SnapshotError) -> Int? {
        switch stage {
        case .header: return try header(at: offset)
        case .frames: return try frame(at: offset, sink: sink)
        case .ended:
            let rest = buffer[offset...]
            paddingByteCount += rest.count
            guard rest.allSatisfy({ $0 == 0 }), paddingByteCount < SnapshotFormat.paddingUnit else {
                throw .corrupt(
                    offset: consumed + offset, reason: "unexpected data follows the footer")
            }
            return rest.isEmpty ? nil : buffer.count
        }
    }

    private mutating func header(at offset: Int) throws(SnapshotError) -> Int? {
        let fixed = SnapshotFormat.fixedHeaderByteCount
        guard buffer.count - offset >= fixed else { return nil }
        guard Array(buffer[offset..<offset + 8]) == SnapshotFormat.magic else {
            throw .corrupt(
                offset: consumed + offset, reason: "it does not start with a snapshot header")
        }
        let length = Int(buffer.integer(UInt32.self, at: offset + 44))
        guard length <= SnapshotFormat.maxFrameContentBytes else {
            throw .corrupt(offset: consumed + offset, reason: "its configuration is too long")
        }
        let end = offset + fixed + length
        guard buffer.count >= end + 4 else { return nil }
        try verify(offset..<end)
        // Check the version after the checksum, so that damage is not reported as an unknown
        // version.
        let version = buffer.integer(UInt32.self, at: offset + 8)
        guard version == SnapshotFormat.version else { throw .unsupportedVersion(version) }
        let cluster = buffer.integer(UInt64.self, at: offset + 12)
        guard cluster == clusterID else { throw .foreign(clusterID: cluster) }
        base = LogBase(
            index: buffer.integer(UInt64.self, at: offset + 20),
            term: buffer.integer(UInt64.self, at: offset + 28),
            chain: buffer.integer(UInt64.self, at: offset + 36),
            configuration: Array(buffer[offset + fixed..<end]))
        stage = .frames
        return end + 4
    }

    private mutating func frame(
        at offset: Int, sink: (inout [UInt8]) throws(SnapshotError) -> Void
    ) throws(SnapshotError) -> Int? {
        guard buffer.count - offset >= 8 else { return nil }
        let compressed = Int(buffer.integer(UInt32.self, at: offset))
        let content = Int(buffer.integer(UInt32.self, at: offset + 4))
        if compressed == 0 { return try end(at: offset) }
        guard content <= SnapshotFormat.maxFrameContentBytes,
            compressed <= SnapshotFormat.maxFrameContentBytes * 2
        else {
            throw .corrupt(offset: consumed + offset, reason: "a frame is too long")
        }
        let end = offset + 8 + compressed
        guard buffer.count >= end + 4 else { return nil }
        try verify(offset..<end)
        contentByteCount += UInt64(content)
        guard decompresses else { return end + 4 }
        guard var bytes = LZ4.decompress(buffer[offset + 8..<end], byteCount: content) else {
            throw .corrupt(offset: consumed + offset, reason: "a frame cannot be decompressed")
        }
        try sink(&bytes)
        return end + 4
    }

    private mutating func end(at offset: Int) throws(SnapshotError) -> Int? {
        let end = offset + 16
        guard buffer.count >= end + 4 else { return nil }
        try verify(offset..<end)
        guard buffer.integer(UInt64.self, at: offset + 8) == contentByteCount else {
            throw .corrupt(offset: consumed + offset, reason: "content is missing")
        }
        stage = .ended
        return end + 4
    }

    private mutating func verify(_ part: Range<Int>) throws(SnapshotError) {
        rollingChecksum = CRC32C.checksum(buffer[part], seed: rollingChecksum)
        guard buffer.integer(UInt32.self, at: part.upperBound) == rollingChecksum else {
            throw .corrupt(
                offset: consumed + part.lowerBound, reason: "a checksum does not match")
        }
    }
}

/// liblz4's frame format, whole buffers at a time.
enum LZ4 {
    static func compress(_ content: [UInt8]) -> [UInt8] {
        let bound = LZ4F_compressFrameBound(content.count, nil)
        // The library writes at most `bound` bytes and reads exactly `content.count`.
        return [UInt8](unsafeUninitializedCapacity: bound) { target, count in
            content.withUnsafeBytes { source in
                let written = LZ4F_compressFrame(
                    target.baseAddress, bound, source.baseAddress, source.count, nil)
                precondition(
                    LZ4F_isError(written) == 0,
                    "LZ4 compression failed although the buffer has the size of its bound")
                count = written
            }
        }
    }

    /// Decompresses a frame, or returns nil unless it yields exactly `byteCount` bytes.
    static func decompress(_ compressed: ArraySlice<UInt8>, byteCount: Int) -> [UInt8]? {
        var context: OpaquePointer?
        guard LZ4F_isError(LZ4F_createDecompressionContext(&context, UInt32(LZ4F_VERSION))) == 0
        else { return nil }
        defer { LZ4F_freeDecompressionContext(context) }
        var isComplete = false
        // liblz4 stays within both sizes, and `count` tracks the bytes that it has initialized.
        let content = [UInt8](unsafeUninitializedCapacity: byteCount) { target, count in
            compressed.withUnsafeBytes { source in
                var read = 0
                while read < source.count {
                    var sourceSize = source.count - read
                    var targetSize = byteCount - count
                    let hint = LZ4F_decompress(
                        context, target.baseAddress.map { $0 + count }, &targetSize,
                        source.baseAddress! + read, &sourceSize, nil)
                    read += sourceSize
                    count += targetSize
                    if LZ4F_isError(hint) != 0 { return }
                    if hint == 0 {
                        isComplete = read == source.count
                        return
                    }
                    if sourceSize == 0, targetSize == 0 { return }
                }
            }
        }
        return isComplete && content.count == byteCount ? content : nil
    }
}
