import Testing

@testable import KVClient

@Suite("A client's choice of a cluster")
struct ClusterAffinityTests {
    /// Times are in seconds from the start of the outage. The last request was sent at -100.
    struct Cluster: Equatable, Sendable {
        let id: UInt64
        var started: Int?
        var restored: Int?
        var source: UInt64?
        var superseded: UInt64?

        static let production = Cluster(id: 1)
        static let staging = Cluster(id: 2, started: -200, restored: -200, source: 1)
        /// It started after the client's last request.
        static let youngStaging = Cluster(id: 3, started: -50, restored: -50, source: 1)
        static let restore = Cluster(id: 4, started: 0, restored: -2, source: 1)
        static let fencingRestore = Cluster(
            id: 5, started: -200, restored: -200, source: 1, superseded: 1)
        /// It was restored before the outage, and started in it.
        static let preparedRestore = Cluster(id: 6, started: 0, restored: -200, source: 1)
        static let unrelatedRestore = Cluster(
            id: 7, started: 0, restored: 0, source: 9, superseded: 9)
        /// It reports nothing about itself.
        static let etcd = Cluster(id: 8)
    }

    enum Response: Sendable {
        case silent
        case serving(Cluster)
        case withoutQuorum(Cluster)
    }

    enum Choice: Sendable {
        case stays
        case movesSoon(to: Cluster)
        case movesAfterWait(to: Cluster)
    }

    /// The responses at three endpoints. Production has last served the client at `last`.
    struct Survey: Sendable {
        var last: Response = .silent
        var other: Response = .silent
        /// The operator has added this endpoint to the profile.
        var added: Response = .silent
    }

    struct Situation: Sendable, CustomTestStringConvertible {
        let testDescription: String
        let before: Survey
        let survey: Survey
        let choice: Choice

        init(_ name: String, before: Survey = Survey(), _ survey: Survey, _ choice: Choice) {
            testDescription = name
            self.before = before
            self.survey = survey
            self.choice = choice
        }
    }

    private static let lastEndpoint: Int = 0
    private static let addedEndpoint: Int = 2
    private let start: ContinuousClock.Instant = .now

    static let copies: [Situation] = [
        Situation(
            "staging has the last endpoint, and production serves elsewhere",
            Survey(last: .serving(.staging), other: .serving(.production)), .stays),
        Situation(
            "staging serves while production has no quorum",
            Survey(last: .withoutQuorum(.production), other: .serving(.staging)), .stays),
        Situation("only staging responds", Survey(other: .serving(.staging)), .stays),
        Situation("only a young copy responds", Survey(other: .serving(.youngStaging)), .stays),
        Situation("only etcd responds", Survey(other: .serving(.etcd)), .stays),
        Situation(
            "a balancer leads to staging, which ran at the last request",
            Survey(last: .serving(.staging)), .stays),
        Situation(
            "another cluster's restore responds", Survey(other: .serving(.unrelatedRestore)),
            .stays),
        Situation(
            "an earlier restore starts elsewhere", Survey(other: .serving(.preparedRestore)),
            .stays),
        Situation(
            "a recent restore has served beside production",
            before: Survey(last: .serving(.production), other: .serving(.restore)),
            Survey(other: .serving(.restore)), .stays),
    ]

