import MartletByteCoding
import MartletDurableLog
import MartletTestSupport

/// A log directory encoded as one byte string. Each segment is stored without its trailing zeroes,
/// prefixed with the number of remaining sectors.
///
/// This type implements the layout of `docs/internals/storage-format.md` independently, so that it
/// can repair checksums after a mutation and reach the code that they guard.
struct LogImage {
    static let sectorBytes = 512
    /// The size is fixed, so that a mutation never has to adjust the segment headers.
    static let segmentBytes = 16 << 10
    static let maximumSegments = 4

    /// The contents of the segments, starting with segment 1.
    var segments: [[UInt8]] = []

    static let identity = DirectoryIdentity(
        clusterID: 7, memberID: 1, directoryID: DirectoryID(high: 13, low: 17))

    static var settings: DurableLogSettings {
        var settings = DurableLogSettings()
        settings.segmentByteCount = segmentBytes
        settings.maxBatchPayloadBytes = 2 << 10
        return settings
    }

    init(_ bytes: [UInt8]) {
        var rest = bytes[...]
        while let sectors = rest.popFirst(), segments.count < Self.maximumSegments {
            let content = rest.prefix(Int(sectors % 33) * Self.sectorBytes)
            rest = rest.dropFirst(content.count)
            segments.append(Array(content))
        }
    }

    init(_ disk: inout MemoryDisk) {
        while let bytes = try? disk.bytes(of: Self.file(segments.count)) { segments.append(bytes) }
    }

    static func file(_ position: Int) -> String {
        "log-" + String(repeating: "0", count: 15) + "\(position + 1)"
    }

    var bytes: [UInt8] {
        segments.flatMap { segment -> [UInt8] in
            let used = segment.lastIndex { $0 != 0 }.map { $0 + 1 } ?? 0
            let sectors = (used + Self.sectorBytes - 1) / Self.sectorBytes
            let content = segment.prefix(sectors * Self.sectorBytes)
            let padding = sectors * Self.sectorBytes - content.count
            return [UInt8(sectors)] + content + [UInt8](repeating: 0, count: padding)
        }
    }

    /// Returns a disk on which the whole directory is durable.
    func disk() -> MemoryDisk {
        var disk = MemoryDisk()
        for (position, segment) in segments.enumerated() {
            let padding = max(0, Self.segmentBytes - segment.count)
            let whole = segment + [UInt8](repeating: 0, count: padding)
            disk.put(Self.file(position), whole)
        }
        return disk
    }

    // MARK: Batches

    /// The location and contents of a batch.
    struct Batch {
        var segment: Int
        var offset: Int
        var payload: [UInt8]
        var number: UInt64
        var epoch: UInt64
        var syncedSegment: UInt64
        var syncedOffset: UInt64
        var commitIndex: UInt64

        var sectorCount: Int { (24 + payload.count + 36 + 511) / 512 }
        var end: Int { offset + sectorCount * sectorBytes }

        /// Encodes the batch with a correct checksum.
        func sealed() -> [UInt8] {
            var frame: [UInt8] = []
            frame.append(littleEndian: UInt32(0x3142_4C4D))
            frame.append(littleEndian: UInt32(payload.count))
            frame.append(littleEndian: number)
            frame.append(littleEndian: epoch)
            frame += payload
            for value in [number, syncedSegment, syncedOffset, commitIndex] {
                frame.append(littleEndian: value)
            }
            frame.append(littleEndian: CRC32C.checksum(frame, seed: LogImage.seed(segment)))
            return frame + [UInt8](repeating: 0, count: sectorCount * sectorBytes - frame.count)
        }
    }

    static func seed(_ position: Int) -> UInt32 {
        var bytes: [UInt8] = []
        for value in [UInt64(position + 1), identity.directoryID.high, identity.directoryID.low] {
            bytes.append(littleEndian: value)
        }
        return CRC32C.checksum(bytes)
    }

    /// Returns the batch at an offset without verifying its checksum, or nil if its magic number or
    /// length is invalid.
    func batch(_ segment: Int, at offset: Int) -> Batch? {
        let bytes = segments[segment]
        guard bytes.count >= offset + 60, bytes.integer(UInt32.self, at: offset) == 0x3142_4C4D
        else { return nil }
        let count = Int(bytes.integer(UInt32.self, at: offset + 4))
        let end = offset + 24 + count
        guard bytes.count >= end + 36 else { return nil }
        return Batch(
            segment: segment, offset: offset, payload: Array(bytes[(offset + 24)..<end]),
            number: bytes.integer(UInt64.self, at: end),
            epoch: bytes.integer(UInt64.self, at: offset + 16),
            syncedSegment: bytes.integer(UInt64.self, at: end + 8),
            syncedOffset: bytes.integer(UInt64.self, at: end + 16),
            commitIndex: bytes.integer(UInt64.self, at: end + 24))
    }

    /// Whether a valid batch starts at or after a position. A real log has none after its recovered
    /// end, because at most one batch is unsynced at a time.
    func hasBatch(behind segment: Int, _ offset: Int) -> Bool {
        segments.indices.contains { number in
            guard number >= segment else { return false }
            let first = number == segment ? offset : 0
            return stride(from: first, to: segments[number].count, by: Self.sectorBytes)
                .contains { place in
                    guard let batch = batch(number, at: place) else { return false }
                    let frame = batch.sealed().prefix(24 + batch.payload.count + 36)
                    return segments[number][place...].starts(with: frame)
                }
        }
    }

    /// All batches, in order.
    func batches() -> [Batch] {
        var found: [Batch] = []
        for segment in segments.indices {
            var offset = Self.sectorBytes
            while let batch = batch(segment, at: offset) {
                found.append(batch)
                offset = batch.end
            }
        }
        return found
    }

    /// Replaces all batches. Each is appended to its segment until the segment is full.
    mutating func replace(_ batches: [Batch]) {
        for segment in segments.indices {
            var content = segments[segment].prefixArray(Self.sectorBytes)
            for batch in batches where batch.segment == segment {
                let frame = batch.sealed()
                guard content.count + frame.count <= Self.segmentBytes else { break }
                content += frame
            }
            segments[segment] = content
        }
    }

    /// Repairs the checksum of a segment's header.
    mutating func sealHeader(_ segment: Int) {
        guard segments[segment].count >= 72 else { return }
        let checksum = CRC32C.checksum(segments[segment].prefix(68))
        for position in 0..<4 {
            segments[segment][68 + position] = UInt8(truncatingIfNeeded: checksum >> (8 * position))
        }
    }
}

extension MemoryDisk {
    /// All bytes of a file.
    mutating func bytes(of file: String) throws(DiskError) -> [UInt8] {
        guard let size = try byteCount(of: file) else {
            throw DiskError(kind: .missing, call: "read", file: file, reason: "no such file")
        }
        return try read(file, offset: 0, byteCount: size)
    }

    /// Creates a durable file with these bytes.
    mutating func put(_ file: String, _ bytes: [UInt8]) {
        // These calls cannot fail, because a fresh disk has no injected faults.
        try? write(file, offset: 0, bytes: bytes)
        try? sync(file)
        try? syncDirectory()
    }
}
