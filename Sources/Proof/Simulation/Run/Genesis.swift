import KVCore
import MartletByteCoding
import MartletDurableLog
import MartletRaftCore
import MartletReplica

/// The initial log position and store of a run: empty, just below an integer boundary that the run
/// then crosses, or restored from an earlier run.
struct Genesis: Sendable {
    var position = LogPosition.zero
    var revision: Int64 = 1
    /// The first ID that clients use for requests, streams and leases.
    var firstCall: SimulatedRequestID = 1
    private(set) var restored: Restored?

    struct Restored: Sendable {
        var state: RestoredState
        var model: Model
    }

    /// The only key of a store that starts at a later revision, because every revision needs a
    /// change.
    private static let key = Array("genesis".utf8)

    init() {}

    /// Starts from a restored state, with the model of its expected contents.
    init(restored state: RestoredState, model: Model, firstCall: SimulatedRequestID) {
        restored = Restored(state: state, model: model)
        position = LogPosition(
            index: RestoredState.index, term: RestoredState.term, chain: SimulationRun.clusterID)
        self.firstCall = firstCall
    }

    /// Returns the model of the initial store.
    func model(_ limits: StoreLimits) -> Model {
        let beginning =
            position == .zero ? .zero : Model.InitialState(revision: revision, key: Self.key)
        var model = restored?.model ?? Model(beginning: beginning, quota: limits.quotaBytes)
        model.wills.limit = limits.unconfirmedChanges
        return model
    }

    /// Returns numbers just below 2³², 2⁵³ or the maximum that a log or snapshot allows.
    static func near(_ random: inout RandomStream) -> Genesis {
        func below(_ limit: UInt64) -> UInt64 { limit - random.draw(UInt64(1)...200) }
        func draw() -> UInt64 {
            switch random.index(4) {
            case 0: below(1 << 32)
            case 1: below(1 << 53)
            case 2: (1 << 62) - (1 << 24)
            default: random.draw(UInt64(1)...1_000)
            }
        }
        var genesis = Genesis()
        genesis.position = LogPosition(index: draw(), term: draw(), chain: random.next())
        genesis.revision = Int64(draw()) + 1
        // Lease IDs are request IDs and are signed, so also start just below 2⁶³.
        genesis.firstCall = random.chance(300) ? (1 << 63) - (1 << 24) : draw()
        return genesis
    }

    /// Initializes a member's data directory.
    func write(
        to disk: inout SimulatedDisk, identity: DirectoryIdentity, membership: MembershipRecord,
        settings: DurableLogSettings
    ) throws(LogError) {
        if let restored {
            return try RecoveredReplica.initialize(
                &disk, identity: identity, state: restored.state, settings: settings)
        }
        guard position != .zero else {
            return try RecoveredReplica.initialize(
                &disk, identity: identity, membership: membership, settings: settings)
        }
        let base = LogBase(
            index: position.index, term: position.term, chain: position.chain,
            configuration: membership.encode())
        var writer = SnapshotFileWriter()
        let bytes =
            writer.header(base: base, clusterID: identity.clusterID)
            + writer.frames(content(membership)) + writer.end()
        do throws(DiskError) {
            try disk.write(SnapshotName.file(base.index), offset: 0, bytes: bytes)
            try disk.sync(SnapshotName.file(base.index))
        } catch {
            throw .disk(error)
        }
        try LogRecovery.initialize(&disk, identity: identity, base: base, settings: settings)
    }

    /// Encodes the initial store in the format of `KVCore/Snapshots/SnapshotFormat.swift`.
    private func content(_ membership: MembershipRecord) -> [UInt8] {
        var body: [UInt8] = []
        var hash: UInt64 = 0
        func add(_ kind: UInt8, _ payload: [UInt8]) {
            let content = [kind] + payload
            hash = content.withUnsafeBytes { KVCore.SnapshotFormat.hash(previous: hash, $0) }
            body.append(littleEndian: UInt32(content.count))
            body += content
            body.append(littleEndian: hash)
        }
        var header: [UInt8] = []
        header.append(littleEndian: UInt32(2))
        for number in [revision, revision] { header.append(littleEndian: number) }
        for number in [position.index, position.term, 0] { header.append(littleEndian: number) }
        add(1, header)
        add(2, Self.encoded(membership))
        var version: [UInt8] = [0]
        version.append(lengthPrefixed: Self.key)
        version.append(littleEndian: revision)
        version.append(littleEndian: UInt32(0))
        for number in [revision, 1, 0] { version.append(littleEndian: number) }
        version.append(lengthPrefixed: [])
        add(4, version)
        var end: [UInt8] = []
        for number in [0, 1, 1] as [UInt64] { end.append(littleEndian: number) }
        add(5, end)
        return body
    }

    private static func encoded(_ membership: MembershipRecord) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: UInt32(membership.members.count))
        for member in membership.members {
            bytes.append(littleEndian: member.id)
            bytes.append(member.role.rawValue)
            bytes.append(lengthPrefixed: [])
            bytes.append(littleEndian: UInt32(member.peerURLs.count))
            for url in member.peerURLs { bytes.append(lengthPrefixed: url.utf8) }
            bytes.append(littleEndian: UInt32(0))
            bytes.append(0)
        }
        bytes.append(littleEndian: UInt32(0))
        return bytes
    }
}
