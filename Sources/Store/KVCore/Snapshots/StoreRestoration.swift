import ByteCoding
import EtcdWire

// A restore makes a new cluster of what an old one held: of its store, or of another's keys and leases.
//
// The new cluster has the present keys, with their revisions and versions, and the leases. Its revision is
// bumped past those that clients have seen, and all earlier ones count as compacted. So whoever watches or
// caches notices, and reads anew.

/// What a new cluster begins with, ready to be written as its first snapshot.
public struct RestoredState: Sendable {
    /// The state.
    public let view: StoreView
    /// The members.
    public let membership: MembershipRecord

    /// Leases in it.
    public var leaseCount: Int { view.leases.count }

    /// The index of the entry that the state counts as, and its term.
    public static let index: UInt64 = 1
    /// See `index`.
    public static let term: UInt64 = 1
}

/// Why something can't be part of a store.
public struct RestorationError: Error, Equatable, Sendable {
    /// What is wrong with it.
    public let reason: String
}

extension Store {
    /// Leaves users and roles behind: everybody may do everything then.
    public mutating func forgetUsers() { authBox = Boxed(AuthState()) }

    /// The present state as the beginning of a new cluster.
    ///
    /// - Parameters:
    ///   - bump: what is added to the revision; may be 0.
    ///   - tokenSecret: random; a store with users needs one. Who logged in at the old cluster must log in
    ///     again.
    public consuming func restored(
        bumpingRevisionBy bump: UInt64, membership record: MembershipRecord,
        tokenSecret: [UInt8] = []
    ) throws(RestorationError) -> RestoredState {
        guard bump <= SnapshotFormat.maximumNumber - revision else {
            throw RestorationError(
                reason: """
                    its revision is \(revision), which leaves no room for a bump of \(bump); give a \
                    smaller --bump-revision
                    """)
        }
        revision += Int64(bump)
        compactedRevision = revision
        (appliedIndex, appliedTerm) = (RestoredState.index, RestoredState.term)
        // Rules and alarms were the old members'; the new ones agree on theirs.
        var auth = auth
        let hasUsers = !auth.isPristine
        guard !hasUsers || tokenSecret.count == AuthState.tokenSecretBytes else {
            throw RestorationError(reason: "its users couldn't log in without a secret for tokens")
        }
        auth.tokenSecret = hasUsers ? tokenSecret : []
        authBox = Boxed(auth)
        rules = ClusterRules(
            version: hasMemory
                ? rules.version
                : hasUsers ? ClusterRules.versionWithUsers : ClusterRules.firstVersion,
            quotaBytes: limits.quotaBytes)
        (raisedAlarms, refusedBytes, appliedTime) = ([], 0, 0)
        membership = MemberTable()
        membership.apply(record)
        for var lease in leases.sorted() {
            lease.remainingSeconds = 0
            leases[lease.id] = lease
        }
        if bump > 0 { markRestored() }
        return RestoredState(view: takeView(), membership: record)
    }

    /// Each revision has a change, and this one is the deletion of a key that doesn't exist.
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

/// Takes the keys and leases of another store over, and believes nothing that is said of them.
public struct StoreImport: ~Copyable {
    /// Bytes of a key with its value. Both must fit into one frame of a snapshot.
    public static let maximumPairBytes = 15 << 20

    private var store = Store()

    /// An import of nothing yet.
    public init() {}

    /// Takes a lease over.
    public mutating func add(_ lease: LeaseInfo) throws(RestorationError) {
        guard lease.id != 0, lease.grantedSeconds > 0,
            lease.grantedSeconds <= StoreLimits.maximumLeaseSeconds
        else {
            throw RestorationError(
                reason: "lease \(lease.id) can't have \(lease.grantedSeconds) seconds")
        }
        store.leases[lease.id] = LeaseInfo(id: lease.id, grantedSeconds: lease.grantedSeconds)
    }

    /// Takes a put over, which replaces what was taken over of that key before.
    public mutating func put(_ pair: KeyValue) throws(RestorationError) {
        let numbers = pair.numbers
        let (create, mod) = (numbers.createRevision, numbers.modRevision)
        guard !pair.key.isEmpty else { throw RestorationError(reason: "a key is empty") }
        guard pair.key.count + pair.value.count <= Self.maximumPairBytes else {
            throw RestorationError(
                reason: """
                    a key with its value has \(pair.key.count + pair.value.count) bytes, more than \
                    \(Self.maximumPairBytes)
                    """)
        }
        guard create > 1, create <= mod, mod <= SnapshotFormat.maximumNumber, numbers.version > 0,
            numbers.version <= mod - create + 1, (numbers.version == 1) == (create == mod)
        else { throw RestorationError(reason: "the revisions of a key contradict each other") }
        store.revision = max(store.revision, mod)
        store.tree.upsert(VersionStorage.make(pair, lease: numbers.lease))
    }

    /// Takes a deletion over.
    public mutating func delete(_ key: ArraySlice<UInt8>) {
        guard let version = store.current(key) else { return }
        store.tree.remove(positionOf: version)
    }

    /// Takes etcd's users and roles over, by the changes that would make them.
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
                reason: "its users and roles can't be taken over: \(error.message)")
        }
        store.authBox = Boxed(auth)
    }

    /// Keys taken over.
    public var keyCount: Int { store.tree.count }

    /// Leaves keys without a lease whose lease isn't there, and says how many.
    public mutating func releaseStrays() -> Int {
        var strays: [VersionStorage] = []
        store.tree.reader.scan(.everything) { version in
            if version.lease != 0, store.leases[version.lease] == nil { strays.append(version) }
            return true
        }
        for stray in strays { store.tree.upsert(stray.copy(lease: 0, subRevision: 0)) }
        return strays.count
    }

    /// What was taken over, as the beginning of a new cluster.
    ///
    /// - Parameters:
    ///   - revision: the newest of the other store, which may be a deletion's.
    ///   - bump: what is added to the revision; may be 0.
    ///   - tokenSecret: random; needed if users were taken over.
    public consuming func restored(
        from revision: Int64, bumpingRevisionBy bump: UInt64, membership: MembershipRecord,
        tokenSecret: [UInt8] = []
    ) throws(RestorationError) -> RestoredState {
        _ = releaseStrays()
        store.revision = max(store.revision, min(revision, SnapshotFormat.maximumNumber))
        if bump == 0 { orderNewestChanges() }
        return try store.restored(
            bumpingRevisionBy: bump, membership: membership, tokenSecret: tokenSecret)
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
