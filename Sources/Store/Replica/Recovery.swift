import KVCore
import MartletDurableLog
import MartletRaftCore

/// The state recovered from a member's data directory at startup.
public struct RecoveredReplica: Sendable {
    /// The cluster, member and directory IDs.
    public let identity: DirectoryIdentity
    /// Where a torn write was truncated, or nil after a clean stop.
    public var tornTail: String? { log.tornTail }
    /// The number of entries in the recovered log.
    public var entryCount: Int { log.entries.count }

    /// A copy of the log, which shares the entries' memory until `takeLog`.
    var log: RecoveredLog { logBox.copy }
    private let logBox: TransferBox<RecoveredLog>
    /// The Raft metadata of each entry, stored so that the digests are computed only once.
    let metadata: [EntryMetadata]
    let snapshot: LoadedSnapshot?
    let limits: StoreLimits
    let membership: MembershipRecord
    let purges: PurgeRecord?
    private(set) var starts: StartHistory
    /// The small files that a start reads, as `begin` has left them.
    private(set) var fixedRecords: [NeededFile] = []
    /// Whether another process ran on the directory before the one that called `begin`.
    private(set) var isRestart: Bool = false

    /// Initializes the data directory of a new member.
    ///
    /// - Parameter isJoining: Whether the cluster already exists. The member then starts from its
    ///   leader's snapshot, and uses `membership` only to find its peers until that arrives.
    public static func initialize(
        _ disk: inout some Disk, identity: DirectoryIdentity, membership: MembershipRecord,
        isJoining: Bool = false, settings: DurableLogSettings
    ) throws(LogError) {
        let start = isJoining ? LogPosition.joining : .zero
        try LogRecovery.initialize(
            &disk, identity: identity,
            base: LogBase(
                index: start.index, term: start.term, chain: start.chain,
                configuration: membership.encode()), settings: settings)
    }

    /// Recovers a data directory. The only change that it makes is to remove unfinished files, and
    /// only once it has accepted the directory.
    ///
    /// - Parameter preloaded: Returns the snapshot in a file, if the caller has loaded it already.
    public static func open(
        _ disk: inout some Disk, identity: DirectoryIdentity, limits: StoreLimits,
        pieces: SnapshotChunkSizes = SnapshotChunkSizes(),
        preloaded: (_ file: String) -> LoadedSnapshot? = { _ in nil }
    ) throws(LogError) -> RecoveredReplica {
        let log = try LogRecovery.open(&disk, identity: identity)
        guard let membership = MembershipRecord.decode(log.base.configuration[...]) else {
            throw .corrupt(
                file: "the log", offset: 0, reason: "cannot decode the membership in its base")
        }
        try checkTerms(log)
        let metadata = log.entries.map { EntryMetadata(term: $0.term, bytes: $0.bytes) }
        let positions = chainPositions(log, metadata)
        let snapshot = try newestSnapshot(
            &disk, positions: positions, identity: identity, limits: limits, pieces: pieces,
            preloaded: preloaded)
        let starts = try StartHistory(from: &disk)
        let purges: PurgeRecord? = try? PurgeRecord.read(from: &disk)
        try settle(&disk, on: snapshot)
        return RecoveredReplica(
            identity: identity, logBox: TransferBox(log), metadata: metadata, snapshot: snapshot,
            limits: limits, membership: membership,
            purges: purges?.directory == identity.directoryID ? purges : nil, starts: starts)
    }

    /// Records a new process in the directory, before it contacts any peer. On a full disk nothing
    /// is recorded, and the previous start ID stays in use.
    public mutating func begin(boot: UInt64, on disk: inout some Disk) throws(LogError) {
        // The log shows the starts that a full disk or the first release has not recorded.
        isRestart =
            starts.current != nil || entryCount > 0
            || log.vote != RecordedVote(term: log.base.term, vote: 0)
        do throws(LogError) {
            var record = starts
            try record.add(boot, lastIndex: log.lastIndex, to: &disk)
            starts = record
        } catch {
            guard case .disk(let cause) = error, cause.kind == .noSpace else { throw error }
        }
        let names: [String] = [
            DirectoryIdentity.file, StartRecord.file, StartIndexes.file, RestoreMark.file,
            LoneRestore.file,
        ]
        for name in names {
            guard let bytes = try disk.contents(of: name) else { continue }
            fixedRecords.append(
                NeededFile(name: name, byteCount: bytes.count, content: .record(bytes)))
        }
    }

    /// Checks that the log's terms never decrease, and that none exceeds the recorded term (thesis
    /// 3.3).
    private static func checkTerms(_ log: RecoveredLog) throws(LogError) {
        var term = log.base.term
        for entry in log.entries {
            guard entry.term >= term else {
                throw .corrupt(
                    file: "the log", offset: 0,
                    reason: "entry \(entry.index) has an older term than the previous entry")
            }
            term = entry.term
        }
        guard term <= log.vote.term else {
            throw .corrupt(
                file: "the log", offset: 0,
                reason: "its last term \(term) is newer than the recorded term \(log.vote.term)")
        }
    }

