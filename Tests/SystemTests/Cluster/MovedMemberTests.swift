import Foundation
import MartletProcessSupport
import MartletTestSupport
import Testing

@Suite("A member whose peer URL changes")
struct MovedMemberTests {
    @Test("a member that missed a peer URL change still follows the moved leader", .needs(.curl))
    func missedUpdate() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        let rows = try cluster.control("member", "list", on: 1).output.split(separator: "\n")
        let id = try #require(rows.first { $0.contains(", n1, ") }?.split(separator: ",").first)
        cluster.kill9(2)
        try await cluster.waitForReadiness(0)
        let url = "http://127.0.0.1:\(try Ports.free(1)[0])"
        let update = try cluster.control(
            "member", "update", String(id), "--peer-urls=\(url)", on: 0)
        try #require(update.code == 0, "\(update.errors)")
        #expect(cluster.terminate(1) == 0)
        try cluster.start(1, cluster.arguments(1) + ["--listen-peer-urls=\(url)"])
        try await cluster.waitForReadiness(1)

        // Only n1 can lead now, and n2 has its old URL.
        cluster.kill9(0)
        try cluster.start(2)
        try await cluster.waitForReadiness(2)
        #expect(try cluster.control("member", "list", on: 2).output.contains(url))
    }
}
