import MartletDurableLog

/// A file of a running member without which a restart would fail.
package struct NeededFile: Sendable {
    enum Content: Sendable {
        case segment(StoredSegment)
        case snapshot
        /// A small file that does not change while the member runs.
        case record([UInt8])
    }

    package let name: String
    /// Nil if it is unknown.
    let byteCount: Int?
    let content: Content

    /// Returns the damage that shows without reading the file: it is missing, or has another size.
    func visibleDamage(on disk: inout some Disk) -> FileDamage? {
        let found: Int?
        do throws(DiskError) {
            found = try disk.byteCount(of: name)
        } catch {
            return FileDamage(to: name, .disk(error))
        }
        guard let found else {
            return FileDamage(to: name, .missing(file: name, reason: "something has deleted it"))
        }
        guard let byteCount, found != byteCount else { return nil }
        let reason: String = "it has \(found) bytes instead of \(byteCount)"
        return FileDamage(
            to: name, .corrupt(file: name, offset: min(found, byteCount), reason: reason))
    }
}

/// The finding that a needed file is damaged or missing, or that an obsolete segment is back.
public struct FileDamage: Sendable {
    package let file: String
    let cause: LogError
    /// The number of the segment, if the finding is that its file should not exist.
    let straySegment: UInt64?

    init(straySegment number: UInt64) {
        file = SegmentName.file(number)
        cause = .foreign(file: file, reason: "the segment is no longer part of the log")
        straySegment = number
    }

    /// Returns nil if the error leaves open whether the file is intact.
    init?(to file: String, _ cause: LogError) {
        guard cause.isLossOfData else { return nil }
        self.file = file
        self.cause = cause
        straySegment = nil
    }
}
