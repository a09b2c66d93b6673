import EtcdMessages
import Testing

@testable import KVClient

@Suite("The permissions that a denial names")
struct RequiredPermissionsTests {
    @Test(
        "a read names its key, prefix or range",
        arguments: [
            (KeyRange.key("a\n"), #"key "a\n""#), (.prefix("a/"), #"prefix "a/""#),
            (.range([97], [99]), #"range ["a", "c")"#), (.from([97]), #"all keys from "a""#),
            (.prefix(""), "all keys"),
        ])
    func reads(range: KeyRange, keys: String) {
        let needs = RequiredPermissions.describe(.range, Etcd.RangeRequest.keys(range))
        #expect(needs == "read permission on \(keys)")
    }

    @Test("a transaction lists each permission once, and at most four")
    func transaction() {
        let puts: [KVTransaction.Operation] = ["a", "a", "b", "c", "d", "e"].map { .put($0, "") }
        let needs = RequiredPermissions.describe(.txn, KVTransaction(then: puts).request)
        let listed = ["a", "b", "c", "d"].map { "write permission on key \"\($0)\"" }
        #expect(needs == listed.joined(separator: ", ") + " and 1 more")
    }

    @Test("validating a value needs write permission on its key")
    func validation() {
        var request = Martletpb_CheckValuesRequest()
        request.kvs = [.with { $0.key.append(97) }]
        let needs = RequiredPermissions.describe(.checkValues, request)
        #expect(needs == #"write permission on key "a""#)
    }

    @Test("a subscriber's status also needs read permission on its range")
    func status() {
        let put = KVTransaction(then: [.put("martlet/instances/shop-1//shared/ (#1)", "")])
        let needs = RequiredPermissions.describe(.txn, put.request)
        #expect(needs?.hasSuffix(#", read permission on "/shared/""#) == true)
    }

    @Test("an administrative request needs the root role")
    func root() {
        let request = Etcdserverpb_MemberRemoveRequest()
        #expect(RequiredPermissions.describe(.memberRemove, request) == "the root role")
    }
}
