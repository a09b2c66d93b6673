import EtcdWire
import KVClient
import Testing

@testable import kvctl

@Suite("Doctor's zone checks")
struct ZoneDiagnosisTests {
    /// n1 is the leader. The member at position `far` is 50 ms from the others, which are 2 ms
    /// apart.
    private func cluster(_ zones: [String?], far: Int) -> ClusterState {
        var cluster = DiagnosisTests.healthy
        for own in 0..<3 {
            cluster.members[own].response?.report.zone = zones[own]
            cluster.members[own].response?.report.peers = (0..<3).filter { $0 != own }.map {
                other in
                var peer = MemberDetails.Peer(id: UInt64(other + 1))
                peer.zone = zones[other] ?? ""
                peer.roundTripMicroseconds = own == far || other == far ? 50_000 : 2_000
                return peer
            }
        }
        return cluster
    }

    private func findings(_ cluster: ClusterState, _ verdict: Finding.Verdict) -> [Finding] {
        Diagnosis(cluster: cluster).findings.filter { $0.check == .zones && $0.verdict == verdict }
    }

    @Test("three zones pass if the leader is close to a majority")
    func fine() {
        let cluster = cluster(["a", "b", "far"], far: 2)
        #expect(findings(cluster, .wrong).isEmpty)
        #expect(
            findings(cluster, .ok).map(\.text) == [
                "n1 in a (leader), n2 in b (2.0 ms), n3 in far (50.0 ms)"
            ])
    }

    @Test("a zone that holds the quorum is found, also while one of its members is down")
    func essentialZone() {
        var cluster = cluster(["a", "a", "far"], far: 2)
        cluster.members[1].response = nil
        #expect(
            findings(cluster, .wrong).map(\.text)
                == ["losing zone a loses the quorum: it has 2 of 3 voters, and 2 are needed"])
    }

    @Test("a learner's zone does not count toward the quorum")
    func learner() {
        var cluster = cluster(["a", "b", "far"], far: 2)
        cluster.members[2].member.isLearner = true
        #expect(findings(cluster, .wrong).count == 2)
    }

    @Test(
        "a distant leader is reported with or without zones",
        arguments: [["far", "a", "b"], [nil, nil, nil]])
    func farLeader(zones: [String?]) {
        let found = findings(cluster(zones, far: 0), .wrong)
        #expect(found.map(\.member) == ["n1"])
        #expect(found.first?.remedies.first?.command == "kvctl move-leader 2")
    }
}
