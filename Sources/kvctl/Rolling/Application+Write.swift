extension Application {
    /// One transaction of an instance. It requires that the failure and the records that it
    /// replaces are still as in `basis`, so a delayed copy cannot undo a later one.
    struct Write: Sendable {
        /// Of each kind of key. Keeps a transaction below the limit on its operations.
        private static let maxChanges: Int = 32
        /// Records of prefixes without a reader stay for its return, but not without bound.
        private static let maxUnreadPrefixes: Int = 64

        let id: String
        let basis: Application
        private(set) var status: Instance
        /// Takes a turn, which requires that no key was written since `basis`.
        let isClaim: Bool
        /// The failure to leave in the store.
        var failure: Failure?
        private(set) var removedTurns: [String] = []
        private(set) var proven: [(prefix: Prefix, record: Proven?)] = []

        init(of id: String, _ status: Instance, on basis: Application, isClaim: Bool) {
            (self.id, self.status, self.basis) = (id, status, basis)
            (self.isClaim, failure) = (isClaim, basis.failure)
            if isClaim { (self.status.state, self.status.waitingSince) = (.updating, nil) }
        }

        var isNeeded: Bool {
            isClaim || status != basis.instances[id]?.status || failure != basis.failure
                || !removedTurns.isEmpty || !proven.isEmpty
        }

        /// Ends a change with a failure or without one, and forgets what it has lost.
        mutating func settle(_ failure: Failure?) {
            self.failure = failure
            removedTurns = Array(
                basis.lostTurns.keys.filter { $0 != id }.sorted().prefix(Self.maxChanges))
            guard basis.proven.count > Self.maxUnreadPrefixes else { return }
            let read: Set<Prefix> = Set(
                (basis.statuses(except: id) + [status]).flatMap { $0.prefixes ?? [] })
            proven += basis.proven.filter { !read.contains($0.key) }
                .sorted { $0.value.written > $1.value.written }
                .dropFirst(Self.maxUnreadPrefixes).prefix(Self.maxChanges).map { ($0.key, nil) }
        }

        /// Opens the prefixes of a change that this instance takes part in, and advances those
        /// whose readers are all up to date.
        ///
        /// - Parameter good: the revision of its values before the change, for a prefix without a record.
        mutating func updateProvenVersion(changed: [Prefix], good: Int64) {
            let all: [Instance] = basis.statuses(except: id) + [status]
            for prefix in status.prefixes ?? [] where proven.count < Self.maxChanges {
                let stored: Proven? = basis.proven[prefix]?.record
                var record: Proven? = stored
                let readers: [Instance] = all.filter { $0.reads(prefix) }
                let isSuspect: Bool =
                    status.reason != nil && basis.failure?.prefixes?.contains(prefix) != false
                if status.isInChange, changed.contains(prefix) {
                    record = basis.startingPoint(of: prefix) ?? stored
                    if record == nil, 0 < good, good <= basis.revision {
                        record = Proven(revision: good)
                    }
                    record?.isOpen = true
                } else if status.state == .ready, !isSuspect,
                    !readers.contains(where: \.isInChange),
                    let seen = readers.compactMap(\.seen).min(),
                    // A higher one is from before the cluster was rebuilt.
                    seen >= stored?.revision ?? 1, seen <= basis.revision
                {
                    record = Proven(revision: seen)
                }
                // Each claim rewrites it, which shows `hasAbandonedChange` that it is still in use.
                if record != stored || isClaim && record?.isOpen == true {
                    proven.append((prefix, record))
                }
            }
        }
    }
}
