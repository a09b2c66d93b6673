import EtcdBackup
import KVCore
import MartletDurableLog
import MartletReplica

/// The source of a snapshot download: a temporary file, so that a slow client holds no view of the
/// store, or the view itself if the disk is full or the data directory is gone.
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
        /// Whether a view is held until `close`.
        let holdsView: Bool
        /// What an export to etcd's format leaves out.
        var omitted: ExtensionCounts?
    }

    private let file: String
    private var stream: SnapshotStream?
    private var export: EtcdExport?
    private var encoded: ArraySlice<UInt8> = []

    init(file: String) { self.file = file }

    func open(_ content: Content, on disk: inout some Disk) -> Opened {
        switch content {
        case .martlet(let job): open(job, on: &disk)
        case .etcd(let view): open(exportOf: view, on: &disk)
        }
    }

    private func open(_ job: SnapshotJob, on disk: inout some Disk) -> Opened {
        if let byteCount = try? job.write(to: file, on: &disk) {
            return Opened(byteCount: byteCount, holdsView: false)
        }
        try? disk.remove(file)
        var counted = SnapshotStream(job)
        var byteCount = 0
        while let bytes = counted.next() { byteCount += bytes.count }
        stream = SnapshotStream(job)
        return Opened(byteCount: byteCount, holdsView: true)
    }

    private func open(exportOf view: StoreView, on disk: inout some Disk) -> Opened {
        let unread = EtcdExport(view)
        do throws(DiskError) {
            try write(unread, on: &disk)
        } catch {
            try? disk.remove(file)
            export = unread
        }
        return Opened(
            byteCount: unread.byteCount, holdsView: export != nil, omitted: view.extensionCounts())
    }

    private func write(_ unread: EtcdExport, on disk: inout some Disk) throws(DiskError) {
        try disk.remove(file)
        var export: EtcdExport = unread
        var offset: Int = 0
        while let bytes = export.next() {
            try disk.write(file, offset: offset, bytes: bytes)
            let end: Int = offset + bytes.count
            if SnapshotChunkSizes().isSyncDue(from: offset, to: end) { try disk.sync(file) }
            offset = end
        }
    }

    /// Reads up to `byteCount` bytes. Each read must begin where the previous one ended.
    func read(offset: Int, byteCount: Int, on disk: inout some Disk) throws(DiskError) -> [UInt8] {
        if encoded.isEmpty {
            guard let bytes = stream?.next() ?? export?.next() else {
                return try disk.read(file, offset: offset, byteCount: byteCount)
            }
            encoded = bytes[...]
        }
        defer { encoded = encoded.dropFirst(byteCount) }
        return [UInt8](encoded.prefix(byteCount))
    }

    func close(on disk: inout some Disk) {
        stream = nil
        export = nil
        try? disk.remove(file)
    }
}
