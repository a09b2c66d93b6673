import NIOCore

/// When the agent last reached the store's leader. Performs no I/O.
///
/// A lock holder learns of its loss only from its blocking query. So a query must fail before the
/// holder's session can have ended and its lock delay passed, even if the store is merely silent.
struct StoreContact {
    /// A linearizable read: the revision includes every write before the read was sent.
    private typealias Confirmation = (sent: NIODeadline, revision: Int64)

    /// How long queries wait without contact. It outlasts an election.
    static let limitSeconds: Int64 = 5
    private static let historyInterval: TimeAmount = .seconds(1)
    private static let maxHistoryCount: Int = 64

    private let start: NIODeadline
    private var latest: Confirmation?
    private var history: [Confirmation] = []

    init(start: NIODeadline = .now()) { self.start = start }

    mutating func confirm(sent: NIODeadline, revision: Int64) {
        let lastSent: NIODeadline = latest?.sent ?? .distantPast
        guard sent > lastSent else { return }
        latest = (sent, revision)
        guard history.last.map({ sent - $0.sent >= Self.historyInterval }) ?? true else { return }
        history = history.suffix(Self.maxHistoryCount - 1) + [(sent, revision)]
    }

    /// From then on all queries fail, waiting or new, unless there is more contact.
    var deadline: NIODeadline { (latest?.sent ?? start) + .seconds(Self.limitSeconds) }

    /// How old a member's state at this revision can be; nil if the agent cannot tell.
    func staleness(of revision: Int64, at now: NIODeadline) -> TimeAmount? {
        (history + (latest.map { [$0] } ?? [])).last { $0.revision <= revision }
            .map { now - $0.sent }
    }
}
