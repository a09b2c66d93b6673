import EtcdWire
import MartletByteCoding

// A restore creates a new cluster from an old cluster's store, or from etcd's keys and leases.
//
// The new cluster has the current keys, with their revisions and versions, and the leases. Its
// revision is bumped past those that clients have seen, and all earlier revisions are treated as
// compacted. Clients that watch or cache therefore notice the restore and reload.

/// The initial state of a restored cluster, ready to be written as its first snapshot.
public struct RestoredState: Sendable {
    /// A view of the restored store.
    public let view: StoreView
    /// The members of the new cluster.
    public let membership: MembershipRecord

    /// The number of restored leases.
    public var leaseCount: Int { view.leases.count }

    /// The log index of the restored snapshot.
    public static let index: UInt64 = 1
    /// The term of the restored snapshot.
    public static let term: UInt64 = 1
}

/// The reason that data cannot be restored or imported.
public struct RestorationError: Error, Equatable, Sendable {
    /// The error text.
    public let reason: String
}

extension Store {
    /// Removes all users and roles, which disables authentication.
    public mutating func removeUsers() { authBox = Boxed(AuthState()) }

    /// Turns the current state into the initial state of a new cluster.
    ///
    /// - Parameters:
    ///   - bump: The amount to add to the revision; may be 0.
    ///   - tokenSecret: A new random secret, required if the store has users. It invalidates the
    ///     old cluster's simple tokens.
    ///   - minimumAuthRevision: A revision that the old cluster's users have never reached. A JSON
    ///     Web Token from after the backup would otherwise outlast a password change.
    public consuming func restored(
        bumpingRevisionBy bump: UInt64, membership record: MembershipRecord,
        tokenSecret: [UInt8] = [], minimumAuthRevision: UInt64 = 0
    ) throws(RestorationError) -> RestoredState {
        guard bump <= SnapshotFormat.maximumNumber - revision else {
            throw RestorationError(
                reason: """
                    its revision is \(revision), which is too high for a bump of \(bump); use a \
                    smaller --bump-revision
                    """)
        }
        revision += Int64(bump)
        compactedRevision = revision
        appliedIndex = RestoredState.index
        appliedTerm = RestoredState.term
        // The quota and alarms belonged to the old members; the new ones set their own.
        var auth = auth
        let hasUsers = !auth.isPristine
        guard !hasUsers || tokenSecret.count == AuthState.tokenSecretBytes else {
            throw RestorationError(reason: "it has users, but no token secret was supplied")
        }
        auth.tokenSecret = hasUsers ? tokenSecret : []
        if hasUsers { auth.revision = max(auth.revision, minimumAuthRevision) }
        authBox = Boxed(auth)
        let lowestVersion: UInt32 =
            hasUsers ? ClusterVersionRecord.versionWithUsers : ClusterVersionRecord.firstVersion
        versionRecord = ClusterVersionRecord(
            clusterVersion: supportsChangeHistory ? versionRecord.clusterVersion : lowestVersion,
            quotaBytes: limits.quotaBytes)
        raisedAlarms = []
        rejectedBytes = 0
        appliedTime = 0
        membership = MemberTable()
        membership.apply(record)
        for var lease in leases.sorted() {
            lease.remainingSeconds = 0
            leases[lease.id] = lease
        }
        if bump > 0 { markRestored() }
        return RestoredState(view: takeView(), membership: record)
    }

    /// Gives the bumped revision a change, as every revision must have: the deletion of a key that
    /// does not exist.
    fileprivate mutating func markRestored() {
        var key: [UInt8] = [0]
        while current(key[...]) != nil { key.append(0) }
        let mark = key.withUnsafeBytes { key in
            VersionStorage.make(
                createRevision: 0, modRevision: revision, version: 0, lease: 0, subRevision: 0,
                key: key, value: UnsafeRawBufferPointer(start: nil, count: 0))
        }
        tree.upsert(mark)
        hasher.combine(mark)
    }
}

/// Imports and checks the keys and leases of another store, which are untrusted.
public struct StoreImport: ~Copyable {
    /// The maximum combined size of a key and its value, which must fit into one snapshot frame.
    public static let maximumPairBytes = 15 << 20

    private var store = Store()

    /// Creates an empty import.
    public init() {}

    /// Imports a lease.
    public mutating func add(_ lease: LeaseInfo) throws(RestorationError) {
        guard lease.id != 0, lease.grantedSeconds > 0,
            lease.grantedSeconds <= StoreLimits.maximumLeaseSeconds
        else {
            throw RestorationError(
                reason:
                    "lease \(lease.id) has an invalid ID or TTL (\(lease.grantedSeconds) seconds)")
        }
        store.leases[lease.id] = LeaseInfo(id: lease.id, grantedSeconds: lease.grantedSeconds)
    }

