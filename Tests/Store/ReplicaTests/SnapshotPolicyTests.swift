import EtcdWire
import MartletDurableLog
import MartletReplica
import MartletTestSupport
import Testing

@Suite("When a member writes a snapshot")
struct SnapshotPolicyTests {
    private final class Member {
        let cluster: TestCluster
        private var random = Seeded(seed: 1)
        private var revision: Int64 = 1
        /// The names of all snapshots so far.
        private(set) var snapshots: Set<String> = []

        init(_ change: (inout ReplicaSettings) -> Void) throws {
            var settings = TestCluster.fastSettings
            settings.snapshotEntries = .max
            settings.snapshotLogBytes = 100_000
            change(&settings)
            cluster = try TestCluster(size: 1, seed: 3, settings: settings)
            cluster.run(microseconds: 500_000)
        }

        func files(_ prefix: String) throws -> [String] {
            try cluster.nodes[0].disk.list().filter { $0.hasPrefix(prefix) }
        }

        var snapshotBytes: Int {
            get throws {
                try files("snap-").map { try cluster.nodes[0].disk.byteCount(of: $0) ?? 0 }
                    .reduce(0, +)
            }
        }

        private func call(_ kind: ClientRequest.Kind, _ encode: (inout [UInt8]) -> Void) throws {
            var body: [UInt8] = []
            encode(&body)
            let request = cluster.call(kind, body, on: 0)
            cluster.run(microseconds: 50_000)
            try #require(cluster.succeeded(request))
            snapshots.formUnion(try files("snap-"))
        }

        /// The values are incompressible.
        func put(keys: Range<Int>, bytes: Int = 4_000) throws {
            for key in keys {
                var request = PutRequest()
                request.key = Array("k\(key)".utf8)[...]
                request.value = (0..<bytes).map { _ in UInt8(random.below(256)) }[...]
                try call(.put, request.encode)
                revision += 1
            }
        }

        func deleteAll() throws {
            var request = DeleteRangeRequest()
            request.key = [0]
            request.rangeEnd = [0]
            try call(.deleteRange, request.encode)
            revision += 1
        }

        func compact() throws {
            var request = CompactionRequest()
            request.revision = revision
            try call(.compact, request.encode)
        }
    }

    @Test("the number of entries decides only for a small store", arguments: [0, 50])
    func entryCount(largeValues: Int) throws {
        let member = try Member {
            $0.snapshotEntries = 10
            $0.smallSnapshotBytes = 20_000
        }
        try member.put(keys: 0..<largeValues)
        let before = member.snapshots.count
        try member.put(keys: 100..<160, bytes: 10)
        let written = member.snapshots.count - before
        #expect(largeValues == 0 ? written >= 6 : written <= 1)
    }

    @Test("a deletion frees the disk once it is compacted, with one snapshot")
    func deletion() throws {
        let member = try Member { $0.log.maxReadySegments = 1 }
        try member.put(keys: 0..<100)
        try member.deleteAll()
        #expect(try member.snapshotBytes > 300_000 && !member.files("spare-").isEmpty)
        let before = member.snapshots.count
        try member.compact()
        try member.put(keys: 0..<20, bytes: 10)
        #expect(try member.snapshotBytes < 10_000 && member.files("spare-").isEmpty)
        #expect(member.snapshots.count == before + 1)
    }

    @Test("a deletion frees the disk although a snapshot precedes its compaction")
    func lateCompaction() throws {
        let member = try Member { _ in }
        try member.put(keys: 0..<20)
        try member.deleteAll()
        while member.snapshots.isEmpty { try member.put(keys: 0..<1) }
        #expect(try member.snapshotBytes > 80_000)
        try member.compact()
        try member.put(keys: 0..<20, bytes: 10)
        #expect(try member.snapshotBytes < 10_000)
        #expect(member.snapshots.count == 2)
    }

    @Test("a compaction frees the disk although little data was live at any time")
    func churn() throws {
        let member = try Member { _ in }
        while member.snapshots.isEmpty {
            try member.put(keys: 0..<2)
            try member.deleteAll()
        }
        #expect(try member.snapshotBytes > 50_000)
        try member.compact()
        try member.put(keys: 0..<20, bytes: 10)
        #expect(try member.snapshotBytes < 10_000)
    }

    @Test("small entries count with the sectors that they fill")
    func sectors() throws {
        let member = try Member { $0.log.sectorByteCount = 4_096 }
        try member.put(keys: 0..<100, bytes: 10)
        #expect(member.snapshots.count >= 3)
        #expect(try member.files("log-").count <= 5)
    }

    @Test("a snapshot whose temporary file was deleted is written again")
    func deletedFile() throws {
        let member = try Member { _ in }
        member.cluster.snapshotError = DiskError(
            kind: .missing, call: "rename", file: SnapshotName.outgoing, reason: "no such file")
        while member.cluster.snapshotError != nil { try member.put(keys: 0..<1) }
        #expect(member.snapshots.isEmpty)
        member.cluster.run(microseconds: 6_000_000)
        try member.put(keys: 0..<1)
        #expect(member.snapshots.count == 1)
    }

    @Test("compacting updates causes no snapshot, unless the member is defragmented")
    func history() throws {
        let member = try Member { _ in }
        for _ in 0..<15 { try member.put(keys: 0..<1) }
        try member.compact()
        #expect(member.snapshots.isEmpty)
        member.cluster.nodes[0].running?.replica.defragment()
        try member.put(keys: 0..<5, bytes: 10)
        #expect(member.snapshots.count == 1)
    }
}
