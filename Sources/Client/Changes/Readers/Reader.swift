import FoundationEssentials
import KVClient
import MartletSettings

/// Whether one reader runs the current values of some keys.
package struct Reader: Sendable {
    /// A reader of several ranges has the last of their states in this order. The raw values appear
    /// in JSON.
    package enum State: String, CaseIterable, Sendable {
        case upToDate = "up_to_date"
        case unknown
        /// It differs only by the staged values of a canary rollout.
        case staged
        case pending, held, rejected, lost

        package var text: String { self == .upToDate ? "up to date" : rawValue }

        fileprivate var rank: Int { Self.allCases.firstIndex(of: self) ?? 0 }
    }

    package enum Value: Equatable, Sendable {
        case present(Data)
        case absent
        case unknown
    }

    /// More readers are forgotten together, so that the command stays short.
    private static let maxNamesToForget: Int = 3

    package let name: String
    package let app: String?
    package let labels: [String: String]
    /// The first key of the range that its state is about.
    let rangeStart: [UInt8]
    package var state: State = .upToDate
    /// The keys for which it has another value, or none. They include deleted keys that it still has.
    package var lacks: [Data]
    /// Why it is not up to date, if it says so.
    package var cause: String = ""
    /// Its value of the view's `detailedKey`, if it reads that.
    package var value: Value?
    /// The key of a later prefix that it gets in place of that one.
    package var overriddenBy: Data?

    init(_ report: ReaderReport, lacks: [Data]) {
        name = report.identity.name
        app = report.identity.app
        labels = report.labels
        rangeStart = report.range.start
        self.lacks = lacks
    }

    /// The name, with the application if there is one.
    package var title: String { name + (app.map { " of \($0)" } ?? "") }

    func being(_ state: State, because cause: String) -> Reader {
        var reader: Reader = self
        (reader.state, reader.cause) = (state, cause)
        return reader
    }

    /// Combines what it reports on two ranges.
    func merged(with other: Reader) -> Reader {
        var (worse, better): (Reader, Reader) =
            other.state.rank > state.rank ? (other, self) : (self, other)
        worse.lacks = Set(lacks).union(other.lacks).sorted { $0.precedes($1) }
        if worse.value == nil {
            (worse.value, worse.overriddenBy) = (better.value.take(), better.overriddenBy)
        }
        return worse
    }

    /// All lost readers, without the keys that they lack.
    package static func lost(in records: ReaderRecords) -> [Reader] {
        Dictionary(grouping: records.lostReports, by: \.identity).values.map { reports in
            Reader(reports[0], lacks: []).being(.lost, because: reports[0].causeOfLoss)
        }.sorted { $0.title < $1.title }
    }

    /// A short list, with each name once.
    package static func titles(of readers: [Reader]) -> String {
        Words.list(Set(readers.map(\.title)).sorted())
    }

    /// The kvctl command for these lost readers.
    package static func commandToForget(_ readers: [Reader]) -> String {
        let starts: [[UInt8]] = readers.map(\.rangeStart)
        var directory: [UInt8] = starts.reduce(starts[0]) {
            zip($0, $1).prefix { $0 == $1 }.map(\.0)
        }
        while directory.last.map({ $0 != UInt8(ascii: "/") }) == true { directory.removeLast() }
        let apps: Set<String?> = Set(readers.map(\.app))
        let filters: [String] =
            (directory.count > 1 ? [directory.quoted] : [])
            + (apps.count == 1 ? apps.compactMap { $0.map { "--app=\($0.shellQuoted)" } } : [])
        let names: [String] = Set(readers.map(\.name)).sorted()
        let choice: [String] =
            names.count > maxNamesToForget && !filters.isEmpty
            ? ["--forget-all"] : names.prefix(maxNamesToForget).map { "--forget=\($0.shellQuoted)" }
        return (["kvctl readers"] + filters + choice).joined(separator: " ")
    }
}
