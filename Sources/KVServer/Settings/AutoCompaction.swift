import MartletReplica
import MartletSettings

/// How much revision history automatic compaction retains.
enum AutoCompaction: Equatable, Sendable {
    /// Retain the revisions of this period.
    case periodic(microseconds: UInt64)
    /// Retain this number of revisions.
    case revisions(Int64)

    /// Parses `--auto-compaction-mode` and `--auto-compaction-retention` as etcd does. A bare
    /// number means hours or revisions, and zero disables automatic compaction.
    ///
    /// In revision mode etcd also accepts a duration, as one revision per nanosecond. That is never
    /// intended, so it is rejected here.
    init?(_ settings: RawSettings) throws(StartupError) {
        let text = settings.text("auto-compaction-retention")
        func refusal(_ remedy: String) -> StartupError {
            let source = settings.source("auto-compaction-retention")
            return .settings("\(source) is \"\(text)\"", remedy: remedy)
        }
        let number = GoNumber.integer(text)
        if settings.text("auto-compaction-mode") == "revision" {
            guard let number, number >= 0 else {
                throw refusal("in revision mode, use a number of revisions, such as 10000")
            }
            if number == 0 { return nil }
            self = .revisions(number)
            return
        }
        let remedy = "use a duration such as 12h or 30m, or a whole number of hours"
        let time: Duration?
        if let number {
            time = number <= Int64.max / 3_600_000_000 ? .seconds(number * 3_600) : nil
        } else {
            time = text.last?.isLetter == true ? GoDuration.parse(text) : nil
        }
        guard let time, time >= .zero else { throw refusal(remedy) }
        if time == .zero { return nil }
        self = .periodic(microseconds: max(1, UInt64(time / .microseconds(1))))
    }

    /// The equivalent setting for the replica.
    var retention: HistorySettings.Retention {
        switch self {
        case .periodic(let microseconds): .microseconds(microseconds)
        case .revisions(let count): .revisions(count)
        }
    }
}
