import ByteCoding
import ClientCommand
import EtcdBackup
import KVClient
import KVCore

/// A snapshot as `snapshot save` makes it, of Martlet or of etcd, or such a file out of a data directory.
struct SnapshotFile {
    /// Who wrote it.
    enum Writer: Equatable {
        case martlet(clusterID: UInt64)
        case etcd
    }

    /// Behind a download stands the SHA-256 of it, and before that a whole number of sectors.
    private static let hashByteCount = 32
    private static let sectorByteCount = 512
    /// Where the container names its cluster: behind an eight-byte mark and a version of four.
    private static let clusterIDOffset = 12
    private static let magic = Array("MARTSNP\n".utf8)
    private static let startByteCount = 64

    let input: InputFile
    let writer: Writer
    /// Whether a SHA-256 stands behind the content, as it does in every download.
    let hasHash: Bool

    var name: String { input.name }
    var contentByteCount: Int { input.byteCount - (hasHash ? Self.hashByteCount : 0) }

    init(_ path: String) throws(CommandFailure) {
        input = try InputFile(path)
        hasHash = input.byteCount % Self.sectorByteCount == Self.hashByteCount
        guard input.byteCount >= Self.startByteCount else {
            throw CommandFailure(
                "\(input.name) is no snapshot: it has only \(input.byteCount) bytes")
        }
        var start: [UInt8] = []
        try input.read(0, Self.startByteCount, into: &start)
        if start.starts(with: Self.magic) {
            writer = .martlet(clusterID: start.integer(at: Self.clusterIDOffset))
        } else if EtcdBackup.isLikely(start) {
            writer = .etcd
        } else {
            throw CommandFailure("\(input.name) is no snapshot, neither of Martlet nor of etcd")
        }
    }

    /// Compares the content with the SHA-256 behind it, if there is one. A stream must have one.
    func checkHash() throws {
        guard hasHash else {
            guard input.isStreamed else { return }
            throw CommandFailure(
                """
                \(name) ends after \(input.byteCount) bytes, without a SHA-256: the transfer is \
                incomplete; repeat it
                """)
        }
        var verifier = SnapshotVerifier()
        try input.forEachPiece(of: input.byteCount) { verifier.take($0) }
        guard verifier.isValid else {
            throw CommandFailure(
                """
                \(name) is damaged: its \(contentByteCount) bytes don't match the SHA-256 behind them; \
                take another copy or an older backup
                """)
        }
    }

    /// Whether the header and length are those of a download from this cluster. etcd's snapshots do
    /// not name their cluster.
    func isDownload(clusterID: UInt64) -> Bool {
        hasHash && (writer == .etcd || writer == .martlet(clusterID: clusterID))
    }

    /// Verifies a download's SHA-256 and block checksums in constant memory. Loading the store, as
    /// `snapshot status` does, could exhaust the memory of a member on the same machine.
    func verifyChecksums(clusterID: UInt64) throws {
        guard isDownload(clusterID: clusterID) else {
            throw CommandFailure(
                "\(name) is not a complete snapshot of cluster \(String(clusterID, radix: 16))")
        }
        try checkHash()
        guard writer != .etcd else { return }
        try SnapshotContainer.read(input, byteCount: contentByteCount, clusterID: clusterID) { _ in
        }
    }

    /// The store in a snapshot of Martlet's.
    func loadStore(clusterID: UInt64) throws -> Store {
        var decoder = SnapshotDecoder()
        do {
            try SnapshotContainer.read(input, byteCount: contentByteCount, clusterID: clusterID) {
                try decoder.feed($0)
            }
            return try decoder.finish()
        } catch let error as SnapshotError {
            throw CommandFailure("\(name) \(Self.text(error))")
        }
    }

    private static func text(_ error: SnapshotError) -> String {
        switch error {
        case .unknownFormatVersion(let version):
            """
            has a content of version \(version), which this program doesn't read; use the kvctl of the \
            version that wrote it
            """
        case .unknownRules(let version):
            """
            comes from a cluster that has gone on to version \(version) of its rules; use the kvctl of the \
            version that wrote it
            """
        case .damaged: "is damaged: a hash in its content doesn't match"
        case .invalid(let reason): "is damaged: \(reason)"
        case .incomplete: "is damaged: its content ends too early"
        }
    }

    /// What a snapshot of etcd's holds, and what it comes to.
    func importStore(into store: inout StoreImport) throws(CommandFailure) -> EtcdBackupSummary {
        let input = input
        do throws(EtcdBackupError) {
            return try store.loadEtcdBackup(
                byteCount: contentByteCount,
                read: { (offset, byteCount, buffer) throws(EtcdBackupError) in
                    do throws(CommandFailure) {
                        try input.read(offset, byteCount, into: &buffer)
                    } catch {
                        throw .unreadable(error.text)
                    }
                }
            )
        } catch {
            throw CommandFailure("\(name) \(error)")
        }
    }
}
