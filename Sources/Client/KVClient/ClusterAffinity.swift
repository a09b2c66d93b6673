/// Decides which cluster a client uses. It does no I/O.
///
/// The client's cluster is the first one that serves it, and it stays while that has a quorum at any
/// endpoint. Otherwise it waits for an election or a restart, and then takes the first of these that
/// has a quorum:
///
/// 1. The cluster at an endpoint that the operator has since added to the profile.
/// 2. The cluster that has taken over the endpoint that served the client last, so that no restore
///    at the same addresses needs a restart. A member that already ran then has not taken it over:
///    both are behind one load balancer.
/// 3. A replacement at any endpoint: a cluster that fences the client's, or that was restored from
///    it during the outage. No outage, however long, makes an earlier copy one.
///
/// The wait is short if its cluster responds nowhere, and a new one has just appeared in its place.
struct ClusterAffinity {
    /// What one endpoint has responded in a survey.
    struct Sighting: Sendable {
        let endpoint: Int
        let cluster: UInt64
        let hasQuorum: Bool
        /// When the member began to serve, at the latest.
        var startedAt: ContinuousClock.Instant?
        /// When the cluster was restored, at the earliest.
        var restoredAt: ContinuousClock.Instant?
        /// The cluster whose data was restored.
        var source: UInt64?
        /// The cluster that this one fences.
        var superseded: UInt64?
    }

    /// A decision that the user should learn of.
    enum ReviewResult: Equatable {
        case stays(with: UInt64, ignoring: UInt64, at: Int)
        case moves(from: UInt64, to: UInt64, at: Int)
    }

    /// When and where the client's cluster is last known to have served it.
    private struct Contact {
        let cluster: UInt64
        let endpoint: Int
        let sentAt: ContinuousClock.Instant
    }

    /// Longer than an election, also with the timeouts for several sites.
    static let waitBeforeMove: Duration = .seconds(15)
    /// Enough for a load balancer to lead new connections to each of its servers.
    static let shortWait: Duration = .seconds(2)
    /// For how long after its start a member may have just appeared.
    private static let maxNewUptime: Duration = .seconds(15)
    /// How long a client without requests can take to notice that its member has gone.
    private static let maxNoticeDelay: Duration = .seconds(15)
    private static let surveyInterval: Duration = .milliseconds(250)

    private var own: Contact?
    private var failingSince: ContinuousClock.Instant?
    private var nextRedial: ContinuousClock.Instant?
    /// The clusters that have served beside the client's.
    private var neighbors: Set<UInt64> = []
    private var former: Set<UInt64> = []
    private var reported: Set<UInt64> = []
    /// Nil while a survey runs.
    private var nextSurvey: ContinuousClock.Instant? = .now

    /// - Parameter cluster: nil if it is not known yet; 0 for a server that names none.
    func admits(_ cluster: UInt64?) -> Bool {
        own == nil || cluster == 0 || cluster == own?.cluster
    }

    /// Records a successful request.
    ///
    /// - Parameter sentAt: a time before the request. That of the response proves nothing, because a
    ///   paused process can read it long after its sender has gone.
    mutating func served(
        by cluster: UInt64, at endpoint: Int, provesQuorum: Bool, sentAt: ContinuousClock.Instant
    ) {
        guard cluster != 0, admits(cluster), provesQuorum || own == nil else { return }
        failingSince = nil
        if let own, own.endpoint == endpoint, own.sentAt > sentAt { return }
        own = Contact(cluster: cluster, endpoint: endpoint, sentAt: sentAt)
    }

    /// Records that a long call, such as a quiet watch, still led to a cluster. During an outage that
    /// counts for nothing: a remnant can share a balancer with the restore.
    mutating func confirm(_ cluster: UInt64, at endpoint: Int, time: ContinuousClock.Instant) {
        guard endpoint == own?.endpoint, failingSince == nil else { return }
        served(by: cluster, at: endpoint, provesQuorum: true, sentAt: time)
    }

    mutating func failed(now: ContinuousClock.Instant) { failingSince = failingSince ?? now }

    /// Whether no quorum of the client's cluster has served it since a failure.
    var isFailing: Bool { own != nil && failingSince != nil }

    /// Whether the client's cluster has failed it for longer than an election or a restart takes.
    func hasWaited(now: ContinuousClock.Instant) -> Bool {
        now - (failingSince ?? now) >= Self.waitBeforeMove
    }