    /// Loads the newest snapshot that matches the log.
    private static func newestSnapshot(
        _ disk: inout some Disk, positions: [LogPosition], identity: DirectoryIdentity,
        limits: StoreLimits, pieces: SnapshotChunkSizes, preloaded: (String) -> LoadedSnapshot?
    ) throws(LogError) -> LoadedSnapshot? {
        let base = positions[0].index
        let last = positions[positions.count - 1].index
        var found: LoadedSnapshot?
        for index in try snapshotIndexes(&disk).reversed() where found == nil {
            guard index >= base, index <= last else { continue }
            let file: String = SnapshotName.file(index)
            let snapshot: LoadedSnapshot =
                if let snapshot = preloaded(file) {
                    snapshot
                } else {
                    try LoadedSnapshot.load(
                        file, from: &disk, clusterID: identity.clusterID, limits: limits,
                        pieces: pieces)
                }
            let position = LogPosition(
                index: index, term: snapshot.base.term, chain: snapshot.base.chain)
            guard positions[Int(index - base)] == position else { continue }
            guard (try? snapshot.mark) != nil else {
                throw .corrupt(
                    file: file, offset: 0, reason: "cannot decode the membership in its header")
            }
            found = snapshot
        }
        if found == nil, base > 0 {
            throw .missing(
                file: "a snapshot",
                reason: "the log needs the file \(SnapshotName.file(base)) or a later one")
        }
        return found
    }

    private static func snapshotIndexes(_ disk: inout some Disk) throws(LogError) -> [UInt64] {
        do throws(DiskError) {
            return try disk.list().compactMap(SnapshotName.index).sorted()
        } catch {
            throw .disk(error)
        }
    }

    /// Makes the newest snapshot's name durable, because a killed process may have renamed it
    /// without syncing. Removes temporary files, and later snapshots, which were received but never
    /// installed. Earlier ones stay until the log's last batch has been rewritten durably.
    private static func settle(_ disk: inout some Disk, on newest: LoadedSnapshot?) throws(LogError)
    {
        let indexes = try snapshotIndexes(&disk)
        let kept = newest?.base.index ?? 0
        do throws(DiskError) {
            for file in try disk.list() where file.hasSuffix(".tmp") { try disk.remove(file) }
            if newest != nil { try disk.syncDirectory() }
            for index in indexes where index > kept {
                try disk.remove(SnapshotName.file(index))
            }
        } catch {
            throw .disk(error)
        }
    }

    /// Returns the positions of the base and of each entry.
    static func chainPositions(
        _ log: RecoveredLog, _ metadata: [EntryMetadata]
    ) -> [LogPosition] {
        var position = LogPosition(
            index: log.base.index, term: log.base.term, chain: log.base.chain)
        var positions = [position]
        positions.reserveCapacity(log.entries.count + 1)
        for entry in metadata {
            position.index += 1
            position.chain = chainHash(position.chain, index: position.index, entry: entry)
            position.term = entry.term
            positions.append(position)
        }
        return positions
    }

    // MARK: - Building a replica

    var snapshotByteCount: Int { snapshot?.byteCount ?? 0 }

    /// The total size of the entries after the snapshot.
    var logByteCount: Int {
        let covered = snapshot?.base.index ?? 0
        return log.entries.reduce(0) { $0 + ($1.index > covered ? $1.bytes.count : 0) }
    }

    /// Moves the log out. It cannot be accessed afterwards.
    func takeLog() -> RecoveredLog { logBox.take() }

    func takeStore() -> Store {
        snapshot?.store.take() ?? Store(limits: limits, membership: membership)
    }

    /// The configuration entries that the snapshot covers. They are not applied again, but the
    /// log's base may still move to any of them.
    var coveredMemberships: [(index: LogIndex, record: [UInt8])] {
        let covered = snapshot?.base.index ?? 0
        return log.entries.prefix { $0.index <= covered }.compactMap { entry in
            guard let envelope = try? Envelope(decoding: entry.bytes),
                envelope.kind == .configuration
            else { return nil }
            return (entry.index, Array(envelope.body))
        }
    }

    func makeTail(maxAppliedBytes: Int) -> EntryTail {
        var tail = EntryTail(firstIndex: log.base.index + 1, maxAppliedBytes: maxAppliedBytes)
        for entry in log.entries { tail.append(entry.bytes, at: entry.index) }
        return tail
    }

    func makeRaft(settings: RaftSettings, seed: UInt64, now: Microseconds) -> Raft {
        let base = LogPosition(
            index: log.base.index, term: log.base.term, chain: log.base.chain)
        let baseMark = SnapshotMark(position: base, configuration: membership.configuration)
        // The membership was decoded before, so a failure now would mean memory corruption.
        let snapshotMark = snapshot.map { snapshot in
            guard let mark = try? snapshot.mark else {
                preconditionFailure("the membership of a verified snapshot must be decodable")
            }
            return mark
        }
        return Raft(
            id: identity.memberID, settings: settings,
            hardState: HardState(
                term: log.vote.term, vote: log.vote.vote == 0 ? nil : log.vote.vote),
            snapshot: snapshotMark ?? baseMark, base: base,
            baseConfiguration: membership.configuration,
            entries: zip(metadata, log.entries).map { metadata, entry in
                (metadata, (try? PeerCodec.configuration(in: entry.bytes)) ?? nil)
            },
            durableIndex: log.durableIndex, commitIndex: log.commitIndex, seed: seed, now: now)
    }
}
