import MartletByteCoding

/// The layout of a segment: a header sector, followed by sector-aligned batches.
enum LogFormat {
    static let version: UInt32 = 2
    /// The alignment of batches. For a disk with larger sectors, see `BatchFrame.pad`.
    static let sectorByteCount = 512
    static let segmentMagic: [UInt8] = Array("MARTLOG\n".utf8)
    static let batchMagic: UInt32 = 0x3142_4C4D  // "MLB1"
    static let batchHeaderByteCount = 24
    static let batchTrailerByteCount = 36
    /// The upper bound on indexes, terms, and batch, segment and epoch numbers. Real values never
    /// approach it, and it ensures that incrementing a value read from disk cannot overflow.
    static let maxNumber: UInt64 = 1 << 62

    static func roundUpToSector(_ count: Int) -> Int {
        (count + sectorByteCount - 1) / sectorByteCount * sectorByteCount
    }

    /// Returns the checksum seed of a segment. It includes the segment number, so that a
    /// misdirected write fails verification, and the random directory ID, so that a client cannot
    /// forge a valid batch inside a value.
    static func seed(segment: UInt64, directory: DirectoryID) -> UInt32 {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: segment)
        bytes.append(littleEndian: directory.high)
        bytes.append(littleEndian: directory.low)
        return CRC32C.checksum(bytes)
    }
}

/// Names of segment files: `log-` and sixteen hexadecimal digits.
package enum SegmentName {
    private static let prefix = "log-"

    package static func file(_ number: UInt64) -> String {
        let digits = String(number, radix: 16)
        return prefix + String(repeating: "0", count: 16 - digits.count) + digits
    }

    package static func number(_ file: String) -> UInt64? {
        guard file.hasPrefix(prefix), file.utf8.count == prefix.utf8.count + 16 else { return nil }
        return UInt64(file.dropFirst(prefix.count), radix: 16)
    }
}

/// The first sector of a segment.
struct SegmentHeader: Equatable {
    var number: UInt64
    var epoch: UInt64
    var identity: DirectoryIdentity
    /// The size of the file, which lets recovery detect truncation.
    var byteCount: UInt64

    func encoded() -> [UInt8] {
        var bytes = LogFormat.segmentMagic
        bytes.reserveCapacity(LogFormat.sectorByteCount)
        bytes.append(littleEndian: LogFormat.version)
        bytes.append(littleEndian: number)
        bytes.append(littleEndian: epoch)
        bytes.append(littleEndian: identity.clusterID)
        bytes.append(littleEndian: identity.memberID)
        bytes.append(littleEndian: identity.directoryID.high)
        bytes.append(littleEndian: identity.directoryID.low)
        bytes.append(littleEndian: byteCount)
        bytes.append(littleEndian: CRC32C.checksum(bytes))
        bytes += [UInt8](repeating: 0, count: LogFormat.sectorByteCount - bytes.count)
        return bytes
    }

    enum ParseResult: Equatable {
        case header(SegmentHeader)
        case blank
        case otherVersion(UInt32)
        case invalid
    }

    static func parse(_ bytes: [UInt8]) -> ParseResult {
        let sector = bytes.prefix(LogFormat.sectorByteCount)
        if sector.allSatisfy({ $0 == 0 }) { return .blank }
        guard sector.count == LogFormat.sectorByteCount,
            Array(sector.prefix(8)) == LogFormat.segmentMagic
        else { return .invalid }
        let length = 8 + 4 + 7 * 8
        guard
            bytes.integer(UInt32.self, at: length) == CRC32C.checksum(sector.prefix(length))
        else { return .invalid }
        let version = bytes.integer(UInt32.self, at: 8)
        guard version == LogFormat.version else { return .otherVersion(version) }
        return .header(
            SegmentHeader(
                number: bytes.integer(UInt64.self, at: 12),
                epoch: bytes.integer(UInt64.self, at: 20),
                identity: DirectoryIdentity(
                    clusterID: bytes.integer(UInt64.self, at: 28),
                    memberID: bytes.integer(UInt64.self, at: 36),
                    directoryID: DirectoryID(
                        high: bytes.integer(UInt64.self, at: 44),
                        low: bytes.integer(UInt64.self, at: 52))),
                byteCount: bytes.integer(UInt64.self, at: 60)))
    }
}

/// A record of a batch.
package enum LogRecord: Equatable {
    case vote(RecordedVote)
    case truncation(UInt64)
    case entry(LogEntry)
    case compaction(LogBase)
    case reset(LogBase)
}

extension LogRecord {
    /// The largest index or term in the record.
    var largestNumber: UInt64 {
        switch self {
        case .vote(let vote): vote.term
        case .truncation(let index): index
        case .entry(let entry): max(entry.index, entry.term)
        case .compaction(let base), .reset(let base): max(base.index, base.term)
        }
    }
}

