import MartletBounds
import MartletByteCoding

/// Encodes a view, piece by piece; the layout is in `SnapshotFormat.swift`.
///
/// The bytes depend only on the applied entries, not on the requested piece sizes or the progress
/// of trimming. It may run on any thread.
public struct SnapshotEncoder: ~Copyable {
    private enum Stage {
        case header
        case members
        case cluster
        case users
        case metadata
        case wills(LastWillEncoder)
        case history(after: [UInt8]?)
        case leases(next: Int)
        case versions
        case end
        case finished
    }

    private let view: StoreView
    private let version: UInt32
    private let blockBytes: Int
    private let leases: [LeaseInfo]
    private var stage = Stage.header
    private var hash: UInt64 = 0
    private var keys: UInt64 = 0
    private var versions: UInt64 = 0
    /// The last key encoded, and its next version if the block filled up before it.
    private var lastKey: KeyVersion?
    private var pending: KeyVersion?

    /// Creates an encoder that retains the view.
    public init(_ view: StoreView, blockBytes: Int = WorkLimits().snapshotBlockBytes) {
        self.blockBytes = blockBytes
        self.view = view
        version = SnapshotFormat.version(under: view.versionRecord)
        leases = view.leases.sorted()
    }

    /// Returns the next whole blocks: as many as fit into about `maxBytes`, and at least one.
    /// Returns nil after the last block.
    public mutating func next(maxBytes: Int) -> [UInt8]? {
        var out: [UInt8] = []
        out.reserveCapacity(maxBytes)
        while out.isEmpty || out.count + blockBytes <= maxBytes {
            guard appendBlock(to: &out) else { break }
        }
        withExtendedLifetime(view.lifetime) {}
        return out.isEmpty ? nil : out
    }

    private mutating func appendBlock(to out: inout [UInt8]) -> Bool {
        let start = out.count
        switch stage {
        case .header:
            out.appendBlockHead(.header)
            out.append(littleEndian: version)
            out.appendHeader(view)
            stage = .members
        case .members:
            out.appendBlockHead(.members)
            out.append(view.membership)
            stage = version >= SnapshotFormat.versionWithClusterBlock ? .cluster : .leases(next: 0)
        case .cluster:
            out.appendBlockHead(.cluster)
            out.appendClusterBlock(view)
            stage = version >= SnapshotFormat.versionWithUsers ? .users : .leases(next: 0)
        case .users:
            out.appendBlockHead(.users)
            view.auth.append(to: &out)
            stage =
                version >= SnapshotFormat.versionWithChangeHistory ? .metadata : .leases(next: 0)
        case .metadata:
            out.appendBlockHead(.metadata)
            view.extensionState.append(to: &out)
            stage = .wills(LastWillEncoder(view.extensionState.wills))
        case .wills(var wills):
            out.appendBlockHead(.wills)
            guard wills.append(to: &out, blockBytes) else {
                out.removeLast(out.count - start)
                stage = .history(after: nil)
                return appendBlock(to: &out)
            }
            stage = .wills(wills)
        case .history(let last):
            out.appendBlockHead(.history)
            guard
                let next = view.extensionState.changeHistory.append(
                    to: &out, after: last, blockBytes)
            else {
                out.removeLast(out.count - start)
                stage = .leases(next: 0)
                return appendBlock(to: &out)
            }
            stage = .history(after: next)
        case .leases(let next):
            guard next < leases.count else {
                stage = .versions
                return appendBlock(to: &out)
            }
            if next > 0 { Bound.snapshotBlock.reached() }
            let count = min(leases.count - next, blockBytes / 24 + 1)
            out.appendBlockHead(.leases)
            for lease in leases[next..<(next + count)] {
                out.append(littleEndian: lease.id)
                out.append(littleEndian: lease.grantedSeconds)
                out.append(littleEndian: lease.remainingSeconds)
            }
            stage = .leases(next: next + count)
        case .versions:
            guard hasMoreVersions() else {
                stage = .end
                return appendBlock(to: &out)
            }
            out.appendBlockHead(.versions)
            appendVersions(&out)
        case .end:
            out.appendBlockHead(.end)
            out.append(littleEndian: UInt64(leases.count))
            out.append(littleEndian: keys)
            out.append(littleEndian: versions)
            stage = .finished
        case .finished:
            return false
        }
        endBlock(from: start, &out)
        return true
    }

    /// Writes the length of the block that began at `start`, and its hash.
    private mutating func endBlock(from start: Int, _ out: inout [UInt8]) {
        let length = out.count - start - 4
        precondition(
            length <= SnapshotFormat.maximumBlockBytes, "a snapshot block exceeds the maximum size")
        // The four bytes at `start` were reserved when the block began, and the slices are in
        // bounds.
        hash = out.withUnsafeMutableBytes { bytes in
            bytes.store(littleEndian: UInt32(length), at: start)
            return SnapshotFormat.hash(
                previous: hash, UnsafeRawBufferPointer(rebasing: bytes[(start + 4)...]))
        }
        out.append(littleEndian: hash)
    }

    // MARK: Versions

    /// Returns whether versions remain to be encoded, of the last key or of a later one.
    private mutating func hasMoreVersions() -> Bool {
        if pending != nil { return true }
        var found: KeyVersion?
        scanRemainingKeys { head in
            guard view.reader.isRetained(head) else { return true }
            found = KeyVersion(head)
            return false
        }
        return found != nil
    }

