/// Decides which cluster a client uses. It does no I/O.
///
/// The client's cluster is the first one that serves it. Each rule prevents one failure:
///
/// - It stays while any endpoint serves that cluster. Otherwise a rolling restart would move it to
///   a staging copy at a retired member's address.
/// - It follows a replacement at any endpoint: a cluster that fences its own, or that was restored
///   from its own during the outage. No outage, however long, makes an earlier copy one.
/// - It follows a member that has taken over the endpoint that served it last, so that no restore
///   at the same addresses needs a restart. A member that already ran while that endpoint led to the
///   client's cluster has not taken it over: both are behind one load balancer.
/// - It first waits for an election or a restart, unless its cluster responds nowhere, and a new one
///   has just appeared in its place.
struct ClusterAffinity {
    /// What one endpoint has responded in a survey.
    struct Sighting: Sendable {
        let endpoint: Int
        let cluster: UInt64
        let hasQuorum: Bool
        /// When the member began to serve, at the latest.
        var startedAt: ContinuousClock.Instant?
        /// When the member's directory was restored, at the earliest.
        var restoredAt: ContinuousClock.Instant?
        /// The cluster whose data was restored.
        var source: UInt64?
        /// The cluster that the member fences.
        var superseded: UInt64?
    }

    /// A decision that the user should learn of.
    enum ReviewResult: Equatable {
        case stays(with: UInt64, ignoring: UInt64, at: Int)
        case moves(from: UInt64, to: UInt64, at: Int)
    }

    /// Longer than an election, also with the timeouts for several sites.
    static let patience: Duration = .seconds(15)
    private static let surveyInterval: Duration = .milliseconds(250)

    private var own: (cluster: UInt64, endpoint: Int)?
    /// A time before any outage at which `own.endpoint` still led to the client's cluster.
    private var confirmedAt: ContinuousClock.Instant?
    private var failingSince: ContinuousClock.Instant?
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
        if endpoint != own?.endpoint { confirmedAt = nil }
        own = (cluster, endpoint)
        failingSince = nil
        confirm(cluster, at: endpoint, time: sentAt)
    }

    /// Records that an endpoint led to a cluster. During an outage that counts for nothing: a
    /// remnant can share a balancer with the restore.
    mutating func confirm(_ cluster: UInt64, at endpoint: Int, time: ContinuousClock.Instant) {
        guard cluster == own?.cluster, endpoint == own?.endpoint, failingSince == nil else {
            return
        }
        confirmedAt = max(confirmedAt ?? time, time)
    }

    mutating func failed(now: ContinuousClock.Instant) { failingSince = failingSince ?? now }

    /// Whether the client's cluster has failed it for longer than an election or a restart takes.
    func hasWaited(now: ContinuousClock.Instant) -> Bool {
        now - (failingSince ?? now) >= Self.patience
    }

    /// Returns whether the caller is to survey the endpoints, and then to call `review`.
    mutating func beginSurvey(now: ContinuousClock.Instant) -> Bool {
        guard let due = nextSurvey, now >= due else { return false }
        nextSurvey = nil
        return true
    }

    /// The endpoint that served the client last, if another cluster responds there, and the client's
    /// own nowhere. It may be a load balancer in front of both.
    func doubtfulEndpoint(among sightings: [Sighting]) -> Int? {
        guard !sightings.contains(where: { admits($0.cluster) }) else { return nil }
        return sightings.first { $0.endpoint == own?.endpoint }?.endpoint
    }

    /// Ends a survey. Each ignored cluster is reported once.
    mutating func review(
        _ sightings: [Sighting], askedAt: ContinuousClock.Instant, now: ContinuousClock.Instant
    ) -> ReviewResult? {
        nextSurvey = now + Self.surveyInterval
        guard let known = own?.cluster else { preconditionFailure("a survey needs a cluster") }
        let members: [Sighting] = sightings.filter { $0.cluster == known }
        let others: [Sighting] = sightings.filter { !admits($0.cluster) }
        let serving: [Int] = members.filter(\.hasQuorum).map(\.endpoint)
        if let endpoint = serving.first(where: { $0 == own?.endpoint }) ?? serving.first {
            served(by: known, at: endpoint, provesQuorum: true, sentAt: askedAt)
            neighbors.formUnion(others.filter(\.hasQuorum).map(\.cluster))
        } else if let next = successor(among: others, hasRemnant: !members.isEmpty, now: now) {
            former.insert(known)
            own = (next.cluster, next.endpoint)
            confirmedAt = askedAt
            failingSince = nil
            return .moves(from: known, to: next.cluster, at: next.endpoint)
        }
        guard let other = others.first(where: { !reported.contains($0.cluster) }) else {
            return nil
        }
        reported.insert(other.cluster)
        return .stays(with: known, ignoring: other.cluster, at: other.endpoint)
    }

    private func successor(
        among others: [Sighting], hasRemnant: Bool, now: ContinuousClock.Instant
    ) -> Sighting? {
        let inPlace: Sighting? = others.first {
            $0.endpoint == own?.endpoint && (isReplacement($0) || !$0.ran(at: confirmedAt))
        }
        if hasWaited(now: now) {
            return inPlace ?? others.first { $0.hasQuorum && isReplacement($0) }
        }
        guard let inPlace, !hasRemnant else { return nil }
        return isReplacement(inPlace) || isNew(inPlace, now: now) ? inPlace : nil
    }

    private func isReplacement(_ other: Sighting) -> Bool {
        if other.superseded == own?.cluster { return true }
        guard let source = other.source, let restoredAt = other.restoredAt, let failingSince else {
            return false
        }
        let hasOwnData: Bool = source == own?.cluster || former.contains(source)
        // A client notices an outage some seconds late.
        let outageStart = max(confirmedAt ?? failingSince, failingSince - Self.patience)
        return hasOwnData && restoredAt >= outageStart && !neighbors.contains(other.cluster)
    }

    private func isNew(_ other: Sighting, now: ContinuousClock.Instant) -> Bool {
        let isKnown: Bool = neighbors.contains(other.cluster) || former.contains(other.cluster)
        return !isKnown && !other.ran(at: now - Self.patience)
    }
}

extension ClusterAffinity.Sighting {
    /// Whether the member is known to have been running at that time.
    fileprivate func ran(at time: ContinuousClock.Instant?) -> Bool {
        guard let startedAt, let time else { return false }
        return startedAt < time
    }
}
