import EtcdWire
import Testing

@testable import kvctl

@Suite("kvctl top")
struct ClusterLoadTests {
    private static let start: ContinuousClock.Instant = .now
    private let printer: Printer = Printer(format: .simple, isHex: false)

    private func sample(_ requests: [(String, UInt64)], atSecond second: Int) -> LoadSample {
        var details: MemberDetails = MemberDetails()
        (details.clientMemoryBytes, details.clientMemoryLimitBytes) = (250, 1_000)
        details.clients = requests.map { user, count in
            var usage: MemberDetails.ClientUsage = .init(address: "10.0.0.9", user: user)
            (usage.requests, usage.memoryBytes) = (count, count)
            return usage
        }
        return LoadSample(
            id: 1, name: "n1", outcome: .reported(details, at: Self.start + .seconds(second)))
    }

    @Test("rates of new rows and reset counters start from zero")
    func rates() {
        let earlier: [LoadSample] = [sample([("steady", 100), ("replaced", 500)], atSecond: 0)]
        let later: [LoadSample] = [
            sample([("steady", 110), ("replaced", 4), ("new", 40)], atSecond: 2)
        ]
        let load: ClusterLoad = ClusterLoad(from: earlier, to: later, order: .requests)
        #expect(load.rows.map(\.usage.user) == ["new", "steady", "replaced"])
        #expect(load.rows.map(\.rates?.requests) == [20, 5, 2])
        #expect(
            ClusterLoad(from: earlier, to: later, order: .memory).rows[0].usage.user == "steady")
    }

    @Test("members without a report or without rates are named")
    func missing() {
        let later: [LoadSample] = [
            sample([("a", 1)], atSecond: 1),
            LoadSample(id: 2, name: "n2", outcome: .reported(MemberDetails(), at: Self.start)),
            LoadSample(id: 3, name: "n3", outcome: .failed(cause: "refused")),
        ]
        let load: ClusterLoad = ClusterLoad(from: [], to: later, order: .requests)
        #expect(load.rows.map(\.rates) == [nil])
        let text: String = String(decoding: printer.load(load), as: UTF8.self)
        #expect(text.contains("n1  client memory 250 B of 1.0 kB (25%); no rates"), "\(text)")
        #expect(text.contains("n2  does not report") && text.contains("n3  unreachable: refused"))
    }

    @Test(
        "a screen has no control characters, and fits the terminal",
        arguments: [OutputFormat.simple, .table], [1, 10, 24, 200])
    func screen(format: OutputFormat, height: Int) {
        let users: [(String, UInt64)] = (0..<100).map { ("\u{1b}[2J\n\u{9b}\($0)", 1) }
        let load: ClusterLoad = ClusterLoad(
            from: [sample([], atSecond: 0)], to: [sample(users, atSecond: 1)], order: .requests)
        let lines: [String] = Printer(format: format, isHex: false)
            .loadScreen(load, height: height, width: 60)
        #expect(lines.count <= height && lines.allSatisfy { $0.count <= 60 })
        #expect(
            !lines.joined().unicodeScalars.contains { $0.properties.generalCategory == .control })
        #expect(lines.last?.hasSuffix("more rows") == [10, 24].contains(height))
    }
}
