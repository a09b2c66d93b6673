import MartletByteCoding

/// Builds the tree, the version chains and the revision history from a snapshot's versions in
/// linear time. Keys arrive sorted, and revision and sub-revision give each change's position in
/// the history.
struct VersionLoader {
    private let revision: Int64
    private let compactedRevision: Int64
    private var builder = KeyTree<KeyOrder>.Builder()
    /// The version loaded last.
    private var last: VersionStorage?
    /// Versions at or above the compacted revision, which the history holds.
    private let changes = LoadedChanges()
    private var leased: [VersionStorage] = []
    private(set) var keyCount: UInt64 = 0
    private(set) var versionCount: UInt64 = 0
    private var versionBytes: UInt64 = 0

    init(revision: Int64 = 1, compactedRevision: Int64 = -1) {
        self.revision = revision
        self.compactedRevision = compactedRevision
    }

    /// The data structures built from the versions.
    struct Loaded {
        let tree: KeyTree<KeyOrder>
        let leasedKeys: KeyTree<LeaseOrder>
        let history: RevisionHistory
        let versionBytes: UInt64
    }

    /// Loads the versions of one block.
    mutating func load(_ payload: ArraySlice<UInt8>) throws(SnapshotError) {
        do throws(MalformedBytes) {
            try payload.parsed { reader throws(MalformedBytes) in
                while reader.remaining > 0 { try loadVersion(&reader) }
            }
        } catch {
            throw .invalid(error.reason)
        }
    }

    private mutating func loadVersion(_ reader: inout ByteReader) throws(MalformedBytes) {
        let flags = try reader.integer(UInt8.self)
        guard flags & ~(SnapshotFormat.sameKeyFlag | SnapshotFormat.deletionFlag) == 0 else {
            throw MalformedBytes("a version has unknown flags")
        }
        guard flags & SnapshotFormat.sameKeyFlag != 0 else {
            let key = try reader.lengthPrefixed()
            guard !key.isEmpty else { throw MalformedBytes("a key is empty") }
            if let last, last.withKey({ compareBytes($0, key) }) >= 0 {
                throw MalformedBytes("keys are not in order")
            }
            try checkChainEnds()
            let version = try readVersion(flags, key: key, &reader)
            keyCount += 1
            builder.append(version)
            if version.lease != 0 { leased.append(version) }
            try take(version)
            return
        }
        guard let newer = last else { throw MalformedBytes("the first version has no key") }
        // The newer version keeps its key's bytes alive for the call.
        let key = newer.withKey { $0 }
        let version = try readVersion(flags, key: key, &reader)
        withExtendedLifetime(newer) {}
        try check(version, before: newer)
        // These objects are not shared yet, so the link may be written.
        newer.withUnsafeMutablePointerToHeader { $0.pointee.previous = version }
        // `newer` is the last change appended, because it is above the compacted revision.
        changes.noteReplaced(by: newer, version)
        try take(version)
    }

    private func readVersion(
        _ flags: UInt8, key: UnsafeRawBufferPointer, _ reader: inout ByteReader
    ) throws(MalformedBytes) -> VersionStorage {
        let mod = try reader.integer(Int64.self)
        let sub = try reader.integer(UInt32.self)
        guard mod > 1, mod <= revision else { throw MalformedBytes("a revision is out of bounds") }
        guard flags & SnapshotFormat.deletionFlag == 0 else {
            return VersionStorage.make(
                createRevision: 0, modRevision: mod, version: 0, lease: 0, subRevision: sub,
                previous: nil, key: key, value: UnsafeRawBufferPointer(start: nil, count: 0))
        }
        let create = try reader.integer(Int64.self)
        let number = try reader.integer(Int64.self)
        let lease = try reader.integer(Int64.self)
        let value = try reader.lengthPrefixed()
        guard create > 1, create <= mod, number > 0, number <= mod - create + 1,
            (number == 1) == (create == mod)
        else { throw MalformedBytes("a version has inconsistent revisions") }
        return VersionStorage.make(
            createRevision: create, modRevision: mod, version: number, lease: lease,
            subRevision: sub, previous: nil, key: key, value: value)
    }

    /// Checks a version against the next newer one of its key.
    private func check(_ version: VersionStorage, before newer: VersionStorage)
        throws(MalformedBytes)
    {
        guard version.modRevision < newer.modRevision, newer.modRevision > compactedRevision else {
            throw MalformedBytes("versions are not in order")
        }
        let isConsistent: Bool
        if newer.isTombstone {
            isConsistent = !version.isTombstone
        } else if version.isTombstone {
            isConsistent = newer.version == 1
        } else {
            isConsistent =
                newer.version == version.version + 1
                && newer.createRevision == version.createRevision
        }
        guard isConsistent else {
            throw MalformedBytes("consecutive versions of a key are inconsistent")
        }
    }

