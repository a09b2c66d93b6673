import Testing

@testable import KVCore

@Suite("Cluster version, quota and alarms")
struct ClusterVersionTests {
    private func raise(_ member: Member, quota: UInt64 = 1 << 30, version: UInt32 = 2) {
        member.apply(
            .clusterVersion,
            ClusterVersionRecord(clusterVersion: version, quotaBytes: quota).encode())
    }

    private func alarm(
        _ member: Member, _ action: AlarmRequest.Action, _ kind: Alarm.Kind?, of id: UInt64 = 0
    ) -> ApplyResult {
        member.apply(.alarm, AlarmRequest(action: action, member: id, kind: kind).encode())
    }

    @Test("snapshots use the first release's format until the cluster version is raised")
    func snapshotVersions() throws {
        let member = Member(limits: StoreLimits(quotaBytes: 1_000))
        member.put("k")
        #expect(member.snapshot()[5] == 2)
        raise(member, quota: 5_000)
        member.apply(
            Envelope.encode(
                kind: .put, origin: Origin(member: 1, boot: 1, sequence: 9), time: 1_234,
                body: encoded(putRequest("j", "v").encode)))
        let snapshot = member.snapshot()
        #expect(snapshot[5] == 3)
        let copy = Member(try decodeSnapshot(snapshot))
        #expect(
            copy.store.versionRecord == ClusterVersionRecord(clusterVersion: 2, quotaBytes: 5_000))
        #expect(copy.store.appliedTime == 1_234)
        #expect(copy.snapshot() == snapshot)
    }

    @Test("the cluster version never decreases, but the quota can")
    func version() {
        let member = Member()
        raise(member)
        raise(member, quota: 7, version: 1)
        #expect(
            member.store.versionRecord == ClusterVersionRecord(clusterVersion: 2, quotaBytes: 7))
    }

    @Test("the replicated quota takes precedence over the member's own")
    func quota() {
        let member = Member(limits: StoreLimits(quotaBytes: 200))
        raise(member, quota: 400)
        #expect(member.put("a").error == nil)
        #expect(member.put("b").error == nil)
        #expect(member.put("c").error == nil)
        #expect(member.put("d").error == nil)
        #expect(member.put("e").error == .noSpace)
    }

    @Test("a rejected write raises NOSPACE, which clears once that write would fit")
    func fullAlarm() throws {
        let member = Member(limits: StoreLimits(quotaBytes: 300))
        raise(member, quota: 300)
        member.put("a")
        member.put("b")
        #expect(member.store.alarms.isEmpty)
        #expect(member.put("c", String(repeating: "v", count: 100)).error == .noSpace)
        #expect(member.store.alarms == [Alarm(member: 0, kind: .noSpace)])
        let copy = Member(try decodeSnapshot(member.snapshot()))
        #expect(copy.store.alarms == member.store.alarms)
        member.delete("a")
        member.compact(member.store.revision)
        #expect(member.store.alarms.isEmpty)
        #expect(member.put("c", String(repeating: "v", count: 100)).error == nil)
    }

    @Test("an alarm that a client raised stays until a client clears it")
    func raisedAlarm() {
        let member = Member()
        raise(member)
        #expect(alarm(member, .activate, .noSpace).error == nil)
        #expect(member.put("a").error == .noSpace)
        #expect(member.delete("a").error == nil)
        #expect(member.store.alarms == [Alarm(member: 0, kind: .noSpace)])
        guard case .alarms(let ended) = alarm(member, .deactivate, nil).outcome else {
            Issue.record("the outcome does not list alarms")
            return
        }
        #expect(ended == [Alarm(member: 0, kind: .noSpace)])
        #expect(member.put("a").error == nil)
        #expect(alarm(member, .activate, .corrupt, of: 77).error == .memberNotFound)
    }
}
