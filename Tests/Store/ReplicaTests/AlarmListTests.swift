import EtcdMessages
import KVCore
import Testing

@testable import MartletReplica

@Suite("Listing alarms")
struct AlarmListTests {
    @Test("a lagging member lists a committed alarm; an isolated one still responds")
    func lagging() throws {
        let cluster = try TestCluster(size: 3, seed: 81)
        cluster.run(microseconds: 1_500_000)
        let leader = try #require(cluster.leaderPosition)
        let follower = (leader + 1) % 3
        let list = AlarmRequest(action: .get, member: 0, kind: nil).encode()
        func alarms(_ request: RequestID) throws -> [Etcdserverpb_AlarmType] {
            let response = try #require(cluster.responses[request]).get()
            return try Etcdserverpb_AlarmResponse(serializedBytes: response).alarms.map(\.alarm)
        }

        cluster.cut.insert([leader, follower])
        let raise = AlarmRequest(action: .activate, member: UInt64(leader + 1), kind: .noSpace)
        let raised = cluster.call(.alarm, raise.encode(), on: leader)
        cluster.run(microseconds: 15_000)
        try #require(cluster.succeeded(raised))
        try #require(cluster.nodes[follower].status!.alarms.isEmpty)
        cluster.cut = []
        let current = cluster.call(.alarm, list, on: follower)
        cluster.run(microseconds: 200_000)
        #expect(try alarms(current) == [.nospace])

        for peer in 0..<3 { cluster.cut.insert([peer, follower]) }
        let isolated = cluster.call(.alarm, list, on: follower)
        cluster.run(microseconds: cluster.settings.raft.electionTimeoutMicroseconds)
        #expect(try alarms(isolated) == [.nospace])
    }
}
