import EtcdWire
import Testing

@testable import KVCore

@Suite("The lookup of secret marks")
struct SecretMarkLookupTests {
    @Test("it finds exactly the marks on a key's prefixes, and a new mark reloads nothing")
    func lookup() {
        let member = Member.withChangeHistory()
        let state: ReservedKeysState = member.store.reservedKeysState
        for prefix in ["", "a", "aa", "ab/", "ab/a", "ab/c", "ab/cd", "b", "gone"] {
            member.put("martlet/secrets/" + prefix, prefix == "ab/" ? "secret" : "exact secret")
        }
        _ = member.delete("martlet/secrets/gone")
        #expect(member.store.reservedKeysState == state)
        let cases: [(key: String, prefixes: [String], isSecret: Bool)] = [
            ("a", ["", "a"], true), ("ab", ["", "a"], false), ("gone", [""], false),
            ("ab/c", ["", "a", "ab/", "ab/c"], true), ("ab/b", ["", "a", "ab/"], true),
        ]
        for (key, prefixes, isSecret) in cases {
            let plain: [UInt8] = Array(key.utf8)
            for name: [UInt8] in [plain, ReservedKeys.newValues + plain] {
                let marks: SecretMarks = member.store.secretMarks(for: [name[...]])
                let found: [String] = marks.all.map { String(decoding: $0.prefix, as: UTF8.self) }
                #expect(found == prefixes)
                #expect(marks.cover(name) == isSecret)
            }
        }
    }
}