    static let restores: [Situation] = [
        Situation(
            "a restore has the last endpoint",
            Survey(last: .serving(.restore), other: .serving(.staging)), .movesSoon(to: .restore)),
        Situation(
            "a fencing restore has the last endpoint", Survey(last: .serving(.fencingRestore)),
            .movesSoon(to: .fencingRestore)),
        Situation(
            "a restore still waits for its majority", Survey(last: .withoutQuorum(.restore)), .stays
        ),
        Situation(
            "a restore has the last endpoint, and a remnant responds",
            Survey(last: .serving(.restore), other: .withoutQuorum(.production)),
            .movesAfterWait(to: .restore)),
        Situation(
            "a restore serves at another endpoint", Survey(other: .serving(.restore)),
            .movesAfterWait(to: .restore)),
        Situation(
            "a balancer leads to staging, and a restore serves elsewhere",
            Survey(last: .serving(.staging), other: .serving(.restore)),
            .movesAfterWait(to: .restore)),
        Situation(
            "a restore that had no quorum beside production has one now",
            before: Survey(last: .serving(.production), other: .withoutQuorum(.restore)),
            Survey(last: .withoutQuorum(.production), other: .serving(.restore)),
            .movesAfterWait(to: .restore)),
        Situation(
            "a restore that has served beside production fences it",
            before: Survey(last: .serving(.production), other: .serving(.fencingRestore)),
            Survey(last: .withoutQuorum(.production), other: .serving(.fencingRestore)),
            .movesAfterWait(to: .fencingRestore)),
        Situation(
            "an earlier restore starts at the last endpoint",
            Survey(last: .serving(.preparedRestore)), .movesSoon(to: .preparedRestore)),
        Situation(
            "etcd has the last endpoint", Survey(last: .serving(.etcd)), .movesSoon(to: .etcd)),
    ]

    static let editedProfiles: [Situation] = [
        Situation(
            "production responds nowhere", Survey(added: .serving(.etcd)),
            .movesAfterWait(to: .etcd)),
        Situation(
            "production still serves",
            Survey(last: .serving(.production), added: .serving(.staging)), .stays),
        Situation(
            "production has served beside the new cluster, and is now gone",
            before: Survey(last: .serving(.production), added: .serving(.staging)),
            Survey(added: .serving(.staging)), .movesAfterWait(to: .staging)),
        Situation(
            "only a remnant of production responds",
            Survey(last: .withoutQuorum(.production), added: .serving(.etcd)),
            .movesAfterWait(to: .etcd)),
        Situation("the new cluster has no quorum", Survey(added: .withoutQuorum(.etcd)), .stays),
        Situation(
            "the profile outranks a restore elsewhere",
            Survey(other: .serving(.restore), added: .serving(.etcd)), .movesAfterWait(to: .etcd)),
    ]

    private func time(_ seconds: Int) -> ContinuousClock.Instant { start + .seconds(seconds) }

    private func sighting(_ cluster: Cluster, at endpoint: Int, hasQuorum: Bool)
        -> ClusterAffinity.Sighting
    {
        ClusterAffinity.Sighting(
            endpoint: endpoint, cluster: cluster.id, hasQuorum: hasQuorum,
            startedAt: cluster.started.map(time), restoredAt: cluster.restored.map(time),
            source: cluster.source, superseded: cluster.superseded)
    }

    private func sightings(_ survey: Survey) -> [ClusterAffinity.Sighting] {
        var found: [ClusterAffinity.Sighting] = []
        for (endpoint, response) in [survey.last, survey.other, survey.added].enumerated() {
            switch response {
            case .silent: break
            case .serving(let cluster):
                found.append(sighting(cluster, at: endpoint, hasQuorum: true))
            case .withoutQuorum(let cluster):
                found.append(sighting(cluster, at: endpoint, hasQuorum: false))
            }
        }
        return found
    }

    private func affinity(in situation: Situation, after outage: Duration) -> ClusterAffinity {
        let production: UInt64 = Cluster.production.id
        let declared: [Int] = [Self.addedEndpoint]
        var affinity = ClusterAffinity()
        affinity.served(
            by: production, at: Self.lastEndpoint, provesQuorum: true, sentAt: time(-100))
        _ = affinity.review(
            sightings(situation.before), declared: declared, askedAt: time(-100), now: start)
        affinity.failed(now: start)
        // A remnant's local read does not end the outage.
        affinity.served(by: production, at: 1, provesQuorum: false, sentAt: start)
        _ = affinity.review(
            sightings(situation.survey), declared: declared, askedAt: start, now: start + outage)
        return affinity
    }

    private func check(_ situation: Situation) {
        let expected: (soon: Cluster, afterWait: Cluster) =
            switch situation.choice {
            case .stays: (.production, .production)
            case .movesSoon(let cluster): (cluster, cluster)
            case .movesAfterWait(let cluster): (.production, cluster)
            }
        let early: ClusterAffinity = affinity(in: situation, after: ClusterAffinity.shortWait)
        let late: ClusterAffinity = affinity(in: situation, after: ClusterAffinity.waitBeforeMove)
        #expect(affinity(in: situation, after: .zero).admits(Cluster.production.id))
        #expect(early.admits(expected.soon.id))
        #expect(late.admits(expected.afterWait.id))
    }

