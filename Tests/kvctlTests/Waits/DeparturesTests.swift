import Testing

@testable import MartletChanges

@Suite("Readers that leave during a wait")
struct DeparturesTests {
    private func names(after looks: [(count: Int, isPending: Bool)]) -> [String] {
        var departures = Departures()
        for (count, isPending) in looks {
            let statuses = ["/a/", "/b/"].flatMap {
                Array(repeating: (name: "web", label: $0), count: count)
            }
            departures.observe(
                present: Departures.processCounts(statuses), pending: isPending ? ["web"] : [],
                now: .now)
        }
        return departures.names
    }

    @Test("a process that leaves is awaited, although its namesake is up to date")
    func restart() {
        #expect(names(after: [(2, true), (1, false)]) == ["web"])
        #expect(names(after: [(2, true), (1, false), (2, false)]) == [])
    }

    @Test("one that was replaced first, or was up to date, is not")
    func replacement() {
        #expect(names(after: [(1, true), (2, true), (1, false)]) == [])
        #expect(names(after: [(2, true), (2, false), (1, false)]) == [])
    }
}
