import Foundation
import KVClient
import ProcessSupport
import Testing

@Suite("A client whose only member pauses")
struct PausedMemberTests {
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
