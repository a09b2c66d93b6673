import Testing

@testable import KVClient

@Suite("A client's choice of a cluster")
struct ClusterAffinityTests {
    private static let ids: [Character: UInt64] = ["p": 1, "s": 2, "r": 3]

    /// One letter for each endpoint: production, staging or restored; a capital one has a quorum.
    private func sightings(_ text: String) -> [ClusterAffinity.Sighting] {
        text.enumerated().compactMap { endpoint, letter in
            Self.ids[Character(letter.lowercased())].map {
                .init(endpoint: endpoint, cluster: $0, hasQuorum: letter.isUppercase)
            }
        }
    }

    /// An earlier survey, the present one, and the cluster in use at once and after a long outage.
    /// Production has last served the client at the second endpoint.
    private static let cases: [[String]] = [
        ["---", "S-P", "pp"], ["---", "-SP", "pp"], ["---", "S-p", "ps"], ["---", "s--", "pp"],
        ["---", "SR-", "rr"], ["---", "Sr-", "rr"], ["---", "SRp", "pr"], ["---", "R--", "pr"],
        ["SP-", "S--", "pp"], ["SP-", "S-R", "pr"], ["-SP", "-S-", "pp"], ["RP-", "RR-", "pr"],
        ["rP-", "Rp-", "pr"], ["-R-", "-P-", "rp"],
    ]

    @Test("it leaves its cluster only for a restore", arguments: cases)
    func choice(_ row: [String]) {
        for (outage, expected) in zip([Duration.zero, ClusterAffinity.patience], row[2]) {
            let start: ContinuousClock.Instant = .now
            var affinity = ClusterAffinity()
            affinity.served(by: 1, at: 1, provesQuorum: true)
            _ = affinity.review(sightings(row[0]), now: start)
            affinity.failed(now: start)
            affinity.served(by: 1, at: 2, provesQuorum: false)
            _ = affinity.review(sightings(row[1]), now: start + outage)
            #expect(Self.ids.filter { affinity.admits($0.value) }.map(\.key) == [expected])
        }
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
