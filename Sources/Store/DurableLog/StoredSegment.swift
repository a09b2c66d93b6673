/// A segment that recovery would read, and the parts of it that must be intact.
package struct StoredSegment: Equatable, Sendable {
    package let number: UInt64
    /// The size of the file, or nil for a recovered segment without a batch.
    package internal(set) var byteCount: Int?
    /// The ranges that synced batches fill without a gap. A restart can leave gaps between them.
    var runs: [Range<Int>] = []
    private var lastBatchOffset: Int = 0
    private var lastBatchNumber: UInt64 = 0

    init(number: UInt64, byteCount: Int? = nil) {
        self.number = number
        self.byteCount = byteCount
    }

    package var file: String { SegmentName.file(number) }
    package var hasBatches: Bool { !runs.isEmpty }

    /// Throws unless the file has the header of the last synced batch.
    package func checkLastBatch(on disk: inout some Disk) throws(LogError) {
        let header: [UInt8] = try disk.read(
            lastBatchOffset..<lastBatchOffset + LogFormat.batchHeaderByteCount, ofSegment: file)
        guard BatchFrame.batchNumber(in: header, at: 0) != lastBatchNumber else { return }
        throw .corrupt(
            file: file, offset: lastBatchOffset,
            reason: "it lacks a synced batch, so something may have replaced the file")
    }

    mutating func add(batch: Range<Int>, number: UInt64) {
        lastBatchOffset = batch.lowerBound
        lastBatchNumber = number
        if let last = runs.last, last.upperBound == batch.lowerBound {
            runs[runs.count - 1] = last.lowerBound..<batch.upperBound
        } else {
            runs.append(batch)
        }
    }
}

/// Reads a segment of a running log in pieces, and verifies its header and its batches.
package struct SegmentVerifier {
    private let file: String
    private let number: UInt64
    private let identity: DirectoryIdentity
    private let pieceBytes: Int
    private var isHeaderVerified: Bool = false
    private var unread: ArraySlice<Range<Int>>
    /// What has been read of the first batch that is not verified yet.
    private var buffer: [UInt8] = []

    package init(_ segment: StoredSegment, identity: DirectoryIdentity, pieceBytes: Int) {
        file = segment.file
        number = segment.number
        self.identity = identity
        self.pieceBytes = LogFormat.roundUpToSector(pieceBytes)
        unread = segment.runs[...]
    }

    /// Verifies the next piece, and returns whether more follow.
    package mutating func verifyPiece(on disk: inout some Disk) throws(LogError) -> Bool {
        if !isHeaderVerified { try verifyHeader(on: &disk) }
        guard let run = unread.popFirst() else { return false }
        let piece: Range<Int> = run.prefix(pieceBytes)
        buffer += try disk.read(piece, ofSegment: file)
        let seed: UInt32 = LogFormat.seed(segment: number, directory: identity.directoryID)
        var verified: Int = 0
        while let batch = BatchFrame.parse(buffer, at: verified, seed: seed) {
            verified += batch.byteCount
        }
        buffer.removeFirst(verified)
        if piece != run {
            unread.insert(piece.upperBound..<run.upperBound, at: unread.startIndex)
        } else if !buffer.isEmpty {
            throw .corrupt(
                file: file, offset: run.upperBound - buffer.count,
                reason: "a synced batch no longer matches its checksum")
        }
        return !unread.isEmpty
    }

    private mutating func verifyHeader(on disk: inout some Disk) throws(LogError) {
        let sector: [UInt8] = try disk.read(0..<LogFormat.sectorByteCount, ofSegment: file)
        guard case .header(let header) = SegmentHeader.parse(sector), header.number == number,
            header.identity == identity
        else { throw .corrupt(file: file, offset: 0, reason: "it has lost its header") }
        // The read fails if the file is shorter than its header declares.
        _ = try disk.read(Int(header.byteCount) - 1..<Int(header.byteCount), ofSegment: file)
        isHeaderVerified = true
    }
}

extension Disk {
    fileprivate mutating func read(_ range: Range<Int>, ofSegment file: String) throws(LogError)
        -> [UInt8]
    {
        do throws(DiskError) {
            return try read(file, offset: range.lowerBound, byteCount: range.count)
        } catch {
            throw .disk(error)
        }
    }
}
