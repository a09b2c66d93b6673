import Testing

@testable import KVClient

@Suite("A client's choice of a cluster")
struct ClusterAffinityTests {
    private static let ids: [Character: UInt64] = ["p": 1, "s": 2, "r": 3, "f": 4, "n": 5]
    private let start: ContinuousClock.Instant = .now

    /// One letter for each endpoint: production, an earlier copy for staging, a restore during the
    /// outage, an earlier one with a fence, or a new cluster. A capital one has a quorum.
    private func sightings(_ text: String) -> [ClusterAffinity.Sighting] {
        let restores: [UInt64: Duration] = [2: .seconds(-1), 3: .zero, 4: .seconds(-1)]
        let fences: [UInt64: UInt64] = [2: 9, 4: 1]
        return text.enumerated().compactMap { endpoint, letter in
            Self.ids[Character(letter.lowercased())].map { id in
                .init(
                    endpoint: endpoint, cluster: id, hasQuorum: letter.isUppercase,
                    restoredAt: restores[id].map { start + $0 }, superseded: fences[id])
            }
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
    ]

    @Test("it leaves its cluster only for a restore", arguments: cases)
    func choice(_ row: [String]) {
        for (outage, expected) in zip([Duration.zero, ClusterAffinity.patience], row[2]) {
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