    /// Imports a put, replacing any earlier one of the same key.
    public mutating func put(_ pair: KeyValue) throws(RestorationError) {
        let numbers = pair.numbers
        let create = numbers.createRevision
        let mod = numbers.modRevision
        guard !pair.key.isEmpty else { throw RestorationError(reason: "a key is empty") }
        guard pair.key.count + pair.value.count <= Self.maximumPairBytes else {
            throw RestorationError(
                reason: """
                    a key and its value have \(pair.key.count + pair.value.count) bytes; the \
                    maximum is \(Self.maximumPairBytes)
                    """)
        }
        guard create > 1, create <= mod, mod <= SnapshotFormat.maximumNumber, numbers.version > 0,
            numbers.version <= mod - create + 1, (numbers.version == 1) == (create == mod)
        else { throw RestorationError(reason: "a key has inconsistent revisions") }
        store.revision = max(store.revision, mod)
        store.tree.upsert(VersionStorage.make(pair, lease: numbers.lease))
    }

    /// Imports a deletion.
    public mutating func delete(_ key: ArraySlice<UInt8>) {
        guard let version = store.current(key) else { return }
        store.tree.remove(positionOf: version)
    }

    /// Imports etcd's users and roles by applying the changes that would create them.
    public mutating func add(
        users: [[UInt8]], roles: [[UInt8]], isEnabled: Bool
    ) throws(RestorationError) {
        var auth = AuthState()
        do throws(EtcdError) {
            for role in roles { try auth.add(role: role) }
            for user in users { try auth.add(user: user) }
            if isEnabled { _ = try auth.apply(AuthEntry(.enable, tokenSecret: [])) }
        } catch {
            throw RestorationError(
                reason: "its users and roles cannot be imported: \(error.message)")
        }
        store.authBox = Boxed(auth)
    }

    /// The number of imported keys.
    public var keyCount: Int { store.tree.count }

    /// Returns a view of the imported keys.
    package mutating func takeView() -> StoreView { store.takeView() }

    /// Detaches keys from leases that do not exist, and returns the number of such keys.
    public mutating func detachOrphanedKeys() -> Int {
        var orphans: [VersionStorage] = []
        store.tree.reader.scan(.everything) { version in
            if version.lease != 0, store.leases[version.lease] == nil { orphans.append(version) }
            return true
        }
        for orphan in orphans { store.tree.upsert(orphan.copy(lease: 0, subRevision: 0)) }
        return orphans.count
    }

    /// Turns the imported data into the initial state of a new cluster.
    ///
    /// - Parameters:
    ///   - revision: The source's newest revision, which may be that of a deletion.
    ///   - bump: The amount to add to the revision; may be 0.
    ///   - tokenSecret: A new random secret, required if users were imported.
    ///   - minimumAuthRevision: A revision that the source's users have never reached.
    public consuming func restored(
        from revision: Int64, bumpingRevisionBy bump: UInt64, membership: MembershipRecord,
        tokenSecret: [UInt8] = [], minimumAuthRevision: UInt64 = 0
    ) throws(RestorationError) -> RestoredState {
        _ = detachOrphanedKeys()
        store.revision = max(store.revision, min(revision, SnapshotFormat.maximumNumber))
        if bump == 0 { orderNewestChanges() }
        return try store.restored(
            bumpingRevisionBy: bump, membership: membership, tokenSecret: tokenSecret,
            minimumAuthRevision: minimumAuthRevision)
    }

    /// Without a bump, the newest revision stays in the history, where its changes need an order.
    /// If they were all deletions, none was imported.
    private mutating func orderNewestChanges() {
        let revision: Int64 = store.revision
        var newest: [VersionStorage] = []
        store.tree.reader.scan(.everything) { version in
            if version.modRevision == revision { newest.append(version) }
            return true
        }
        for (index, version) in newest.enumerated() {
            store.tree.upsert(version.copy(lease: version.lease, subRevision: UInt32(index)))
        }
        if newest.isEmpty, revision > 1 { store.markRestored() }
    }
}

extension VersionStorage {
    fileprivate static func make(_ pair: KeyValue, lease: Int64) -> VersionStorage {
        pair.key.withUnsafeBytes { key in
            pair.value.withUnsafeBytes { value in
                make(
                    createRevision: pair.numbers.createRevision,
                    modRevision: pair.numbers.modRevision, version: pair.numbers.version,
                    lease: lease, subRevision: 0, key: key, value: value)
            }
        }
    }

    fileprivate func copy(lease: Int64, subRevision: UInt32) -> VersionStorage {
        withKey { key in
            withValue { value in
                VersionStorage.make(
                    createRevision: createRevision, modRevision: modRevision, version: version,
                    lease: lease, subRevision: subRevision, key: key, value: value)
            }
        }
    }
}
