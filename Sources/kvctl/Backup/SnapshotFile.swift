import EtcdBackup
import KVClient
import KVCore
import MartletByteCoding
import MartletClientCommand

/// A Martlet or etcd snapshot, from `snapshot save` or from a data directory.
struct SnapshotFile {
    /// The program that wrote the snapshot.
    enum Writer: Equatable {
        case martlet(clusterID: UInt64)
        case etcd

        /// Nil unless these are the first bytes of a snapshot.
        init?(start: [UInt8]) {
            guard start.count >= startByteCount else { return nil }
            if start.starts(with: magic) {
                self = .martlet(clusterID: start.integer(at: clusterIDOffset))
            } else if EtcdBackup.hasMagicNumber(start) {
                self = .etcd
            } else {
                return nil
            }
        }
    }

    /// A download is a whole number of sectors, followed by their SHA-256.
    static let hashByteCount = 32
    private static let sectorByteCount = 512
    /// The cluster ID follows the 8-byte magic number and the 4-byte version.
    private static let clusterIDOffset = 12
    private static let magic = Array("MARTSNP\n".utf8)
    private static let startByteCount = 64

    let input: InputFile
    let writer: Writer
    /// Whether the content has a trailing SHA-256, as every download does.
    let hasHash: Bool

    var name: String { input.name }
    var contentByteCount: Int { input.byteCount - (hasHash ? Self.hashByteCount : 0) }

    init(_ path: String) throws(CommandFailure) { try self.init(try InputFile(path)) }

    init(_ path: String, _ identity: IdentityOption) throws(CommandFailure) {
        try self.init(try identity.open(try InputFile(path)))
    }

    static func hasHash(byteCount: Int) -> Bool { byteCount % sectorByteCount == hashByteCount }

    init(_ input: InputFile) throws(CommandFailure) {
        self.input = input
        hasHash = Self.hasHash(byteCount: input.byteCount)
        guard input.byteCount >= Self.startByteCount else {
            throw CommandFailure(
                "\(input.name) is not a snapshot: it has only \(input.byteCount) bytes")
        }
        var start: [UInt8] = []
        try input.read(0, Self.startByteCount, into: &start)
        guard let writer = Writer(start: start) else {
            throw CommandFailure("\(input.name) is not a snapshot of Martlet or etcd")
        }
        self.writer = writer
    }

    /// Verifies the trailing SHA-256, if there is one. Streamed input must have one.
    func checkHash() throws {
        guard hasHash else {
            guard input.isStreamed else { return }
            throw CommandFailure(
                """
                \(name) ends after \(input.byteCount) bytes, without a SHA-256: the transfer is \
                incomplete; retry it
                """)
        }
        var verifier = SnapshotVerifier()
        try input.forEachPiece(of: input.byteCount) { verifier.take($0) }
        guard verifier.isValid else {
            throw CommandFailure(
                """
                \(name) is corrupt: its \(contentByteCount) bytes do not match the trailing SHA-256; \
                use another copy or an older backup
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
        try SnapshotContainer.read(
            input, byteCount: contentByteCount, clusterID: clusterID, progress: { _ in }
        ) { _ in }
    }

    /// Loads the store from a Martlet snapshot. `progress` receives the number of bytes read.
    func loadStore(clusterID: UInt64, progress: (Int) -> Void = { _ in }) throws -> Store {
        var decoder = SnapshotDecoder()
        do {
            try SnapshotContainer.read(
                input, byteCount: contentByteCount, clusterID: clusterID, progress: progress
            ) { try decoder.feed($0) }
            return try decoder.finish()
        } catch let error as SnapshotError {
            throw CommandFailure("\(name) \(Self.text(error))")
        }
    }

    private static func text(_ error: SnapshotError) -> String {
        switch error {
        case .unknownFormatVersion(let version):
            """
            has format version \(version), which this kvctl cannot read; use the kvctl of the \
            release that wrote it
            """
        case .unknownRules(let version):
            """
            requires cluster version \(version), which this kvctl does not support; use the kvctl \
            of the release that wrote it
            """
        case .damaged: "is corrupt: a hash in its content does not match"
        case .invalid(let reason): "is corrupt: \(reason)"
        case .incomplete: "is corrupt: its content is truncated"
        }
    }

    /// Imports an etcd snapshot into `store`, and returns its summary.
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