    @Test("it ignores copies, however long the outage lasts", arguments: copies)
    func ignoresCopies(_ situation: Situation) { check(situation) }

    @Test("it follows a restore", arguments: restores)
    func followsRestores(_ situation: Situation) { check(situation) }

    @Test("it follows its profile once its cluster is gone", arguments: editedProfiles)
    func followsProfile(_ situation: Situation) { check(situation) }

    @Test("only a confirmation before the outage reveals a young copy", arguments: [true, false])
    func confirmation(isBeforeOutage: Bool) {
        let production: UInt64 = Cluster.production.id
        var affinity = ClusterAffinity()
        affinity.served(
            by: production, at: Self.lastEndpoint, provesQuorum: true, sentAt: time(-100))
        if isBeforeOutage { affinity.confirm(production, at: Self.lastEndpoint, time: time(-4)) }
        affinity.failed(now: start)
        affinity.confirm(production, at: Self.lastEndpoint, time: time(4))
        _ = affinity.review(
            sightings(Survey(last: .serving(.youngStaging))), declared: [], askedAt: time(20),
            now: time(20))
        #expect(affinity.admits(production) == isBeforeOutage)
    }

    @Test("a known limit: behind one balancer, a young copy passes for a restore")
    func youngCopyBehindBalancer() {
        check(
            Situation(
                "production is down", Survey(last: .serving(.youngStaging)),
                .movesAfterWait(to: .youngStaging)))
    }

    private static func roster(listing endpoints: String, user: KVClientUser? = nil) throws
        -> EndpointRoster
    {
        var configuration = KVClientConfiguration(
            endpoints: try Endpoint.list(endpoints), user: user)
        configuration.profileEndpoints = configuration.endpoints
        return EndpointRoster(configuration)
    }

    private static func profile(listing endpoints: String, user: KVClientUser? = nil) throws
        -> KVClientCredentials
    {
        var profile = KVClientCredentials(user: user)
        profile.endpoints = try Endpoint.list(endpoints)
        return profile
    }

    @Test("the endpoints of an unrelated profile take over only once they have served")
    func unrelatedProfile() throws {
        let old = KVClientUser(name: "app", password: "old")
        let new = KVClientUser(name: "app", password: "new")
        var roster: EndpointRoster = try Self.roster(listing: "a", user: old)
        roster.update(try Self.profile(listing: "b", user: new))
        #expect(roster.active.map { roster.credentials(for: $0).user } == [old, new])
        roster.served(at: 0, provesQuorum: true)
        #expect(roster.declared == [1])
        roster.served(at: 1, provesQuorum: true)
        #expect(roster.active == [1])
    }

    @Test("removing the endpoint in use declares those that an earlier edit has added")
    func twoEdits() throws {
        var roster: EndpointRoster = try Self.roster(listing: "a,b")
        roster.served(at: 0, provesQuorum: true)
        roster.update(try Self.profile(listing: "b"))
        #expect(roster.declared == [1])
    }

    @Test("a client redials other clusters only during an outage, and soon less often")
    func redials() {
        var affinity = ClusterAffinity()
        let beforeOutage: Bool = affinity.beginRedial(now: start)
        affinity.failed(now: start)
        let seconds: [Int] = (0...7).filter { affinity.beginRedial(now: time($0)) }
        #expect(!beforeOutage && seconds == [0, 1, 3, 5, 7])
    }

    @Test("an added endpoint is declared until a quorum serves the client through the profile")
    func declaration() throws {
        var roster: EndpointRoster = try Self.roster(listing: "a,b")
        #expect(roster.declared.isEmpty)
        roster.update(try Self.profile(listing: "b,c"))
        roster.served(at: 1, provesQuorum: false)
        #expect(roster.declared == [2])
        roster.served(at: 1, provesQuorum: true)
        #expect(roster.declared.isEmpty)
    }
}
