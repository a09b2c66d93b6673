import Foundation
import MartletProcessSupport
import Testing

@testable import KVClient

@Suite("A client whose member pauses")
struct PausedMemberTests {
    @Test("a lease is released through another member")
    func release() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        let client = try cluster.makeClient(commandTimeout: .seconds(20))
        let lease = try await client.leaseGrant(ttlSeconds: Int64(beyondHangLimitSeconds)).id
        let member = try cluster.processIdentifier(client.pool.preferred)
        try await freeze(member)
        defer { kill(member, SIGCONT) }
        try await client.release(lease: lease)
        #expect(try await client.leaseTimeToLive(lease).ttl == -1)
        await client.shutdown()
        withExtendedLifetime(cluster) {}
    }

    @Test("a watch reports the silence and resumes, and a pending write still gets its response")
    func pause() async throws {
        let cluster: ProcessCluster = try await ProcessCluster.started(size: 1)
        let client: KVClient = try cluster.makeClient(commandTimeout: hangLimit)
        let watch: Watch = client.watch(WatchOptions(.prefix("k")))
        _ = try await watch.next()
        let member: Int32 = try cluster.processIdentifier(0)
        try await freeze(member)
        let put = Task { try await client.put("other", "v").header.revision }
        let silence: WatchUpdate = try await watch.next()
        kill(member, SIGCONT)
        #expect("\(silence)".contains("the server does not respond"))
        #expect(try await put.value > 1)

        let revision: Int64 = try await client.put("k", "v").header.revision
        for try await case .events(let events, _) in watch {
            #expect(events.map(\.kv.modRevision) == [revision])
            break
        }
        await client.shutdown()
        withExtendedLifetime(cluster) {}
    }
}
