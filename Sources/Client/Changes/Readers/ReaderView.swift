import FoundationEssentials
import KVClient
import MartletRollingCore

/// For some keys, every reader that reports, and whether it runs the values that they had at one
/// revision. `kvctl readers` prints this, and every `--wait` awaits it.
package struct ReaderView {
    let scope: KeyScope
    /// The key whose value each reader shows.
    package var detailedKey: Data?
    private var comparison: ValueComparison
    private var knownParts: [KeyRange: [KeyRange]] = [:]

    /// Takes the values as they are now.
    package init(of scope: KeyScope, _ store: any KeyStore) async throws(KVClientError) {
        self.scope = scope
        comparison = ValueComparison(store, at: try await store.readTogether([]).header.revision)
    }

    var revision: Int64 { comparison.revision }

    /// The first missing permission for a reader's keys.
    var denial: KVClientError? { comparison.denial }

    func hasGoneBack() async throws(KVClientError) -> Bool { try await comparison.hasGoneBack() }

    private mutating func parts(in range: KeyRange) -> [KeyRange] {
        if knownParts[range] == nil { knownParts[range] = scope.parts(in: range) }
        return knownParts[range] ?? []
    }

    // MARK: - Revisions

    /// Prepares for questions about many revisions.
    mutating func expect(_ revisions: [Int64], under prefixes: [Application.Prefix])
        async throws(KVClientError)
    {
        for part in prefixes.flatMap({ parts(in: .prefix([UInt8]($0))) }) {
            try await comparison.expect(revisions, in: part)
        }
    }

    /// Whether the keys under these prefixes had their values at a revision already.
    mutating func hasAwaitedValues(at revision: Int64, under prefixes: [Application.Prefix])
        async throws(KVClientError) -> Bool
    {
        for part in prefixes.flatMap({ parts(in: .prefix([UInt8]($0))) }) {
            let difference: ValueComparison.Difference = try await comparison.difference(
                of: .init(revision: revision), in: part)
            if (difference.keys + difference.suspects).contains(where: scope.contains) {
                return false
            }
        }
        return true
    }

    // MARK: - Readers

    /// Each reader once, by application and name.
    package mutating func readers(_ reports: [ReaderReport]) async throws(KVClientError) -> [Reader]
    {
        var readers: [ReaderReport.Identity: Reader] = [:]
        let groups: [KeyRange: [ReaderReport]] = Dictionary(grouping: reports, by: \.range)
        for (range, group) in groups.sorted(by: { $0.key.start.precedes($1.key.start) }) {
            for part in parts(in: range) {
                try await comparison.expect(group.flatMap(\.revisions), in: part)
                for report in group {
                    var own: Reader = try await judge(report, in: part)
                    if let key = detailedKey, part.contains([UInt8](key)) {
                        try await addDetails(of: key, to: &own, report)
                    }
                    readers[report.identity] = readers[report.identity]?.merged(with: own) ?? own
                }
            }
        }
        return readers.values.sorted {
            ($0.app ?? "", $0.name, $0.state.rawValue) < ($1.app ?? "", $1.name, $1.state.rawValue)
        }
    }

    private mutating func addDetails(of key: Data, to reader: inout Reader, _ report: ReaderReport)
        async throws(KVClientError)
    {
        reader.value = .unknown
        guard let version = report.version(of: key) else { return }
        reader.value = try await comparison.value(of: key, in: version)
        guard case .prefix(let own) = report.range else { return }
        for prefix in report.laterPrefixes.reversed() {
            let rival: Data = prefix + key.dropFirst(own.count)
            guard case .present = try await comparison.value(of: rival, in: version) else {
                continue
            }
            reader.overriddenBy = rival
            return
        }
    }

    /// The keys of the scope in which a reader differs.
    private mutating func difference(of report: ReaderReport, in range: KeyRange)
        async throws(KVClientError) -> ValueComparison.Difference
    {
        guard let running = report.running else {
            return ValueComparison.Difference(doubt: "it does not say which values it runs")
        }
        var difference: ValueComparison.Difference = try await comparison.difference(
            of: running, in: range)
        if let (blocked, tried) = report.partial {
            let rest: [Data] = try await comparison.difference(of: tried, in: range).keys
            difference.keys =
                (difference.keys.filter(blocked.contains) + rest.filter { !blocked.contains($0) })
                .sorted { $0.precedes($1) }
        }
        difference.keys = difference.keys.filter(scope.contains)
        return difference
    }

    private mutating func judge(_ report: ReaderReport, in range: KeyRange)
        async throws(KVClientError) -> Reader
    {
        let difference: ValueComparison.Difference = try await difference(of: report, in: range)
        var reader = Reader(report, lacks: difference.keys)
        let isBehind: Bool = !reader.lacks.allSatisfy(difference.staged.contains)
        let mayBeBehind: Bool = isBehind || difference.doubt != nil
        // A change and its undo leave no difference, but the reader may be in the middle of them.
        if report.isApplying, !isBehind, case .following = report.activity,
            let running = report.running,
            try await comparison.keysWritten(after: running.revision, in: range).contains(
                where: scope.contains)
        {
            return reader.being(.pending, because: "applying a change")
        }
        switch report.activity {
        case .lost:
            reader.lacks += difference.suspects.filter(scope.contains)
            return reader.being(.lost, because: report.causeOfLoss)
        case .rejecting(let reason, let tried):
            let since: [Data] = try await comparison.difference(of: tried, in: range).keys
            guard since.filter(scope.contains).allSatisfy(difference.staged.contains) else {
                return reader.being(.pending, because: "earlier values have failed: \(reason)")
            }
            // It keeps the values that it has applied, and those have the keys in question.
            let keepsEarlier: Bool =
                report.partial != nil
                || (1..<max(tried.revision, 1)).contains(report.running?.revision ?? 0)
            let isAboutOtherKeys: Bool =
                keepsEarlier && reader.lacks.isEmpty && !mayBeBehind
                && (range.start, range.end) != (report.range.start, report.range.end)
                && !report.hasStagedValues
            return isAboutOtherKeys ? reader : reader.being(.rejected, because: reason)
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
