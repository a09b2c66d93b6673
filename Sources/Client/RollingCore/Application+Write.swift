extension Application {
    /// One transaction of an instance. It requires that the failure and the records that it
    /// replaces are still as in `basis`, so a delayed copy cannot undo a later one.
    package struct Write: Sendable {
        /// The most turns, and the most proven records, that one step of a write changes. This
        /// keeps the transaction below the limit on its operations.
        private static let maxChanges: Int = 32
        /// The record of a prefix without a reader is kept in case one returns, up to this number.
        private static let maxUnreadPrefixes: Int = 64

        package let id: String
        package let basis: Application
        package private(set) var status: Instance
        /// Takes a turn, which requires that no key was written since `basis`.
        package let isClaim: Bool
        /// The failure to leave in the store.
        package var failure: Failure?
        package private(set) var removedTurns: [String] = []
        package private(set) var proven: [(prefix: Prefix, record: Proven?)] = []

        init(of id: String, _ status: Instance, on basis: Application, isClaim: Bool) {
            self.id = id
            self.status = status
            self.basis = basis
            self.isClaim = isClaim
            failure = basis.failure
            if isClaim {
                self.status.state = .updating
                self.status.waitingSince = nil
            }
        }

        /// What holds this instance, with the name of the one that has failed.
        package var stopReason: String? {
            guard let reason = status.reason else { return nil }
            return reason == basis.failure?.summary ? reason : "\(status.name): \(reason)"
        }

        var isNeeded: Bool {
            isClaim || status != basis.instances[id]?.status || failure != basis.failure
                || !removedTurns.isEmpty || !proven.isEmpty
                || basis.instances[id].map(basis.precedesRetry) == true
        }

        mutating func forgetLostTurns(before revision: Int64) {
            let old: [String: Int64] = basis.lostTurns.filter {
                $0.key != id && $0.value < revision
            }
            removedTurns = Array(old.keys.sorted().prefix(Self.maxChanges))
        }

        mutating func forgetUnreadPrefixes() {
            guard basis.proven.count > Self.maxUnreadPrefixes else { return }
            let read: Set<Prefix> = Set(
                (basis.statuses(except: id) + [status]).flatMap { $0.prefixes ?? [] })
            proven += basis.proven.filter { !read.contains($0.key) }
                .sorted { $0.value.written > $1.value.written }
                .dropFirst(Self.maxUnreadPrefixes).prefix(Self.maxChanges).map { ($0.key, nil) }
        }

        /// Opens the prefixes of a change that this instance takes part in, and advances those
        /// whose healthy readers are all up to date.
        ///
        /// - Parameter good: the revision of its values before the change, for a prefix without a record.
        mutating func updateProvenVersion(changed: [Prefix], good: Int64) {
            let all: [Instance] = basis.statuses(except: id) + [status]
            for prefix in status.prefixes ?? [] where proven.count < Self.maxChanges {
                let stored: Proven? = basis.proven[prefix]?.record
                let readers: [Instance] = all.filter { $0.isHealthy && $0.reads(prefix) }
                // An unhealthy instance may lag behind. It must not reopen a record each time that
                // the healthy readers have closed it.
                let mayOpen: Bool = status.isHealthy || readers.isEmpty
                let record: Proven? =
                    changed.contains(prefix) && mayOpen
                    ? openRecord(of: prefix, good: good)
                    : advancedRecord(of: prefix, readers: readers) ?? stored
                if record != stored { proven.append((prefix, record)) }
            }
        }

        private func openRecord(of prefix: Prefix, good: Int64) -> Proven? {
            if let known = basis.startingPoint(of: prefix) ?? basis.proven[prefix]?.record {
                return Proven(revision: known.revision, isOpen: true)
            }
            return 0 < good && good <= basis.revision ? Proven(revision: good, isOpen: true) : nil
        }

        /// Only an instance that is ready with the values proves them.
        private func advancedRecord(of prefix: Prefix, readers: [Instance]) -> Proven? {
            let mayHaveFailed: Bool = basis.failure?.prefixes?.contains(prefix) ?? true
            let isSuspect: Bool = status.reason != nil && mayHaveFailed
            let lowestRevision: Int64 = basis.proven[prefix]?.record.revision ?? 1
            // The readers that an outage has made sick are about to return, and need their turns.
            let mayBeOutage: Bool = basis.statuses(except: id).contains { $0.failing == true }
            guard status.state == .ready, status.isHealthy, !isSuspect, !mayBeOutage,
                !readers.contains(where: \.isInChange), let seen = readers.compactMap(\.seen).min(),
                seen >= lowestRevision,
                // A higher one is from before the cluster was rebuilt.
                seen <= basis.revision
            else { return nil }
            return Proven(revision: seen)
        }
    }
}
