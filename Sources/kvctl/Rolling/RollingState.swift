/// Decides when an instance may apply a change, and what it writes to its application's keys.
struct RollingState<Values: Equatable & Sendable> {
    typealias Version = ProgramVersion<Values>

    /// What this instance's values were at the revisions of a failure.
    struct Recollection: Sendable {
        let revision: Int64
        /// Nil if that revision is compacted.
        let failed: Values?
        /// From the store, and from the cache file.
        let good: [Version]
    }

    enum WriteResult: Sendable { case committed, conflict, unknown }

    /// A value can kill kvctl together with its program, so that nobody reports the failure.
    private static var lostSlotLimit: Int { 2 }
    /// Keeps a transaction below the limit on its operations.
    private static var maxRemovals: Int { 64 }

    let id: String
    let name: String
    private let maxUnavailable: Int
    private(set) var application: Application = Application()
    var recollection: Recollection?
    /// A failure of this instance that the store does not show yet.
    var unreported: Application.Failure?
    var holdsSlot: Bool = false
    /// The values that the slot was claimed for. Newer ones need a new claim, so that one instance
    /// tries them alone.
    var granted: Values?
    /// The last revision that is known to have had other values than the newest.
    var differedAt: Int64 = 0

    private var recalled: Int64 = 0
    private var isWriting: Bool = false
    private var claimed: Values?
    /// The revision that the last write was based on. The next one waits for a newer state.
    private var basis: Int64 = 0

    init(id: String, name: String, maxUnavailable: Int) {
        (self.id, self.name, self.maxUnavailable) = (id, name, maxUnavailable)
    }

    var others: [Application.Instance] {
        application.instances.filter { $0.key != id }.map(\.value.status)
    }

    var isSpreading: Bool {
        others.contains { [.waiting, .updating, .stopped].contains($0.state) }
    }

    /// Whether `failure(of:)` can answer.
    var isInformed: Bool {
        application.revision > 0
            && application.failure.map { $0.revision == recollection?.revision } ?? true
    }

    /// Returns a failure whose values must be read.
    mutating func update(_ new: Application) -> Application.Failure? {
        // The cluster was rebuilt.
        if new.revision < application.revision { (unreported, differedAt, recalled) = (nil, 0, 0) }
        if let own = unreported, let stored = new.failure,
            stored.revision >= min(own.revision, new.failureWritten)
        {
            unreported = nil
        }
        // The lease has expired, and the slot with it.
        if application.instances[id] != nil, new.instances[id] == nil { granted = nil }
        application = new
        guard let failure = new.failure, failure.revision != recalled else { return nil }
        recalled = failure.revision
        return failure
    }

    /// The failure that stops these values, because they have not changed since.
    func failure(of target: Version) -> Application.Failure? {
        guard isInformed, let failure = application.failure, differedAt < failure.revision else {
            return nil
        }
        // Revisions alone cannot tell: a deleted key has none, and a write may change no result.
        let isUnchanged: Bool =
            recollection?.failed.map { $0 == target.values || target.revision <= failure.revision }
            ?? (target.changedAt <= failure.revision)
        return isUnchanged ? failure : nil
    }

    func hasLostSlots(during target: Version) -> Bool {
        application.lostTurns.values.count { $0 > target.changedAt } >= Self.lostSlotLimit
    }

    func mayClaim(for target: Version) -> Bool {
        let others: [Application.Instance] = others
        let isTried: Bool = others.contains {
            $0.state == .ready && $0.revision >= target.changedAt
        }
        return others.count { !$0.available || $0.state == .updating } < maxUnavailable
            && (isTried || !others.contains { $0.state == .updating })
    }

    /// The write that brings the store up to date, if one is needed and possible now.
    mutating func write(
        _ status: Application.Instance, current: Version, target: Version, wantsSlot: Bool
    ) -> Application.Write? {
        guard isInformed, !isWriting, application.revision != basis else { return nil }
        let isClaim: Bool = wantsSlot && granted != target.values && mayClaim(for: target)
        var status: Application.Instance = status
        if isClaim { status.state = .updating }
        var write: Application.Write = Application.Write(
            basis: application, status: status, isClaim: isClaim, failure: application.failure)
        let lost: [String] = Array(
            application.lostTurns.keys.filter { $0 != id }.sorted().prefix(Self.maxRemovals))
        if let unreported, unreported.revision > application.failure?.revision ?? 0 {
            write.failure = unreported
        } else if failure(of: target) == nil {
            if hasLostSlots(during: target), target.revision > 0 {
                write.failure = Application.Failure(
                    instance: name,
                    reason: "two other instances have disappeared during their turns",
                    revision: target.revision,
                    goodRevision: current.values == target.values ? 0 : current.revision)
                write.removedTurns = lost
            } else if (others + [status]).allSatisfy({ $0.state == .ready }) {
                (write.failure, write.removedTurns) = (nil, lost)
            }
        }
        guard
            isClaim || status != application.instances[id]?.status
                || write.failure != application.failure || !write.removedTurns.isEmpty
        else { return nil }
        (isWriting, basis, claimed) = (true, application.revision, isClaim ? target.values : nil)
        return write
    }

    mutating func finishWrite(_ result: WriteResult) {
        isWriting = false
        switch result {
        case .committed: if let claimed { (holdsSlot, granted) = (true, claimed) }
        case .conflict: break
        case .unknown: basis = 0
        }
    }
}
