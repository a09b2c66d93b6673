import Testing

@testable import kvctl

@Suite("The default revision bump")
struct RevisionBumpTests {
    private let now: UInt64 = 1_800_000_000_000
    private let luaLimit: Int64 = 100_000_000_000_000

    private func restored(_ source: Int64, at time: UInt64) -> Int64 {
        source + Int64(RevisionBump.standard(sourceRevision: source, now: time))
    }

    @Test("a later restore is above the writes of an earlier one, whichever backups they use")
    func order() {
        let sources: [Int64] = [1, 5_000_000_000, restored(1, at: now - 1_000) + 30_000]
        for first in sources {
            for second in sources {
                #expect(restored(second, at: now + 1_000) > restored(first, at: now) + 30_000)
            }
        }
        #expect(restored(1 << 46, at: now + 1_000) > restored(1 << 46, at: now) + 30_000)
    }

    @Test("with any clock, the revision rises and keeps to 14 digits")
    func wrongClock() {
        for time in [0, now - 86_400_000, 4_102_444_799_999, UInt64.max] {
            for source in [1, restored(1, at: now), luaLimit - 2_000_000_000] {
                #expect((source + 1_000_000_000..<luaLimit).contains(restored(source, at: time)))
            }
        }
    }
}