    /// Checks that a key's chain is complete: above the compacted revision, only the version that
    /// created the key may lack a predecessor.
    private func checkChainEnds() throws(MalformedBytes) {
        guard let last, last.modRevision > compactedRevision else { return }
        guard last.version == 1 else { throw MalformedBytes("a version is missing") }
    }

    private mutating func take(_ version: VersionStorage) throws(MalformedBytes) {
        if version.modRevision < compactedRevision && version.isTombstone {
            throw MalformedBytes("a tombstone is below the compacted revision")
        }
        versionCount += 1
        last = version
        if version.modRevision >= compactedRevision {
            changes.append(version, isCompacted: version.modRevision == compactedRevision)
        }
        if version.modRevision > compactedRevision || !version.isTombstone {
            versionBytes += version.logicalBytes
        }
    }

    // MARK: Finishing

    /// Returns the loaded data structures. `isLease` reports whether a lease exists.
    consuming func finish(isLease: (Int64) -> Bool) throws(SnapshotError) -> Loaded {
        do { try checkChainEnds() } catch { throw .invalid("a version is missing") }
        leased.sort { left, right in
            if left.lease != right.lease { return left.lease < right.lease }
            return left.withKey { left in right.withKey { compareBytes(left, $0) } } < 0
        }
        var leasedBuilder = KeyTree<LeaseOrder>.Builder()
        for version in leased {
            guard isLease(version.lease) else { throw .invalid("a key's lease does not exist") }
            leasedBuilder.append(version)
        }
        return Loaded(
            tree: builder.finish(), leasedKeys: leasedBuilder.finish(),
            history: try changes.makeHistory(
                from: max(compactedRevision, 2), through: revision),
            versionBytes: versionBytes)
    }
}

/// Holds a snapshot's changes in key order until they are sorted into revision order.
///
/// A million versions do not fit into the CPU cache, so each later access would be a cache miss.
/// Everything needed for sorting is therefore copied, and the version retained, right after it is
/// created. Without that, this step takes 30 % of a start with 1 M keys and 1.5 M further changes.
private final class LoadedChanges {
    private struct LoadedVersion {
        /// The version, with one retain that this object owns.
        let version: Unmanaged<VersionStorage>
        let revision: Int64
        let subRevision: UInt32
        /// The logical bytes that the change superseded and no compaction has freed yet.
        var reclaimable: UInt64
    }

    private var changes: ContiguousArray<LoadedVersion> = []

    deinit {
        for change in changes { change.version.release() }
    }

    /// Adds a change. One at the compacted revision has already freed what it superseded.
    func append(_ version: VersionStorage, isCompacted: Bool) {
        changes.append(
            LoadedVersion(
                version: .passRetained(version), revision: version.modRevision,
                subRevision: version.subRevision,
                reclaimable: isCompacted
                    ? 0 : RevisionHistory.reclaimable(by: version, replacing: nil)))
    }

    /// Records that the last appended change superseded `version`.
    func noteReplaced(by newer: VersionStorage, _ version: VersionStorage) {
        let last = changes.count - 1
        precondition(changes[last].version.toOpaque() == Unmanaged.passUnretained(newer).toOpaque())
        changes[last].reclaimable = RevisionHistory.reclaimable(by: newer, replacing: version)
    }

    /// Builds the revision history with a counting sort. Every revision in the range must have at
    /// least one change.
    func makeHistory(from first: Int64, through revision: Int64) throws(SnapshotError)
        -> RevisionHistory
    {
        let order = try historyOrder(from: first, through: revision)
        var history = RevisionHistory()
        for index in order {
            // The history takes over the reference that `append` retained.
            history.append(
                changes[index].version.takeRetainedValue(),
                reclaiming: changes[index].reclaimable)
        }
        changes = []
        return history
    }

    /// Returns the index of the change for each position in the history; each change has exactly
    /// one.
    private func historyOrder(
        from first: Int64, through revision: Int64
    ) throws(SnapshotError) -> [Int] {
        guard revision - first + 1 <= Int64(changes.count) else {
            throw .invalid("a revision has no change")
        }
        var starts = [Int](repeating: 0, count: max(0, Int(revision - first + 1)) + 1)
        for change in changes { starts[Int(change.revision - first) + 1] += 1 }
        for index in 1..<starts.count {
            guard starts[index] > 0 else { throw .invalid("a revision has no change") }
            starts[index] += starts[index - 1]
        }
        var order = [Int](repeating: -1, count: changes.count)
        for (index, change) in changes.enumerated() {
            let slot = Int(change.revision - first)
            let place = starts[slot] + Int(change.subRevision)
            guard place < starts[slot + 1], order[place] == -1 else {
                throw .invalid("the sub-revisions of a revision are not consecutive")
            }
            order[place] = index
        }
        return order
    }
}
