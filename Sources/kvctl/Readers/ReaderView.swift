import FoundationEssentials
import KVClient
import MartletChanges
import MartletClientCommand

/// Whether one reader runs the current values of some keys.
struct Reader {
    /// A reader of several ranges has the last of their states in this order. The raw values appear
    /// in JSON.
    enum State: String, CaseIterable {
        case upToDate = "up_to_date"
        case unknown
        /// It differs only by the staged values of a canary rollout.
        case staged
        case pending, held, rejected, lost

        var text: String { self == .upToDate ? "up to date" : rawValue }

        fileprivate var rank: Int { Self.allCases.firstIndex(of: self) ?? 0 }
    }

    let name: String
    let app: String?
    let labels: [String: String]
    var state: State = .upToDate
    /// The keys for which it has another value, or none. They include deleted keys that it still has.
    var lacks: [Data] = []
    /// Why it is not up to date, if it says so.
    var cause: String = ""
    /// The command that forgets a lost instance.
    var remedy: String?

    /// The name, with the application if there is one.
    var title: String { name + (app.map { " of \($0)" } ?? "") }
}

extension Reader {
    fileprivate func being(_ state: State, because cause: String) -> Reader {
        Reader(name: name, app: app, labels: labels, state: state, lacks: lacks, cause: cause)
    }

    /// Combines what it reports on two ranges.
    fileprivate func merged(with other: Reader) -> Reader {
        var worse: Reader = other.state.rank > state.rank ? other : self
        worse.lacks = Set(lacks).union(other.lacks).sorted { $0.precedes($1) }
        return worse
    }

    init(lost name: String, app: String?, lease: Int64, _ globals: GlobalOptions) {
        self.init(
            name: name, app: app, labels: [:], state: .lost,
            cause: "it has vanished, and may still serve old values",
            remedy: globals.connection.suggestion("kvctl lease revoke \(LeaseText.hex(lease))"))
    }
}

/// For some keys, every reader that reports, and whether it runs the values that they had at one
/// revision. `rollout status` prints this, and `--wait` awaits it.
struct ReaderView {
    private let scope: KeyScope
    private let globals: GlobalOptions
    private var comparison: ValueComparison

    /// Takes the values as they are now.
    init(of scope: KeyScope, _ client: KVClient, _ globals: GlobalOptions)
        async throws(KVClientError)
    {
        self.scope = scope
        self.globals = globals
        comparison = ValueComparison(client, at: try await client.readTogether([]).header.revision)
    }

    /// Each reader once, by application and name.
    mutating func readers(_ reports: [ReaderReport]) async throws(KVClientError) -> [Reader] {
        var readers: [ReaderReport.Identity: Reader] = [:]
        let groups: [[[UInt8]]: [ReaderReport]] = Dictionary(grouping: reports) {
            [$0.range.start, $0.range.end]
        }
        for (_, group) in groups.sorted(by: {
            $0.key.joined().lexicographicallyPrecedes($1.key.joined())
        }) {
            for part in scope.parts(in: group[0].range) {
                try await comparison.expect(group.flatMap(\.revisions), in: part)
                for report in group {
                    let own: Reader = try await judge(report, in: part)
                    readers[report.identity] = readers[report.identity]?.merged(with: own) ?? own
                }
            }
        }
        return readers.values.sorted { ($0.app ?? "", $0.name) < ($1.app ?? "", $1.name) }
    }

    private mutating func judge(_ report: ReaderReport, in range: KeyRange)
        async throws(KVClientError) -> Reader
    {
        var difference = ValueComparison.Difference(doubt: "it does not say which values it runs")
        if let running = report.running {
            difference = try await comparison.difference(of: running, in: range)
        }
        var reader = Reader(
            name: report.identity.name, app: report.identity.app, labels: report.labels)
        reader.lacks = difference.keys.filter(scope.contains)
        let isBehind: Bool = !reader.lacks.allSatisfy(difference.staged.contains)
        let mayBeBehind: Bool = isBehind || difference.doubt != nil
        switch report.activity {
        case .lost(let lease):
            return Reader(lost: reader.name, app: reader.app, lease: lease, globals)
        case .rejecting(let reason, let tried):
            let since: [Data] = try await comparison.difference(of: tried, in: range).keys
            let isCurrent: Bool = since.filter(scope.contains).allSatisfy(
                difference.staged.contains)
            return isCurrent
                ? reader.being(.rejected, because: reason)
                : reader.being(.pending, because: "earlier values have failed: \(reason)")
        case .unproven(let cause): return reader.being(.pending, because: cause)
        case .held(let cause) where mayBeBehind: return reader.being(.held, because: cause)
        case .waiting(let cause) where mayBeBehind: return reader.being(.pending, because: cause)
        case .absent(let cause) where isBehind: return reader.being(.unknown, because: cause)
        case .following, .held, .waiting, .absent:
            if isBehind { return reader.being(.pending, because: "") }
            if !reader.lacks.isEmpty {
                return reader.being(.staged, because: "it runs staged values")
            }
            return difference.doubt.map { reader.being(.unknown, because: $0) } ?? reader
        }
    }
}
