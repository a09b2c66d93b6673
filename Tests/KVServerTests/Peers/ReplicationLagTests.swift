import Testing

@testable import KVServer

@Suite("Replication lag")
struct ReplicationLagTests {
    @Test("a dead peer's lag keeps growing without reducing the precision of a live peer's lag")
    func deadPeer() {
        var lag = ReplicationLag()
        for step in UInt64(1)...5_000 {
            lag.sample(commitIndex: 100 + step, matches: [100, 97 + step], now: step * 10)
        }
        #expect(
            lag.lag(match: 100, commitIndex: 5_100, now: 50_010)
                == .init(entries: 5_000, microseconds: 50_000))
        #expect(
            lag.lag(match: 5_097, commitIndex: 5_100, now: 50_010)
                == .init(entries: 3, microseconds: 30))
        #expect(
            lag.lag(match: 5_100, commitIndex: 5_100, now: 90_000)
                == .init(entries: 0, microseconds: 0))
    }
}
