import MartletByteCoding

/// An error in decoding a snapshot's content.
public enum SnapshotError: Error, Equatable, Sendable {
    /// The content's format version is unknown to this release.
    case unknownFormatVersion(UInt32)
    /// The snapshot has a cluster version that this release does not support.
    case unknownRules(UInt32)
    /// A block's hash does not match: the bytes are damaged or are not a snapshot.
    case damaged
    /// The blocks are intact, but contradict each other or the format.
    case invalid(String)
    /// The content ends before the last block, or continues after it.
    case incomplete
}

/// Builds a store from the bytes of a ``SnapshotEncoder``, fed in pieces of any size.
///
/// The input is untrusted: for any bytes, the result is an error or a store equal to the encoded
/// one.
public struct SnapshotDecoder: ~Copyable {
    private enum Stage: UInt8 {
        case header
        case members
        case cluster
        case users
        case metadata
        case history
        case leases
        case versions
        case finished
    }

    private let limits: StoreLimits
    private var stage = Stage.header
    private var buffer: [UInt8] = []
    private var hash: UInt64 = 0

    private var header = Header()
    private var version = SnapshotFormat.firstVersion
    private var membership = MemberTable()
    private var cluster: ClusterBlock?
    private var auth = AuthState()
    private var extensionState = LoadedExtensionState()
    private var leases = LeaseTable()
    private var lastLease: LeaseInfo?
    private var loader = VersionLoader()

    private struct Header {
        var revision: Int64 = 0
        var compactedRevision: Int64 = 0
        var appliedIndex: UInt64 = 0
        var appliedTerm: UInt64 = 0
        var stateHash: UInt64 = 0
    }

    private struct ClusterBlock {
        var appliedTime: UInt64
        var versionRecord: ClusterVersionRecord
        var rejectedBytes: UInt64
        var alarms: [Alarm]
        var reports: MemberReports
    }

    /// Creates a decoder for a store with these limits.
    public init(limits: StoreLimits = StoreLimits()) {
        self.limits = limits
    }

    /// Nil until their block has been decoded, which is near the start.
    package var members: [ClusterMember]? {
        stage.rawValue > Stage.members.rawValue ? membership.members : nil
    }

    /// Consumes the next bytes. The decoder must not be used after an error.
    public mutating func feed(_ bytes: some Collection<UInt8>) throws(SnapshotError) {
        buffer.append(contentsOf: bytes)
        let input = buffer
        buffer = []
        var offset = 0
        while let length = try blockLength(input, at: offset) {
            try decodeBlock(input[(offset + 4)..<(offset + 4 + length + 8)])
            offset += 4 + length + 8
        }
        buffer = offset == 0 ? input : [UInt8](input[offset...])
    }

    /// Returns the length of the kind and payload of the block at `offset`, or nil if the block is
    /// incomplete.
    private func blockLength(_ input: [UInt8], at offset: Int) throws(SnapshotError) -> Int? {
        guard input.count - offset >= 5 else { return nil }
        var length = 0
        for position in (0..<4).reversed() { length = length << 8 | Int(input[offset + position]) }
        guard length >= 1, length <= SnapshotFormat.maximumBlockBytes else { throw .damaged }
        return input.count - offset >= 4 + length + 8 ? length : nil
    }

