import Crypto
import EtcdBackup
import KVCore
import MartletDurableLog
import MartletReplica

/// The source of a snapshot download: a view of the store, and after `spill` a temporary file with
/// the rest.
///
/// `@unchecked Sendable`: used on the snapshot thread only.
final class SnapshotSource: @unchecked Sendable {
    /// The state to send, in one of the formats of `--snapshot-format`.
    enum Content: Sendable {
        case martlet(SnapshotJob)
        case etcd(StoreView)
    }

    /// The result of `open`.
    struct Opened: Sendable {
        let byteCount: Int
        /// What an export to etcd's format leaves out.
        var omitted: ExtensionCounts?
    }

    private enum Origin {
        case job(SnapshotJob)
        case export(unread: EtcdExport)
        /// It begins with the byte at this offset of the snapshot.
        case file(start: Int)
        case closed
    }

    private let file: String
    private var origin: Origin = .closed
    private var stream: SnapshotStream?
    private var export: EtcdExport?
    private var byteCount: Int = 0
    /// The number of bytes that `read` has returned.
    private var offset: Int = 0
    private var hash: SHA256 = .init()

    init(file: String) { self.file = file }

    func open(_ content: Content) -> Opened {
        var omitted: ExtensionCounts?
        switch content {
        case .martlet(let job):
            origin = .job(job)
            // Each message states how many bytes remain, and only compressing them tells.
            var counted = SnapshotStream(job)
            while let bytes = counted.next() { byteCount += bytes.count }
        case .etcd(let view):
            let unread = EtcdExport(view)
            origin = .export(unread: unread)
            byteCount = unread.byteCount
            omitted = view.extensionCounts()
        }
        resumeEncoding()
        return Opened(byteCount: byteCount, omitted: omitted)
    }

    /// Makes `encodeNext` continue at `offset`. Each encoding of a view has the same chunks.
    private func resumeEncoding() {
        switch origin {
        case .job(let job): stream = SnapshotStream(job)
        case .export(let unread): export = unread
        case .file, .closed: preconditionFailure("the view is released")
        }
        var skipped: Int = 0
        while skipped < offset, let bytes = encodeNext() { skipped += bytes.count }
        precondition(skipped == offset, "two encodings of a view differ")
    }

    private func encodeNext() -> [UInt8]? { stream?.next() ?? export?.next() }

    /// Writes the rest to the file, and releases the view. Returns false, and keeps the view, if the
    /// disk is full or the data directory is gone.
    func spill(to disk: inout some Disk) -> Bool {
        do throws(DiskError) {
            try disk.remove(file)
            var written: Int = 0
            while let bytes = encodeNext() {
                try disk.write(file, offset: written, bytes: bytes)
                let end: Int = written + bytes.count
                if SnapshotChunkSizes().isSyncDue(from: written, to: end) { try disk.sync(file) }
                written = end
            }
        } catch {
            try? disk.remove(file)
            resumeEncoding()
            return false
        }
        releaseView(for: .file(start: offset))
        return true
    }

    /// Returns the next chunk of about a megabyte. The last one is the SHA-256 of all others.
    func read(on disk: inout some Disk) throws(DiskError) -> [UInt8] {
        guard offset < byteCount else { return Array(hash.finalize()) }
        let bytes: [UInt8]
        if case .file(let start) = origin {
            let count: Int = min(SnapshotChunkSizes().readBytes, byteCount - offset)
            bytes = try disk.read(file, offset: offset - start, byteCount: count)
        } else {
            guard let encoded = encodeNext() else { preconditionFailure("a snapshot ends early") }
            bytes = encoded
        }
        offset += bytes.count
        hash.update(data: bytes)
        return bytes
    }

    func close(on disk: inout some Disk) {
        releaseView(for: .closed)
        try? disk.remove(file)
    }

    private func releaseView(for next: Origin) {
        origin = next
        stream = nil
        export = nil
    }
}
