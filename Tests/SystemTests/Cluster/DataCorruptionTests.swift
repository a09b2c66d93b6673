import Foundation
import KVCore
import MartletDataDirectory
import MartletDurableLog
import MartletProcessSupport
import MartletRaftCore
import Testing

@testable import MartletReplica

@Suite("A diverged member", .serialized)
struct DataCorruptionTests {
    private func kvctl(_ cluster: ProcessCluster, _ arguments: String...) throws -> (
        output: String, errors: String, code: Int32
    ) {
        try run(
            ProcessCluster.program("kvctl").path, arguments,
            environment: ["MARTLET_ENDPOINTS": cluster.endpoints])
    }

    /// Writes a snapshot for a stopped member that has "wrong" where its log has "right".
    private func spoil(_ directory: String) throws {
        var disk = PosixDisk(directory: directory)
        defer { disk.closeAll() }
        let identity = try #require(try DirectoryIdentity.load(from: &disk))
        let recovered = try RecoveredReplica.open(&disk, identity: identity, limits: StoreLimits())
        let position = try #require(recovered.logPositions.last)
        let membership = recovered.membership
        let entries = recovered.takeLog().entries
        var store = recovered.takeStore()
        for entry in entries where entry.index > store.appliedIndex {
            var bytes = entry.bytes
            if let place = Data(bytes).range(of: Data("right".utf8)) {
                bytes.replaceSubrange(place, with: "wrong".utf8)
            }
            _ = store.apply(try Envelope(decoding: bytes), index: entry.index, term: entry.term)
        }
        let job = SnapshotJob(
            base: LogBase(
                index: position.index, term: position.term, chain: position.chain,
                configuration: membership.encode()),
            clusterID: identity.clusterID, view: store.takeView(), pieces: SnapshotChunkSizes(),
            blockBytes: WorkLimits().snapshotBlockBytes)
        guard case .written = job.run(on: &disk) else {
            Issue.record("cannot write the snapshot")
            return
        }
    }

    @Test("a diverged member rejects requests until it is resynced, while the others keep serving")
    func resync() async throws {
        let cluster = try await ProcessCluster.started(size: 3)
        #expect(try kvctl(cluster, "put", "greeting", "right").code == 0)
        #expect(cluster.terminate(2) == 0)
        try spoil(cluster.dataDirectory(2))
        try cluster.start(2)

        let own = "127.0.0.1:\(cluster.clientPorts[2])"
        func read() throws -> (output: String, errors: String, code: Int32) {
            try kvctl(cluster, "get", "greeting", "--print-value-only", "--endpoints", own)
        }
        try await eventually("n2 serves nothing") {
            (try? read())?.errors.contains("kvctl member resync") ?? false
        }
        #expect(try kvctl(cluster, "alarm", "list").output.contains("CORRUPT"))
        #expect(try kvctl(cluster, "put", "other", "value").code == 0)

        let resynced = try kvctl(cluster, "member", "resync", "n2", "-w", "json")
        #expect(resynced.code == 0, "\(resynced.errors)")
        #expect(resynced.output.wholeMatch(of: /\{"resynced":\d+\}\n/) != nil, "\(resynced.output)")
        let response = try read()
        #expect(response.output == "right\n", "\(response.errors)")
        #expect(try kvctl(cluster, "alarm", "list").output == "")
    }
}