    private mutating func decodeBlock(_ block: ArraySlice<UInt8>) throws(SnapshotError) {
        let content = block.dropLast(8)
        let (expected, found) = block.withUnsafeBytes { bytes in
            (
                SnapshotFormat.hash(previous: hash, .init(rebasing: bytes.dropLast(8))),
                // In bounds: the block has a kind and eight bytes of hash.
                bytes.integer(UInt64.self, at: bytes.count - 8)
            )
        }
        guard expected == found else { throw .damaged }
        hash = expected
        guard let kind = SnapshotFormat.BlockKind(rawValue: content[content.startIndex]) else {
            throw .invalid("unknown block kind")
        }
        let payload = content.dropFirst()
        switch (stage, kind) {
        case (.header, .header):
            try decodeHeader(payload)
            stage = .members
        case (.members, .members):
            membership = try SnapshotDecoder.parse(payload, SnapshotDecoder.decodeMembers)
            try checkMembers()
            stage = version >= SnapshotFormat.versionWithClusterBlock ? .cluster : .leases
        case (.cluster, .cluster):
            let rules = try SnapshotDecoder.parse(payload, SnapshotDecoder.decodeClusterBlock)
            guard rules.versionRecord.clusterVersion <= ClusterVersionRecord.newestVersion else {
                throw .unknownRules(rules.versionRecord.clusterVersion)
            }
            guard version == SnapshotFormat.version(under: rules.versionRecord) else {
                throw .invalid("the cluster version does not match the snapshot's format version")
            }
            self.cluster = rules
            stage = version >= SnapshotFormat.versionWithUsers ? .users : .leases
        case (.users, .users):
            auth = try SnapshotDecoder.parse(payload) { reader throws(MalformedBytes) in
                try AuthState(&reader)
            }
            stage = version >= SnapshotFormat.versionWithChangeHistory ? .metadata : .leases
        case (.metadata, .metadata):
            extensionState = try SnapshotDecoder.parse(payload) { reader throws(MalformedBytes) in
                try LoadedExtensionState(&reader)
            }
            stage = .history
        case (.history, .wills):
            guard extensionState.changeHistory.count == 0 else {
                throw .invalid("block out of order")
            }
            try SnapshotDecoder.parse(payload) { reader throws(MalformedBytes) in
                try extensionState.loadWills(&reader)
            }
        case (.history, .history):
            try SnapshotDecoder.parse(payload) {
                [revision = header.revision] reader throws(MalformedBytes) in
                try extensionState.loadChangeRecords(&reader, upTo: revision)
            }
        case (.history, .leases), (.leases, .leases):
            stage = .leases
            try decodeLeases(payload)
        case (.history, .versions), (.leases, .versions), (.versions, .versions):
            stage = .versions
            try loader.load(payload)
        case (.history, .end), (.leases, .end), (.versions, .end):
            try decodeEnd(payload)
            stage = .finished
        case (_, _):
            throw .invalid("block out of order")
        }
    }

    /// Returns the decoded store. Call this after feeding the last block.
    public consuming func finish() throws(SnapshotError) -> Store {
        guard case .finished = stage, buffer.isEmpty else { throw .incomplete }
        let leases = leases
        var membership = membership
        let result = try loader.finish { leases[$0] != nil }
        var store = Store(limits: limits)
        store.revision = header.revision
        store.compactedRevision = header.compactedRevision
        store.appliedIndex = header.appliedIndex
        store.appliedTerm = header.appliedTerm
        store.hasher = RollingHash(header.stateHash)
        if let cluster {
            store.appliedTime = cluster.appliedTime
            store.versionRecord = cluster.versionRecord
            store.rejectedBytes = cluster.rejectedBytes
            store.raisedAlarms = cluster.alarms
            membership.reports = cluster.reports
        }
        store.authBox = Boxed(auth)
        store.leases = leases
        store.membership = membership
        store.tree = result.tree
        store.leasedKeys = result.leasedKeys
        store.history = result.history
        store.versionBytes = result.versionBytes
        do throws(MalformedBytes) {
            try extensionState.finishWill()
        } catch {
            throw .invalid(error.reason)
        }
        guard extensionState.wills.shards.joined().allSatisfy({ leases[$0.key] != nil }) else {
            throw .invalid("the lease of a last will does not exist")
        }
        extensionState.install(in: store.extensionState, limits: store.limits)
        store.readReservedKeys()
        return store
    }

    // MARK: Blocks

    private static func parse<Result>(
        _ payload: ArraySlice<UInt8>,
        _ parse: (inout ByteReader) throws(MalformedBytes) -> Result
    ) throws(SnapshotError) -> Result {
        do throws(MalformedBytes) {
            return try payload.parsed(parse)
        } catch {
            throw .invalid(error.reason)
        }
    }

    private mutating func decodeHeader(_ payload: ArraySlice<UInt8>) throws(SnapshotError) {
        let version = payload.prefix(4).reversed().reduce(0) { $0 << 8 | UInt32($1) }
        guard
            (SnapshotFormat.firstVersion...SnapshotFormat.versionWithChangeHistory).contains(
                version)
        else { throw .unknownFormatVersion(version) }
        self.version = version
        let header = try SnapshotDecoder.parse(payload.dropFirst(4)) {
            reader throws(MalformedBytes) in
            Header(
                revision: try reader.integer(), compactedRevision: try reader.integer(),
                appliedIndex: try reader.integer(), appliedTerm: try reader.integer(),
                stateHash: try reader.integer())
        }
        guard header.revision >= 1, header.compactedRevision >= -1,
            header.compactedRevision <= header.revision
        else { throw .invalid("the revision or the compacted revision is invalid") }
        // Stay far below the values at which incrementing would overflow.
        guard header.revision <= SnapshotFormat.maximumNumber,
            max(header.appliedIndex, header.appliedTerm) <= UInt64(SnapshotFormat.maximumNumber)
        else { throw .invalid("the revision, index or term is out of bounds") }
        self.header = header
        loader = VersionLoader(
            revision: header.revision, compactedRevision: header.compactedRevision)
    }

