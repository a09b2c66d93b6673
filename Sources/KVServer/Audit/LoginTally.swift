/// Keeps repeated logins from filling the audit log. Within an interval, only the first login of a
/// user from a host gets a line. The others are counted, and share one at the interval's end.
struct LoginTally {
    struct Source: Hashable {
        let hasFailed: Bool
        /// Empty for an unknown name, which may be a password that was typed into the wrong field.
        let user: [UInt8]
        var host: String
    }

    static let intervalSeconds: Int64 = 60
    /// Beyond so many sources, logins are counted by user alone. Failures need no credentials, so
    /// they get fewer.
    private static let maxSources: (successes: Int, failures: Int) = (1_000, 10)

    private var successes: [Source: Int64] = [:]
    private var failures: [Source: Int64] = [:]

    var isEmpty: Bool { successes.isEmpty && failures.isEmpty }

    /// Returns whether the login gets its own line.
    mutating func add(_ source: Source) -> Bool {
        source.hasFailed
            ? Self.add(source, to: &failures, limit: Self.maxSources.failures)
            : Self.add(source, to: &successes, limit: Self.maxSources.successes)
    }

    private static func add(_ source: Source, to repeats: inout [Source: Int64], limit: Int) -> Bool
    {
        var source: Source = source
        if repeats[source] == nil {
            guard repeats.count >= limit else {
                repeats[source] = 0
                return true
            }
            source.host = ""
        }
        repeats[source, default: 0] += 1
        return false
    }

    /// Ends the interval, and returns the logins that have no line yet.
    mutating func takeRepeats() -> [(source: Source, count: Int64)] {
        defer { self = LoginTally() }
        return (Array(successes) + Array(failures)).filter { $0.value > 0 }.map {
            ($0.key, $0.value)
        }
    }
}
