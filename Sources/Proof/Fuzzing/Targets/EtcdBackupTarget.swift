import EtcdBackup
import KVCore
import MartletTestSupport

/// Fuzzes the import of an etcd snapshot into a store.
public struct EtcdBackupTarget: FuzzTarget {
    /// The target's name on the command line.
    public let name = "etcd-backup"
    /// A description of the input and the checked properties.
    public let summary = """
        an etcd snapshot with repaired checksums: a typed error, or a store that survives a round trip
        """

    /// Creates the target.
    public init() {}

    /// Returns valid inputs to start from.
    public func seeds() -> [[UInt8]] {
        [nil, 0, 3].map { BoltImage.backup(freePages: $0) } + [
            BoltImage.bytes([("key", [])]), Self.backupWithUsers,
        ]
    }

    /// Authentication is enabled, and the role `app` may read and write the keys from `a` to `b`.
    private static var backupWithUsers: [UInt8] {
        let root = Array("root".utf8)
        let app = Array("app".utf8)
        let permission = BoltImage.message([(1, nil, 2), (2, [0x61], 0), (3, [0x62], 0)])
        let appRole = BoltImage.message([(1, app, 0), (2, permission, 0)])
        let user = BoltImage.message([
            (1, root, 0), (2, Array("hash".utf8), 0), (3, app, 0), (3, root, 0),
        ])
        return BoltImage.bytes([
            ("auth", [(Array("authEnabled".utf8), [1])]),
            ("authRoles", [(app, appRole), (root, BoltImage.message([(1, root, 0)]))]),
            ("authUsers", [(root, user)]), ("key", []), ("meta", []),
        ])
    }

    /// Returns a mutated copy of an input.
    public func mutate(_ input: [UInt8], _ mutator: inout Mutator) -> [UInt8] {
        guard !input.isEmpty, !mutator.once(in: 8) else { return mutator.damage(input) }
        var bytes = input
        for _ in 0...mutator.below(3) {
            // Favour the start of a page, which holds its kind, counts and offsets.
            let page = mutator.below(bytes.count / BoltImage.pageBytes + 1) * BoltImage.pageBytes
            let place = page + mutator.below(mutator.once(in: 2) ? 64 : BoltImage.pageBytes)
            guard place < bytes.count else { continue }
            bytes[place] = UInt8(truncatingIfNeeded: mutator.number())
        }
        BoltImage.seal(&bytes)
        return bytes
    }

    /// Runs one input and checks the properties in `summary`.
    public func run(_ input: [UInt8]) throws(PropertyViolation) -> Behaviour {
        var trace = BehaviourTrace()
        var store = StoreImport()
        let summary: EtcdBackupSummary
        do throws(EtcdBackupError) {
            summary = try store.loadEtcdBackup(
                byteCount: input.count,
                read: { (offset, byteCount, buffer) throws(EtcdBackupError) in
                    guard offset >= 0, byteCount <= input.count - offset else {
                        throw .unreadable("beyond the end")
                    }
                    buffer = Array(input[offset..<offset + byteCount])
                }
            )
        } catch {
            trace.note("\(error)".filter { !$0.isNumber })
            try Self.check(error)
            return Behaviour(isAccepted: false, trace)
        }
        let isRestored = try Self.check(store, summary, &trace)
        return Behaviour(isAccepted: isRestored, trace)
    }

    static func check(_ error: EtcdBackupError) throws(PropertyViolation) {
        if case .unreadable = error {
            throw PropertyViolation("reads stay within the file")
        }
    }

    private static func check(
        _ store: consuming StoreImport, _ summary: EtcdBackupSummary, _ trace: inout BehaviourTrace
    ) throws(PropertyViolation) -> Bool {
        let keyCount = store.keyCount
        trace.note("\(keyCount) keys")
        let state: RestoredState
        do throws(RestorationError) {
            _ = try store.finishEtcdBackup(summary, includingUsers: true)
            state = try store.restored(
                from: summary.revision, bumpingRevisionBy: 1_000_000_000,
                membership: MembershipRecord(
                    members: [.init(id: 1, peerURLs: [], role: .voter)], removedIDs: []),
                tokenSecret: Array(repeating: 1, count: AuthState.tokenSecretBytes))
        } catch {
            trace.note(error.reason.filter { !$0.isNumber })
            return false
        }
        try Self.check(Self.readBack(state), takenOver: keyCount)
        return true
    }

    /// Writes a snapshot of the state, reads it back, and returns its key count or the error.
    private static func readBack(_ state: RestoredState) -> Result<Int, SnapshotError> {
        var encoder = SnapshotEncoder(state.view)
        var decoder = SnapshotDecoder()
        do throws(SnapshotError) {
            while let bytes = encoder.next(maxBytes: 1 << 20) { try decoder.feed(bytes) }
            let store = try decoder.finish()
            return .success(store.keyCount)
        } catch {
            return .failure(error)
        }
    }

    /// Checks the key count after the round trip. The restore itself adds one key.
    static func check(
        _ read: Result<Int, SnapshotError>, takenOver keyCount: Int
    ) throws(PropertyViolation) {
        try require(
            read == .success(keyCount + 1), "an imported store survives a round trip", "\(read)"
        )
    }
}