    /// Visits the newest version of each key after the last one encoded.
    private func scanRemainingKeys(_ visit: (VersionStorage) -> Bool) {
        guard let last = lastKey?.storage else {
            view.tree.scan(.everything, visit: visit)
            return
        }
        last.withKey { key in
            view.tree.scan(from: TreePosition(lead: 0, bytes: key)) { head in
                head.withKey { compareBytes($0, key) } == 0 || visit(head)
            }
        }
    }

    private mutating func appendVersions(_ out: inout [UInt8]) {
        let limit = out.count + blockBytes
        var count: UInt64 = 0
        var rest: KeyVersion?
        if let next = pending {
            rest = SnapshotEncoder.appendChain(
                next.storage, isFirst: false, view.compactedRevision, limit: limit, &count, &out)
        }
        if rest == nil {
            var last: Unmanaged<VersionStorage>?
            var found: UInt64 = 0
            scanRemainingKeys { head in
                guard out.count < limit else { return false }
                guard view.reader.isRetained(head) else { return true }
                found += 1
                last = .passUnretained(head)
                rest = SnapshotEncoder.appendChain(
                    head, isFirst: true, view.compactedRevision, limit: limit, &count, &out)
                return rest == nil
            }
            // The view retains the version.
            if let last { lastKey = KeyVersion(last.takeUnretainedValue()) }
            keys += found
        }
        if rest != nil { Bound.snapshotBlock.reached() }
        pending = rest
        versions += count
    }

    /// Appends the versions of a key from `head` on and returns the next one if the block is full.
    private static func appendChain(
        _ head: VersionStorage, isFirst: Bool, _ compactedRevision: Int64, limit: Int,
        _ count: inout UInt64, _ out: inout [UInt8]
    ) -> KeyVersion? {
        var isFirst = isFirst
        var candidate: Unmanaged<VersionStorage>? = .passUnretained(head)
        while let current = candidate {
            // The view retains every visited version. Retaining them here would write to each one.
            let fitsBlock = current._withUnsafeGuaranteedRef { version in
                // Prefetch the older version while this one is written.
                let older =
                    version.modRevision > compactedRevision ? version.unretainedPrevious : nil
                older?.prefetch()
                candidate = nil
                if version.isTombstone && version.modRevision < compactedRevision { return true }
                if !isFirst && out.count >= limit { return false }
                out.append(version, isFirst: isFirst)
                count += 1
                isFirst = false
                candidate = older
                return true
            }
            if !fitsBlock { return KeyVersion(current.takeUnretainedValue()) }
        }
        return nil
    }
}

extension [UInt8] {
    /// Appends a placeholder for a block's length, and its kind.
    fileprivate mutating func appendBlockHead(_ kind: SnapshotFormat.BlockKind) {
        append(littleEndian: UInt32(0))
        append(kind.rawValue)
    }

    fileprivate mutating func appendHeader(_ view: StoreView) {
        append(littleEndian: view.revision)
        append(littleEndian: view.compactedRevision)
        append(littleEndian: view.appliedIndex)
        append(littleEndian: view.appliedTerm)
        append(littleEndian: view.stateHash)
    }

    fileprivate mutating func appendClusterBlock(_ view: StoreView) {
        append(littleEndian: view.appliedTime)
        append(contentsOf: view.versionRecord.encode())
        append(littleEndian: view.rejectedBytes)
        append(littleEndian: UInt32(view.raisedAlarms.count))
        for alarm in view.raisedAlarms {
            append(littleEndian: alarm.member)
            append(alarm.kind.rawValue)
        }
        append(contentsOf: view.membership.reports.encode())
    }

    fileprivate mutating func append(_ table: MemberTable) {
        append(littleEndian: UInt32(table.members.count))
        for member in table.members {
            append(littleEndian: member.id)
            append(member.role.rawValue)
            append(lengthPrefixed: member.name.utf8)
            append(littleEndian: UInt32(member.peerURLs.count))
            for url in member.peerURLs { append(lengthPrefixed: url.utf8) }
            append(littleEndian: UInt32(member.clientURLs.count))
            for url in member.clientURLs { append(lengthPrefixed: url.utf8) }
            append(UInt8(member.directoryID.count))
            append(contentsOf: member.directoryID)
        }
        append(littleEndian: UInt32(table.removedIDs.count))
        for id in table.removedIDs { append(littleEndian: id) }
    }

    fileprivate mutating func append(_ version: VersionStorage, isFirst: Bool) {
        let isDeletion = version.isTombstone
        let keyBytes = isFirst ? 4 + version.keyLength : 0
        let valueBytes = isDeletion ? 0 : 28 + version.valueLength
        // Append once; ten separate appends take a sixth longer.
        ByteWriter.append(byteCount: 1 + keyBytes + 12 + valueBytes, to: &self) { buffer in
            buffer.write(
                (isFirst ? 0 : SnapshotFormat.sameKeyFlag)
                    | (isDeletion ? SnapshotFormat.deletionFlag : 0))
            if isFirst {
                buffer.write(UInt32(version.keyLength))
                version.withKey { buffer.write($0) }
            }
            buffer.write(version.modRevision)
            buffer.write(version.subRevision)
            guard !isDeletion else { return }
            buffer.write(version.createRevision)
            buffer.write(version.version)
            buffer.write(version.lease)
            buffer.write(UInt32(version.valueLength))
            version.withValue { buffer.write($0) }
        }
    }
}
