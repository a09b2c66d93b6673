import KVCore
import MartletDurableLog

/// Tells from the start of a Martlet snapshot which store it comes from.
///
/// Each data directory has a random ID, so snapshots that list the same one are of one store.
struct SnapshotLineage {
    /// More than a frame, which holds the members.
    static let maxBytes: Int = 2 << 20

    let clusterID: UInt64
    private let directories: Set<[UInt8]>

    /// Nil for any other bytes, and for a snapshot that lists no directory.
    init?(start: [UInt8]) {
        guard case .martlet(let clusterID)? = SnapshotFile.Writer(start: start) else { return nil }
        var reader = SnapshotFileReader(clusterID: clusterID)
        var content: [UInt8] = []
        // What follows the members does not matter, and may be the download's hash.
        try? reader.feed(start) { if content.isEmpty { content = $0 } }
        var decoder = SnapshotDecoder()
        try? decoder.feed(content)
        self.clusterID = clusterID
        directories = Set((decoder.members ?? []).map(\.directoryID).filter { !$0.isEmpty })
        if directories.isEmpty { return nil }
    }

    /// Nil also if the file is missing or unreadable.
    init?(file path: String) {
        guard let input = try? InputFile(path) else { return nil }
        self.init(start: input.start(maxBytes: Self.maxBytes))
    }

    func isOfSameStore(as other: SnapshotLineage) -> Bool {
        !directories.isDisjoint(with: other.directories)
    }
}
