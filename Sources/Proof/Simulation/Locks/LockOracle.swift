/// Checks the guarantees of one lock against the committed log.
///
/// A client that was granted the lock keeps it until it unlocks or its lease ends, and fencing
/// tokens rise. A request that ends without a grant leaves no key that cannot have been granted.
/// No request brings back a key that it has lost, whether or not it is granted in the end.
struct LockOracle {
    /// It sorts before every range that the other clients delete.
    static let name: [UInt8] = Array("a-lock".utf8)
    private static let start: [UInt8] = name + "/".utf8
    private static let end: [UInt8] = name + "0".utf8

    /// The key of the client that knows that it holds the lock.
    private var holder: Model.Version?
    private var lastToken: Int64 = 0
    /// The values of the requests that have ended without a grant. Each request has its own value.
    private var departed: Set<[UInt8]> = []
    /// The create revision of the key that each request has written, by the request's value.
    private var places: [[UInt8]: Int64] = [:]
    private var checkedRevision: Int64 = 0

    /// Returns the lock's keys at a revision, front first.
    static func queue(in model: Model, at revision: Int64) -> [Model.Version] {
        model.values(start, end, at: revision).sorted { $0.create < $1.create }
    }

    /// Checks a grant that reaches its client, with the revision in the response's header.
    mutating func granted(
        lease: Int64, token: Int64, at revision: Int64, _ model: Model
    ) throws(Violation) {
        Check.lockGrants.decided()
        guard let front = Self.queue(in: model, at: revision).first, front.lease == lease,
            front.create == token
        else { throw Violation("LockOracle", "token \(token) is not at the front at \(revision)") }
        // The lease ended while the response was in flight, so later tokens may have been granted.
        guard model.leases[lease] != nil else { return }
        guard token > lastToken else {
            throw Violation("LockOracle", "token \(token) is granted after token \(lastToken)")
        }
        holder = front
        lastToken = token
        try checkHolder(model)
    }

    /// Records that a client is about to unlock.
    mutating func released(token: Int64) {
        if holder?.create == token { holder = nil }
    }

    /// Checks a request that has ended without a grant, and has nothing left in progress.
    ///
    /// - Parameter isInDoubt: Whether its member never learned what the request has left.
    mutating func left(value: [UInt8], isInDoubt: Bool, _ model: Model) throws(Violation) {
        guard !Exemption.lockKeyInDoubt.applies(if: isInDoubt) else { return }
        Check.lockCleanUp.decided()
        departed.insert(value)
        let queue: [Model.Version] = Self.queue(in: model, at: model.revision)
        try checkDeparted(queue)
        Exemption.lockKeyPossiblyGranted.applies(if: queue.first?.value == value)
    }

    /// Checks the model after a committed entry.
    mutating func observe(_ model: Model) throws(Violation) {
        guard model.revision > checkedRevision else { return }
        checkedRevision = model.revision
        try checkHolder(model)
        try checkJoins(model)
        if model.changes(at: model.revision).contains(where: { departed.contains($0.version.value) }
        ) {
            try checkDeparted(Self.queue(in: model, at: model.revision))
        }
    }

    /// A key stays at the front for as long as it exists, so this also excludes a second holder.
    private func checkHolder(_ model: Model) throws(Violation) {
        guard let holder, model.leases[holder.lease] != nil else { return }
        Check.lockTenure.decided()
        guard model.value(holder.key, at: model.revision)?.create == holder.create else {
            throw Violation(
                "LockOracle",
                "the holder of token \(holder.create) has lost its key, but not its lease")
        }
    }

    /// The request's client may have unlocked through another member, and would never delete a new key.
    private mutating func checkJoins(_ model: Model) throws(Violation) {
        for change in model.changes(at: model.revision) {
            guard change.version.key.starts(with: Self.start),
                let key = model.value(change.version.key, at: model.revision)
            else { continue }
            Check.lockJoins.decided()
            if let earlier = places.updateValue(key.create, forKey: key.value),
                earlier != key.create
            {
                throw Violation(
                    "LockOracle", "the request that had token \(earlier) has joined the queue again"
                )
            }
        }
    }

    private func checkDeparted(_ queue: [Model.Version]) throws(Violation) {
        for key in queue where departed.contains(key.value) {
            // Another request has written this key too, and may have been granted it.
            if key.version > 1, key == queue.first { continue }
            throw Violation(
                "LockOracle", "an ended request leaves the key of lease \(key.lease) in the queue")
        }
    }
}
