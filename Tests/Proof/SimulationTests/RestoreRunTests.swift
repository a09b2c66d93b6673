import MartletDurableLog
import Testing

@testable import MartletReplica
@testable import MartletSimulation

@Suite("A simulated restore on several members")
struct RestoreRunTests {
    @Test("a restore is safe, merges clusters, and is deterministic for a seed")
    func seeds() {
        var yields = 0
        for seed in UInt64(1)...12 {
            let simulation = RestoreRun(seed: seed)
            #expect(simulation.run().violation == nil, "seed \(seed)")
            yields += simulation.check.yieldedClusters.count
        }
        #expect(yields > 0)
        #expect(RestoreRun(seed: 1).run().traceHash == RestoreRun(seed: 1).run().traceHash)
    }

    @Test(
        "a restored member that compacted its log in isolation reports a conflict and does not yield"
    )
    func compactedFounder() {
        let isFound = (UInt64(1)...2_000).contains { seed in
            let simulation = RestoreRun(seed: seed)
            guard simulation.check.waitsForMajority else { return false }
            (simulation.settings.snapshotEntries, simulation.settings.retainedEntries) = (1, 0)
            #expect(simulation.run().violation == nil)
            return simulation.machines.compactMap(\.process).contains {
                let gate = $0.replica.restoreGate
                guard let record = $0.session?.durable else { return false }
                return record.isFounder && record.hasClientWrites && gate.isConflict
                    && gate.mode == .rejectsClients
            }
        }
        #expect(isFound)
    }

    @Test("a member whose power fails at the end of its join counts towards the majority")
    func interruptedJoin() throws {
        var check = RestoreSafety(waitsForMajority: false)
        check.reachedSource(from: 0, in: 1)
        check.sent(1, to: 0, in: 1)
        #expect(throws: Violation.self) { try check.acknowledged(1, in: 1, of: 3) }
        check.follows(1, at: 1)
        try check.acknowledged(1, in: 1, of: 3)
    }

    @Test("the check rejects a lost write, and a request that a fenced cluster serves")
    func checkFencing() throws {
        var check = RestoreSafety(waitsForMajority: false)
        (check.sourceMembers, check.fenced) = ([0, 1, 2], [0])
        check.sent(1, to: 0, in: 1)
        check.sent(2, to: 2, in: 1)
        check.fenced.insert(1)
        check.sent(3, to: 2, in: 1)
        try check.served(2)
        #expect(throws: Violation.self) { try check.served(1) }
        #expect(throws: Violation.self) { try check.served(3) }
        #expect(throws: Violation.self) { try check.read(finding: 0) }
    }

    @Test("the check rejects abandoned writes and members, and a split")
    func check() throws {
        var check = RestoreSafety(waitsForMajority: true)
        check.isFinalPhase = true
        try check.acknowledged(by: 0, in: 1)
        try check.finish([.init(clusterID: 1)])
        try check.joined(2, by: 1)
        for second in [nil, .init(clusterID: 1), .init(clusterID: 2)] as [RestoreSafety.Outcome?] {
            #expect(throws: Violation.self) { try check.finish([.init(clusterID: 1), second]) }
        }
        #expect(throws: Violation.self) { try check.yielded(1) }
        #expect(throws: Violation.self) { try check.yielded(2) }
        #expect(throws: Violation.self) { try check.joined(1, by: 1) }
        #expect(throws: Violation.self) { try check.acknowledged(by: 1, in: 3) }
    }

    @Test("the check rejects a minority's write while the source cluster is running")
    func checkBesideSource() throws {
        var check = RestoreSafety(waitsForMajority: false)
        check.sent(1, to: 0, in: 1)
        check.reachedSource(from: 0, in: 1)
        check.sent(2, to: 0, in: 1)
        try check.acknowledged(1, in: 1, of: 3)
        #expect(throws: Violation.self) { try check.acknowledged(2, in: 1, of: 3) }
        try check.joined(1, by: 1)
        try check.acknowledged(2, in: 1, of: 3)
    }

    @Test("a running cluster is a conflict unless the restore fences it")
    func fencedSource() {
        func mode(_ record: RestoreRecord, superseding source: UInt64?) -> RestoreGate.Mode {
            var arbiter = RestoreArbiter(record, startupDeadline: 0, superseding: source)
            arbiter.receive(clusterID: 77, from: 0)
            return arbiter.gate(now: 0).mode
        }
        #expect(mode(side(2), superseding: nil) == .rejectsClients)
        #expect(mode(side(2), superseding: 78) == .rejectsClients)
        #expect(mode(side(2), superseding: 77) == .open)
        var founder = RestoreArbiter(side(2), startupDeadline: 0, superseding: 77)
        #expect(mode(founder.record.inherited(by: 3, previous: nil), superseding: nil) == .open)
        // The source cluster was itself created by a restore.
        var source = side(1)
        (source.clusterID, source.fingerprint) = (77, [2])
        founder.receive(source, from: 0)
        #expect(founder.gate(now: 0).mode == .open)
    }

    private func side(_ founder: UInt64) -> RestoreRecord {
        RestoreRecord(
            fingerprint: [1],
            identity: DirectoryIdentity(
                clusterID: founder, memberID: founder, directoryID: DirectoryID(high: 1, low: 1)),
            members: (1...5).map { .init(id: $0, name: "n\($0)", urls: ["http://n\($0)"]) },
            waitsForMajority: false)
    }

    @Test("clusters rank by client writes, then by size, then by name")
    func ranking() {
        var (written, larger) = (side(5), side(4))
        written.hasClientWrites = true
        larger.members[2].presence = .joined
        let ranked = [written, larger, side(1), side(2)]
        #expect(ranked.reversed().sorted { $0.outranks($1) } == ranked)
    }

    @Test("a stopped cluster that finds a client entry does not yield")
    func lateEntry() {
        var arbiter = RestoreArbiter(side(2), startupDeadline: 0)
        arbiter.receive(side(1), from: 0)
        #expect(arbiter.gate(now: 0).mode == .stopped)
        arbiter.observe(hasClientEntry: true, joined: [], removed: [])
        arbiter.concludeStop()
        #expect(arbiter.record.phase == .active)
    }

    @Test("a restore record survives encoding, and corruption is detected")
    func encoding() {
        var record = side(2)
        (record.phase, record.hasClientWrites, record.members[3].isRemoved) = (.stopped, true, true)
        record.members[0].conflict = .init(
            clusterID: 9, hasSameSource: false, hasClientWrites: true)
        record.members[2].conflict = .init(
            clusterID: 8, hasSameSource: false, hasClientWrites: true, isRestored: false)
        record.fencesSource = true
        let bytes = record.encoded()
        #expect(RestoreRecord(bytes) == record)
        for index in bytes.indices {
            var damaged = bytes
            damaged[index] ^= 1
            #expect(RestoreRecord(damaged) == nil && RestoreRecord(Array(bytes[..<index])) == nil)
        }
    }
}
