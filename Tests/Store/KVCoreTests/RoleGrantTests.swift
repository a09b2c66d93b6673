import EtcdWire
import MartletTestSupport
import Testing

@testable import KVCore

@Suite("Granting permissions")
struct RoleGrantTests {
    @Test(
        "granting permissions one by one equals building the role at once",
        arguments: 1...20 as ClosedRange<UInt64>)
    func incremental(seed: UInt64) {
        var random = Seeded(seed: seed)
        var role = AuthState.Role(name: [1])
        var expected: [Permission] = []
        for _ in 0..<60 {
            let start = UInt8.random(in: 1...40, using: &random)
            let ends: [[UInt8]] =
                [[], [start + 1], [start + 2], [start + 4]] + (start > 35 ? [[0]] : [])
            let accesses: [Permission.Access] = [.read, .write, .readWrite]
            let new = Permission(
                accesses.randomElement(using: &random)!, key: [start],
                rangeEnd: ends.randomElement(using: &random)!)
            role.grant(new)
            expected.removeAll { $0.hasRange(key: new.key, rangeEnd: new.rangeEnd) }
            expected.insert(new, at: expected.firstIndex { $0.key[0] > start } ?? expected.count)
            #expect(role.permissions == expected)
            let whole = AuthState.Role(name: [1], permissions: expected)
            for access in [Permission.Access.read, .write] {
                #expect(
                    "\(role.ranges(for: access).ranges)" == "\(whole.ranges(for: access).ranges)")
            }
        }
    }
}
