import Testing

@testable import KVClient

@Suite("A client's choice of a cluster")
struct ClusterAffinityTests {
    /// Times are in seconds from the start of the outage. The last request was sent at -100.
    private struct Cluster {
        let id: UInt64
        var started: Int?
        var restored: Int?
        var source: UInt64?
        var superseded: UInt64?
    }

    private static let clusters: [Character: Cluster] = [
        // Production.
        "p": Cluster(id: 1),
        // A staging copy, and a younger one.
        "s": Cluster(id: 2, started: -200, restored: -200, source: 1),
        "y": Cluster(id: 3, started: -50, restored: -50, source: 1),
        // Restored during the outage, earlier with a fence, and earlier but not started.
        "r": Cluster(id: 4, started: 0, restored: -2, source: 1),
        "f": Cluster(id: 5, started: -200, restored: -200, source: 1, superseded: 1),
        "e": Cluster(id: 6, started: 0, restored: -200, source: 1),
        // An unrelated cluster's restore, and a cluster that reports nothing.
        "u": Cluster(id: 7, started: 0, restored: 0, source: 9, superseded: 9),
        "n": Cluster(id: 8),
    ]
    private let start: ContinuousClock.Instant = .now

    private func time(_ seconds: Int) -> ContinuousClock.Instant { start + .seconds(seconds) }

    /// One letter for each endpoint; a capital one has a quorum.
    private func sightings(_ text: String) -> [ClusterAffinity.Sighting] {
        text.enumerated().compactMap { endpoint, letter in
            guard let cluster = Self.clusters[Character(letter.lowercased())] else { return nil }
            return ClusterAffinity.Sighting(
                endpoint: endpoint, cluster: cluster.id, hasQuorum: letter.isUppercase,
                startedAt: cluster.started.map(time), restoredAt: cluster.restored.map(time),
                source: cluster.source, superseded: cluster.superseded)
        }
    }

    /// An earlier survey, the present one, and the cluster in use at once and after a long outage.
    /// Production has last served the client at the second endpoint.
    private static let cases: [[String]] = [
        ["---", "S-P", "pp"], ["---", "-SP", "pp"], ["---", "S-p", "pp"], ["---", "s--", "pp"],
        ["---", "SR-", "rr"], ["---", "Sr-", "rr"], ["---", "SRp", "pr"], ["---", "R--", "pr"],
        ["SP-", "S--", "pp"], ["SP-", "S-R", "pr"], ["-SP", "-S-", "pp"], ["RP-", "RR-", "pr"],
        ["rP-", "Rp-", "pr"], ["-R-", "-P-", "rp"], ["---", "S--", "pp"], ["---", "N--", "pp"],
        ["---", "-N-", "nn"], ["---", "S-R", "pr"], ["---", "SpF", "pf"], ["FP-", "Fp-", "pf"],
        ["---", "-S-", "pp"], ["---", "-Y-", "py"], ["---", "Y--", "pp"], ["---", "-F-", "ff"],
        ["---", "-E-", "ee"], ["---", "E--", "pp"], ["---", "U--", "pp"], ["RP-", "R--", "pp"],
    ]

    @Test("it leaves its cluster only for a restore", arguments: cases)
    func choice(_ row: [String]) {
        for (outage, expected) in zip([Duration.zero, ClusterAffinity.patience], row[2]) {
            var affinity = ClusterAffinity()
            affinity.served(by: 1, at: 1, provesQuorum: true, sentAt: time(-100))
            _ = affinity.review(sightings(row[0]), askedAt: time(-100), now: start)
            affinity.failed(now: start)
            affinity.served(by: 1, at: 2, provesQuorum: false, sentAt: start)
            _ = affinity.review(sightings(row[1]), askedAt: start, now: start + outage)
            #expect(Self.clusters.filter { affinity.admits($0.value.id) }.map(\.key) == [expected])
        }
    }

    @Test("only a confirmation before the outage reveals a copy", arguments: [true, false])
    func confirmation(isBeforeOutage: Bool) {
        var affinity = ClusterAffinity()
        affinity.served(by: 1, at: 1, provesQuorum: true, sentAt: time(-100))
        if isBeforeOutage { affinity.confirm(1, at: 1, time: time(-4)) }
        affinity.failed(now: start)
        affinity.confirm(1, at: 1, time: time(4))
        _ = affinity.review(sightings("-Y-"), askedAt: time(20), now: time(20))
        #expect(affinity.admits(1) == isBeforeOutage)
    }

    @Test("the endpoints of an unrelated profile take over only once they have served")
    func unrelatedProfile() throws {
        let old = KVClientUser(name: "app", password: "old")
        var configuration = KVClientConfiguration(endpoints: try Endpoint.list("a"), user: old)
        configuration.profileEndpoints = configuration.endpoints
        var roster = EndpointRoster(configuration)
        var profile = KVClientCredentials(user: KVClientUser(name: "app", password: "new"))
        profile.endpoints = try Endpoint.list("b")
        roster.update(profile)
        #expect(roster.active.map { roster.credentials(for: $0).user } == [old, profile.user])
        roster.served(at: 1)
        #expect(roster.active == [1])
    }
}