/// Builds the encoding of a batch, and parses encoded batches.
struct BatchFrame {
    private enum Tag {
        static let vote: UInt8 = 1
        static let truncation: UInt8 = 2
        static let entry: UInt8 = 3
        static let compaction: UInt8 = 4
        static let reset: UInt8 = 5
    }

    /// A placeholder for the header, followed by the payload.
    private var bytes: [UInt8] = []

    /// Creates an empty batch.
    ///
    /// - Parameter expectedByteCount: The capacity to reserve, because growing the buffer copies
    ///   it.
    init(expectedByteCount: Int = 0) {
        bytes.reserveCapacity(expectedByteCount)
        bytes += repeatElement(0, count: LogFormat.batchHeaderByteCount)
    }

    var payloadByteCount: Int { bytes.count - LogFormat.batchHeaderByteCount }
    var isEmpty: Bool { payloadByteCount == 0 }
    /// Size on disk, padded to whole sectors.
    var byteCount: Int {
        LogFormat.roundUpToSector(bytes.count + LogFormat.batchTrailerByteCount)
    }

    mutating func append(vote: RecordedVote) {
        bytes.append(Tag.vote)
        bytes.append(littleEndian: vote.term)
        bytes.append(littleEndian: vote.vote)
    }

    mutating func append(truncation: UInt64) {
        bytes.append(Tag.truncation)
        bytes.append(littleEndian: truncation)
    }

    mutating func append(entry: borrowing LogEntry) {
        let index = entry.index
        let term = entry.term
        // Append once; five separate appends cost 400 more instructions.
        entry.bytes.withUnsafeBytes { content in
            let byteCount = LogEntry.recordByteCount(content.count)
            ByteWriter.append(byteCount: byteCount, to: &bytes) { buffer in
                buffer.write(Tag.entry)
                buffer.write(index)
                buffer.write(term)
                buffer.write(UInt32(content.count))
                buffer.write(content)
            }
        }
    }

    mutating func append(compaction base: LogBase) { append(base, tag: Tag.compaction) }

    mutating func append(reset base: LogBase) { append(base, tag: Tag.reset) }

    /// Appends a vote and a compaction record.
    mutating func appendState(vote: RecordedVote, base: LogBase) {
        append(vote: vote)
        append(compaction: base)
    }

    /// Prepends the records that start every segment. The truncation discards nothing; it tells
    /// recovery how far the earlier segments reached.
    mutating func prependState(vote: RecordedVote, base: LogBase, lastIndex: UInt64) {
        var whole = BatchFrame()
        whole.appendState(vote: vote, base: base)
        whole.append(truncation: lastIndex)
        whole.bytes += bytes.dropFirst(LogFormat.batchHeaderByteCount)
        self = whole
    }

    /// Repeats the current vote until the frame has this size on disk, a multiple of 512 bytes.
    /// Zeroes cannot do that, because recovery expects the next batch within 512 bytes.
    mutating func pad(to paddedByteCount: Int, repeating vote: RecordedVote) {
        guard byteCount < paddedByteCount else { return }
        let recordByteCount = 17
        let missing = paddedByteCount - LogFormat.batchTrailerByteCount - bytes.count
        bytes.reserveCapacity(paddedByteCount)
        bytes.append(byteCount: missing - missing % recordByteCount) { space in
            space[0] = Tag.vote
            space.store(littleEndian: vote.term, at: 1)
            space.store(littleEndian: vote.vote, at: 9)
            // Every small batch needs hundreds of copies, which doubling makes in a few steps.
            var filled = recordByteCount
            while filled < space.count {
                let count = min(filled, space.count - filled)
                UnsafeMutableRawBufferPointer(rebasing: space[filled...])
                    .copyMemory(from: .init(rebasing: space[..<count]))
                filled += count
            }
            return filled
        }
    }

    private mutating func append(_ base: LogBase, tag: UInt8) {
        bytes.append(tag)
        bytes.append(littleEndian: base.index)
        bytes.append(littleEndian: base.term)
        bytes.append(littleEndian: base.chain)
        bytes.append(lengthPrefixed: base.configuration)
    }

    /// Finishes the frame in place, because a batch may have megabytes, and returns it padded to
    /// whole sectors.
    mutating func seal(
        seed: UInt32, epoch: UInt64, batchNumber: UInt64, syncedSegment: UInt64,
        syncedOffset: UInt64, commitIndex: UInt64
    ) -> [UInt8] {
        let payloadLength = UInt32(payloadByteCount)
        let paddedByteCount = byteCount
        var frame: [UInt8] = []
        swap(&frame, &bytes)
        frame.reserveCapacity(paddedByteCount)
        frame.store(littleEndian: LogFormat.batchMagic, at: 0)
        frame.store(littleEndian: payloadLength, at: 4)
        frame.store(littleEndian: batchNumber, at: 8)
        frame.store(littleEndian: epoch, at: 16)
        frame.append(littleEndian: batchNumber)
        frame.append(littleEndian: syncedSegment)
        frame.append(littleEndian: syncedOffset)
        frame.append(littleEndian: commitIndex)
        frame.append(littleEndian: CRC32C.checksum(frame, seed: seed))
        frame += repeatElement(0, count: paddedByteCount - frame.count)
        return frame
    }

