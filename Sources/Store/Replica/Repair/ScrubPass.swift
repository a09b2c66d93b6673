import MartletDurableLog

/// Reads all files that a restart needs, a piece at a time, and verifies them.
///
/// `@unchecked Sendable`: its owner runs one step at a time.
package final class ScrubPass: @unchecked Sendable {
    private enum Reader {
        case segment(SegmentVerifier)
        case snapshot(StoredSnapshot)
        case record([UInt8])
    }

    private let identity: DirectoryIdentity
    private let pieceBytes: Int
    /// The files that are left. The member can drop some of them meanwhile.
    private var unread: [NeededFile]
    /// The reader of the first of them.
    private var reader: Reader?

    package init(_ files: [NeededFile], identity: DirectoryIdentity, pieceBytes: Int) {
        self.identity = identity
        self.pieceBytes = pieceBytes
        unread = files
    }

    package var isFinished: Bool { unread.isEmpty }

    /// Verifies the next piece, and returns the damage that it shows.
    package func step(on disk: inout some Disk) -> FileDamage? {
        guard let file = unread.first else { return nil }
        var damage: FileDamage? = file.visibleDamage(on: &disk)
        do throws(LogError) {
            if damage == nil, try verifyPiece(of: file, on: &disk) { return nil }
        } catch {
            damage = FileDamage(to: file.name, error)
        }
        unread.removeFirst()
        reader = nil
        return damage
    }

    /// Returns whether more pieces follow.
    private func verifyPiece(of file: NeededFile, on disk: inout some Disk) throws(LogError) -> Bool
    {
        switch reader.take() ?? makeReader(file) {
        case .segment(var verifier):
            defer { reader = .segment(verifier) }
            return try verifier.verifyPiece(on: &disk)
        case .snapshot(let snapshot):
            reader = .snapshot(snapshot)
            return try !snapshot.nextPiece(from: &disk).isEmpty
        case .record(let bytes):
            guard try disk.contents(of: file.name) == bytes else {
                throw .corruptRecord(file: file.name)
            }
            return false
        }
    }

    private func makeReader(_ file: NeededFile) -> Reader {
        switch file.content {
        case .segment(let segment):
            .segment(SegmentVerifier(segment, identity: identity, pieceBytes: pieceBytes))
        case .snapshot:
            .snapshot(
                StoredSnapshot(
                    file: file.name, clusterID: identity.clusterID, pieceBytes: pieceBytes))
        case .record(let bytes): .record(bytes)
        }
    }
}
