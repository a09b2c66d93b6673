import MartletDurableLog

/// The checks of a running member's files that are cheap enough to run every second, on any thread.
package struct DirectoryCheck: Sendable {
    let files: [NeededFile]
    /// The log's first segment, or nil while earlier ones are being removed.
    let firstSegment: UInt64?

    package func findsAnyFile(on disk: inout some Disk) -> Bool {
        files.isEmpty || files.contains { (try? disk.byteCount(of: $0.name)) != nil }
    }

    /// - Parameter previous: The check before this one.
    package func damage(on disk: inout some Disk, since previous: DirectoryCheck? = nil)
        -> [FileDamage]
    {
        files.compactMap { $0.visibleDamage(on: &disk) } + lostBatches(on: &disk, since: previous)
            + straySegments(on: &disk)
    }

    private var writtenSegments: [StoredSegment] {
        files.compactMap {
            guard case .segment(let segment) = $0.content, segment.hasBatches else { return nil }
            return segment
        }
    }

    /// Finds a segment that has gone back to an earlier state, by the last batches of both checks.
    ///
    /// If a copy has taken its name, the log goes on in a deleted file, and the file lacks the newest
    /// batch. The log may have left that segment since. If a copy has overwritten it, the log goes on
    /// behind a gap, and the file lacks the earlier batch.
    private func lostBatches(on disk: inout some Disk, since previous: DirectoryCheck?)
        -> [FileDamage]
    {
        let newest: [StoredSegment] = writtenSegments.suffix(2)
        let earlier: [StoredSegment] = previous?.writtenSegments.suffix(1) ?? []
        return (newest + earlier.filter { !newest.contains($0) }).compactMap { segment in
            do throws(LogError) {
                try segment.checkLastBatch(on: &disk)
                return nil
            } catch {
                return FileDamage(to: segment.file, error)
            }
        }
    }

    /// Recovery would take a segment that somebody has put back for the start of the log.
    private func straySegments(on disk: inout some Disk) -> [FileDamage] {
        guard let firstSegment, let names = try? disk.list() else { return [] }
        return names.compactMap(SegmentName.number).filter { $0 < firstSegment }
            .map(FileDamage.init(straySegment:))
    }
}