    /// A verified frame in a buffer.
    struct Parsed: Equatable {
        var payload: Range<Int>
        var batchNumber: UInt64
        var epoch: UInt64
        var syncedSegment: UInt64
        var syncedOffset: UInt64
        var commitIndex: UInt64
        var byteCount: Int

        /// The sync watermark: the position up to which the log was synced when this batch was
        /// written. The stored values are untrusted, so the offset is clamped.
        var syncWatermark: (segment: UInt64, offset: Int) {
            (syncedSegment, Int(clamping: syncedOffset))
        }

        /// Decodes the records in order, without the repetitions of a vote. Throws if one is
        /// malformed despite the valid checksum.
        func records(in buffer: [UInt8]) throws(MalformedBytes) -> [LogRecord] {
            try buffer[payload].parsed { reader throws(MalformedBytes) in
                var records: [LogRecord] = []
                var lastVote: RecordedVote?
                while reader.remaining > 0 {
                    let record = try BatchFrame.record(&reader)
                    if case .vote(let vote) = record {
                        if vote == lastVote { continue }
                        lastVote = vote
                    }
                    records.append(record)
                }
                return records
            }
        }
    }

    /// Returns the unverified number in the batch header at `offset`, or nil if the magic is
    /// absent.
    static func batchNumber(in buffer: [UInt8], at offset: Int) -> UInt64? {
        guard buffer.count - offset >= LogFormat.batchHeaderByteCount,
            buffer.integer(UInt32.self, at: offset) == LogFormat.batchMagic
        else { return nil }
        return buffer.integer(UInt64.self, at: offset + 8)
    }

    /// Parses the frame at an offset of a segment, or returns nil if it fails verification.
    static func parse(_ buffer: [UInt8], at offset: Int, seed: UInt32) -> Parsed? {
        let header = LogFormat.batchHeaderByteCount
        let trailer = LogFormat.batchTrailerByteCount
        guard buffer.count - offset >= header + trailer,
            buffer.integer(UInt32.self, at: offset) == LogFormat.batchMagic
        else { return nil }
        let payloadLength = Int(buffer.integer(UInt32.self, at: offset + 4))
        guard buffer.count - offset >= header + trailer + payloadLength else { return nil }
        let end = offset + header + payloadLength
        let checksummed = offset..<end + trailer - 4
        // The guard above ensures that `checksummed` is in bounds.
        let checksum = buffer.withUnsafeBytes { bytes in
            CRC32C.extend(
                seed,
                over: UnsafeRawBufferPointer(rebasing: bytes[checksummed]))
        }
        guard checksum == buffer.integer(UInt32.self, at: end + trailer - 4),
            buffer.integer(UInt64.self, at: offset + 8)
                == buffer.integer(UInt64.self, at: end)
        else { return nil }
        return Parsed(
            payload: offset + header..<end,
            batchNumber: buffer.integer(UInt64.self, at: end),
            epoch: buffer.integer(UInt64.self, at: offset + 16),
            syncedSegment: buffer.integer(UInt64.self, at: end + 8),
            syncedOffset: buffer.integer(UInt64.self, at: end + 16),
            commitIndex: buffer.integer(UInt64.self, at: end + 24),
            byteCount: LogFormat.roundUpToSector(header + payloadLength + trailer))
    }

    private static func record(_ reader: inout ByteReader) throws(MalformedBytes) -> LogRecord {
        switch try reader.integer(UInt8.self) {
        case Tag.vote:
            return .vote(RecordedVote(term: try reader.integer(), vote: try reader.integer()))
        case Tag.truncation: return .truncation(try reader.integer())
        case Tag.entry:
            return .entry(
                LogEntry(
                    index: try reader.integer(), term: try reader.integer(),
                    bytes: [UInt8](try reader.lengthPrefixed())))
        case Tag.compaction: return .compaction(try base(&reader))
        case Tag.reset: return .reset(try base(&reader))
        case let other: throw MalformedBytes("unknown record \(other)")
        }
    }

    private static func base(_ reader: inout ByteReader) throws(MalformedBytes) -> LogBase {
        LogBase(
            index: try reader.integer(), term: try reader.integer(), chain: try reader.integer(),
            configuration: [UInt8](try reader.lengthPrefixed()))
    }
}
