/// The state of a `KeyReconciler`: its lease, and the order of its requests. Performs no I/O.
struct ReconcilerState {
    enum Step {
        case revoke(Int64)
        case resume(Int64)
        case grant
        /// Lists the keys of the lease, to find those that are no longer wanted.
        case list(Int64)
        case inherit([Etcd.KeyValue])
        case keys(DeclaredKeys.Step)
    }

    var keys: DeclaredKeys
    /// The lease of the previous run, until it is resumed.
    var savedLease: Int64?
    /// The lease to revoke.
    var releasedLease: Int64?
    var wantsLease: Bool = false
    var writeCount: Int = 0
    private var needsListing: Bool = false
    private var hasInherited: Bool = false
    private var seen = SeenCluster()
    private var expiry: ContinuousClock.Instant?
    private var comparisonCount: Int = 0
    private var requestFailure: KVClientError?
    private var renewalFailure: KVClientError?
    private var requestCauses = ReportedCauses()
    private var renewalCauses = ReportedCauses()
    private var failureCount: Int = 0

    init(savedLease: Int64?, isManaged: @escaping @Sendable ([UInt8]) -> Bool) {
        keys = DeclaredKeys(isManaged: isManaged)
        self.savedLease = savedLease
    }

    var status: KeyReconciler.Status {
        KeyReconciler.Status(
            lease: keys.lease, isLeaseAlive: expiry != nil,
            isSettled: keys.isSettled && releasedLease == nil && wantsLease == (keys.lease != 0),
            failure: requestFailure ?? renewalFailure, failureCount: failureCount,
            rejections: keys.rejections, writeCount: writeCount, comparisonCount: comparisonCount)
    }

    mutating func next(at now: ContinuousClock.Instant) -> Step? {
        // A grant was in flight during the release.
        if !wantsLease, keys.lease != 0 { release() }
        if let releasedLease { return .revoke(releasedLease) }
        if wantsLease, keys.lease == 0 { return savedLease.map(Step.resume) ?? .grant }
        if needsListing, keys.lease != 0 {
            needsListing = false
            return .list(keys.lease)
        }
        if !hasInherited, keys.lease != 0, !keys.hasUnreadKeys {
            hasInherited = true
            return .inherit(keys.inherit())
        }
        let step: Step? = keys.next(at: now).map(Step.keys)
        if keys.isSettled, requestFailure.take() != nil { keys.events.append(.recovered) }
        return step
    }

    mutating func compareAll() {
        needsListing = true
        comparisonCount += 1
        keys.compareAll()
    }

    /// A lease that is alive proves nothing, because a backup holds it too.
    mutating func check(_ header: Etcd.ResponseHeader) {
        if !seen.admits(header) {
            seen = SeenCluster()
            compareAll()
        }
        seen.add(header)
    }

    mutating func fail(_ error: KVClientError) {
        if requestFailure == nil { requestCauses = ReportedCauses() }
        if requestCauses.insert(error) { keys.events.append(.failed(error)) }
        requestFailure = error
        failureCount += 1
        compareAll()
    }

    // MARK: - The lease

    mutating func acquire(_ id: Int64, ttlSeconds: Int64, requestedAt: ContinuousClock.Instant) {
        needsListing = savedLease.take() != nil
        expiry = requestedAt + .seconds(ttlSeconds)
        comparisonCount += 1
        keys.use(lease: id)
        keys.events.append(.leaseActive(id, ttlSeconds: ttlSeconds))
    }

    mutating func renew(
        _ id: Int64, _ response: Etcd.LeaseKeepAliveResponse, requestedAt: ContinuousClock.Instant
    ) {
        guard id == keys.lease, response.ttl > 0 else { return lose(id) }
        expiry = requestedAt + .seconds(response.ttl)
        check(response.header)
        guard renewalFailure.take() != nil else { return }
        keys.events.append(.leaseActive(id, ttlSeconds: response.ttl))
        compareAll()
    }

    mutating func failRenewal(_ id: Int64, _ error: KVClientError, at now: ContinuousClock.Instant)
    {
        guard id == keys.lease else { return }
        if renewalFailure == nil { renewalCauses = ReportedCauses() }
        if renewalCauses.insert(error) { keys.events.append(.renewalFailed(error)) }
        renewalFailure = error
        guard let end = expiry, end <= now else { return }
        expiry = nil
        keys.events.append(.leaseOverdue(id))
    }

    mutating func lose(_ id: Int64) {
        guard id == keys.lease, id != 0 else { return }
        keys.events.append(.leaseLost(id))
        dropLease()
    }

    mutating func replace(_ id: Int64) {
        if id == keys.lease { dropLease() }
    }

    mutating func abandon(_ id: Int64) {
        guard id == keys.lease else { return }
        keys.disown(lease: id)
        dropLease()
    }

    mutating func release() {
        releasedLease = keys.lease != 0 ? keys.lease : savedLease.take() ?? releasedLease
        wantsLease = false
        keys.withdrawAll()
        dropLease()
    }

    private mutating func dropLease() {
        expiry = nil
        renewalFailure = nil
        keys.use(lease: 0)
    }
}