    /// Returns whether the caller is to survey the endpoints, and then to call `review`.
    mutating func beginSurvey(now: ContinuousClock.Instant) -> Bool {
        guard let due = nextSurvey, now >= due else { return false }
        nextSurvey = nil
        return true
    }

    /// Returns whether the caller is to close its connections to other clusters, because the next ones
    /// may reach its own through a load balancer. Each costs a login, so later ones are paced.
    mutating func beginRedial(now: ContinuousClock.Instant) -> Bool {
        guard let failingSince else { return false }
        guard now - failingSince < Self.shortWait || nextRedial ?? now <= now else { return false }
        nextRedial = now + Self.shortWait
        return true
    }

    /// Ends a survey. Each ignored cluster is reported once.
    ///
    /// - Parameter declared: see `EndpointRoster.declared`.
    mutating func review(
        _ sightings: [Sighting], declared: [Int], askedAt: ContinuousClock.Instant,
        now: ContinuousClock.Instant
    ) -> ReviewResult? {
        nextSurvey = now + Self.surveyInterval
        guard let last = own else { preconditionFailure("a survey needs a cluster") }
        let members: [Sighting] = sightings.filter { $0.cluster == last.cluster }
        let others: [Sighting] = sightings.filter { !admits($0.cluster) }
        // A restored member that has no quorum yet may still join another's cluster.
        let candidates: [Sighting] = others.filter(\.hasQuorum)
        let serving: [Int] = members.filter(\.hasQuorum).map(\.endpoint)
        if let endpoint = serving.first(where: { $0 == last.endpoint }) ?? serving.first {
            served(by: last.cluster, at: endpoint, provesQuorum: true, sentAt: askedAt)
            neighbors.formUnion(candidates.map(\.cluster))
        } else if let next = successor(
            of: last, among: candidates, declared: declared, hasRemnant: !members.isEmpty, now: now)
        {
            former.insert(last.cluster)
            own = Contact(cluster: next.cluster, endpoint: next.endpoint, sentAt: askedAt)
            failingSince = nil
            return .moves(from: last.cluster, to: next.cluster, at: next.endpoint)
        }
        guard let other = others.first(where: { !reported.contains($0.cluster) }) else {
            return nil
        }
        reported.insert(other.cluster)
        return .stays(with: last.cluster, ignoring: other.cluster, at: other.endpoint)
    }

    private func successor(
        of last: Contact, among candidates: [Sighting], declared: [Int], hasRemnant: Bool,
        now: ContinuousClock.Instant
    ) -> Sighting? {
        let replacements: [Sighting] = candidates.filter { isReplacement($0, of: last) }
        let replacementInPlace: Sighting? = replacements.first { $0.endpoint == last.endpoint }
        let newcomerInPlace: Sighting? = candidates.first {
            $0.endpoint == last.endpoint && !$0.ran(at: last.sentAt)
        }
        guard hasWaited(now: now) else {
            guard !hasRemnant, now - (failingSince ?? now) >= Self.shortWait else { return nil }
            return replacementInPlace ?? newcomerInPlace.flatMap { isNew($0, now: now) ? $0 : nil }
        }
        let chosen: Sighting? = candidates.first { declared.contains($0.endpoint) }
        return chosen ?? replacementInPlace ?? newcomerInPlace ?? replacements.first
    }

    /// A restore that was prepared before the outage, or made from etcd's format, shows only this.
    private func isNew(_ other: Sighting, now: ContinuousClock.Instant) -> Bool {
        let isKnown: Bool = neighbors.contains(other.cluster) || former.contains(other.cluster)
        return !isKnown && !other.ran(at: now - Self.maxNewUptime)
    }

    private func isReplacement(_ other: Sighting, of last: Contact) -> Bool {
        if other.superseded == last.cluster { return true }
        guard let source = other.source, let restoredAt = other.restoredAt, let failingSince else {
            return false
        }
        let hasOwnData: Bool = source == last.cluster || former.contains(source)
        let outageStart = max(last.sentAt, failingSince - Self.maxNoticeDelay)
        return hasOwnData && restoredAt >= outageStart && !neighbors.contains(other.cluster)
    }
}

extension ClusterAffinity.Sighting {
    /// Whether the member is known to have been running at that time.
    fileprivate func ran(at time: ContinuousClock.Instant) -> Bool {
        startedAt.map { $0 < time } ?? false
    }
}
