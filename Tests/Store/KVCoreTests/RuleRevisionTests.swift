import EtcdWire
import Testing

@testable import KVCore

@Suite("Validation rule revisions in apply")
struct RuleRevisionTests {
    @Test(
        "from cluster version 6, a changed rule of a shorter prefix also rejects a put",
        arguments: [UInt32(5), 6])
    func shorterPrefix(version: UInt32) {
        let member = Member()
        member.apply(
            .clusterVersion,
            ClusterVersionRecord(clusterVersion: version, quotaBytes: 1 << 20).encode())
        member.put("martlet/rules/p/a", "exact json")
        let extras = EntryExtras(ruleRevision: member.store.revision).encode()
        member.put("martlet/rules/p/", "integer")
        let result = member.apply(
            Envelope.encode(
                kind: .put, origin: Origin(member: 1, boot: 1, sequence: 99), time: 1,
                extras: extras[...], body: encoded(putRequest("p/ab", "v").encode)[...]))
        #expect(result.error?.code == (version == 6 ? .aborted : nil))
    }

    @Test("a put is rejected only if its key's rule is newer than the rules it was checked against")
    func fence() throws {
        let member = Member.withChangeHistory()
        member.put("martlet/rules/p/", "{}")
        let rule = member.store.revision
        func put(_ key: String, checked: Int64) -> EtcdError? {
            let extras = EntryExtras(ruleRevision: checked).encode()
            return member.apply(
                Envelope.encode(
                    kind: .put, origin: Origin(member: 1, boot: 1, sequence: 99), time: 1,
                    extras: extras[...], body: encoded(putRequest(key, "v").encode)[...])
            ).error
        }
        #expect(put("p/a", checked: 0)?.code == .aborted)
        #expect(put("p/a", checked: rule) == nil)
        #expect(put("q", checked: 0) == nil)
        member.grant(7, ttl: 60)
        #expect(
            member.will(7, txnRequest(then: [.put(putRequest("p/a", "v"))])).error?.code == .aborted
        )
        member.put("martlet/rules/p/", "{\"x\":1}")
        #expect(put("p/a", checked: rule)?.code == .aborted)
        #expect(put("p/a", checked: member.store.revision) == nil)
        member.put("martlet/rules/p/a", "json")
        let known = member.store.revision
        // After this deletion the shorter prefix's rule applies, which the value was not checked
        // against.
        member.delete("martlet/rules/p/a")
        #expect(put("p/a", checked: known)?.code == .aborted)
        let rules = member.store.storedValidationRules()
        #expect(put("p/a", checked: rules.revision) == nil)
        let copy = try decodeSnapshot(member.snapshot(), pieces: 1_000)
        #expect(copy.storedValidationRules().revision == rules.revision)
        member.delete("martlet/rules/p/")
        #expect(put("p/a", checked: 0) == nil)
    }
}
