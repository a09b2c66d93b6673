/// Decides which cluster a client uses. It does no I/O.
///
/// The client's cluster is the first one that serves it. Each rule prevents one failure:
///
/// - It stays while any endpoint serves that cluster. Otherwise a rolling restart would move it to
///   a staging copy at a retired member's address.
/// - It follows another cluster at the endpoint that served it last, so that a restore needs no
///   restart. While a member of its own still responds, it first waits for an election. It also
///   waits before a cluster that it has left or seen beside its own, which a balancer may still list.
/// - It follows a cluster at another endpoint only after that wait, because its own may merely be
///   restarting, and only if that cluster reports that it is a replacement: it fences the client's,
///   or was restored during the outage. Otherwise a long outage would move it to a staging copy.
struct ClusterAffinity {
    /// What one endpoint has responded in a survey.
    struct Sighting: Sendable {
        let endpoint: Int
        let cluster: UInt64
        let hasQuorum: Bool
        /// When the member's directory was restored, at the earliest.
        var restoredAt: ContinuousClock.Instant?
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
    mutating func served(by cluster: UInt64, at endpoint: Int, provesQuorum: Bool) {
        guard cluster != 0, admits(cluster), provesQuorum || own == nil else { return }
        own = (cluster, endpoint)
        failingSince = nil
    }

    mutating func failed(now: ContinuousClock.Instant) { failingSince = failingSince ?? now }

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
    mutating func review(_ sightings: [Sighting], now: ContinuousClock.Instant) -> ReviewResult? {
        nextSurvey = now + Self.surveyInterval
        guard let known = own?.cluster else { preconditionFailure("a survey needs a cluster") }
        let members: [Sighting] = sightings.filter { $0.cluster == known }
        let others: [Sighting] = sightings.filter { !admits($0.cluster) }
        let serving: [Int] = members.filter(\.hasQuorum).map(\.endpoint)
        if let endpoint = serving.first(where: { $0 == own?.endpoint }) ?? serving.first {
            served(by: known, at: endpoint, provesQuorum: true)
            neighbors.formUnion(others.filter(\.hasQuorum).map(\.cluster))
        } else if let next = successor(among: others, hasRemnant: !members.isEmpty, now: now) {
            former.insert(known)
            own = (next.cluster, next.endpoint)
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
        let hasWaited: Bool = now - (failingSince ?? now) >= Self.patience
        let inPlace: Sighting? = others.first { $0.endpoint == own?.endpoint }
        if hasWaited {
            return inPlace ?? others.first { $0.hasQuorum && isReplacement($0) }
        }
        guard let inPlace, !hasRemnant else { return nil }
        let isKnown: Bool = neighbors.contains(inPlace.cluster) || former.contains(inPlace.cluster)
        return isKnown ? nil : inPlace
    }

    private func isReplacement(_ other: Sighting) -> Bool {
        if other.superseded == own?.cluster { return true }
        guard let restoredAt = other.restoredAt, let failingSince else { return false }
        return restoredAt >= failingSince
    }
}