    private static func decodeMembers(
        _ reader: inout ByteReader
    ) throws(MalformedBytes) -> MemberTable {
        let members = try reader.list(elementBytes: 22) {
            reader throws(MalformedBytes) -> ClusterMember in
            let id = try reader.integer(UInt64.self)
            guard let role = MemberRole(rawValue: try reader.integer()) else {
                throw MalformedBytes()
            }
            let name = try reader.string()
            let peerURLs = try reader.list(elementBytes: 4) { reader throws(MalformedBytes) in
                try reader.string()
            }
            let clientURLs = try reader.list(elementBytes: 4) { reader throws(MalformedBytes) in
                try reader.string()
            }
            let length = try reader.integer(UInt8.self)
            guard length == 0 || Int(length) == MemberAttributes.directoryIDBytes else {
                throw MalformedBytes()
            }
            return ClusterMember(
                id: id, name: name, peerURLs: peerURLs, clientURLs: clientURLs, role: role,
                directoryID: [UInt8](try reader.bytes(Int(length))))
        }
        let removed = try reader.list(elementBytes: 8) { reader throws(MalformedBytes) in
            try reader.integer(UInt64.self)
        }
        return MemberTable(members: members, removedIDs: removed)
    }

    private static func decodeClusterBlock(_ reader: inout ByteReader) throws(MalformedBytes)
        -> ClusterBlock
    {
        ClusterBlock(
            appliedTime: try reader.integer(),
            versionRecord: ClusterVersionRecord(
                clusterVersion: try reader.integer(), quotaBytes: try reader.integer()),
            rejectedBytes: try reader.integer(),
            alarms: try reader.list(elementBytes: 9) { reader throws(MalformedBytes) in
                let member = try reader.integer(UInt64.self)
                guard let kind = Alarm.Kind(rawValue: try reader.integer()) else {
                    throw MalformedBytes("an alarm has an unknown type")
                }
                return Alarm(member: member, kind: kind)
            },
            reports: try MemberReports(&reader))
    }

    private func checkMembers() throws(SnapshotError) {
        for ids in [membership.members.map(\.id), membership.removedIDs]
        where zip(ids, ids.dropFirst()).contains(where: { $0 >= $1 }) {
            throw .invalid("members are not in order")
        }
    }

    private mutating func decodeLeases(_ payload: ArraySlice<UInt8>) throws(SnapshotError) {
        let items = try SnapshotDecoder.parse(payload) { reader throws(MalformedBytes) in
            var items: [LeaseInfo] = []
            while reader.remaining > 0 {
                items.append(
                    LeaseInfo(
                        id: try reader.integer(), grantedSeconds: try reader.integer(),
                        remainingSeconds: try reader.integer()))
            }
            return items
        }
        for item in items {
            if let lastLease, lastLease.id >= item.id { throw .invalid("leases are not in order") }
            guard item.id != 0, item.grantedSeconds > 0,
                item.grantedSeconds <= StoreLimits.maximumLeaseSeconds,
                item.remainingSeconds >= 0, item.remainingSeconds <= item.grantedSeconds
            else { throw .invalid("a lease has an invalid ID or TTL") }
            leases[item.id] = item
            lastLease = item
        }
    }

    private func decodeEnd(_ payload: ArraySlice<UInt8>) throws(SnapshotError) {
        let counts = try SnapshotDecoder.parse(payload) { reader throws(MalformedBytes) in
            [
                try reader.integer(UInt64.self), try reader.integer(UInt64.self),
                try reader.integer(UInt64.self),
            ]
        }
        guard counts == [UInt64(leases.count), loader.keyCount, loader.versionCount] else {
            throw .invalid("the counts in the end block do not match the content")
        }
    }
}
