import EtcdWire
import MartletRaftCore

/// Finds the users whose logins at this member keep failing, for the metrics and `kvctl doctor`.
///
/// A success does not end a series, because one program may have missed a password's rotation while
/// the others log in.
struct FailingLogins {
    /// A series ends after a pause of this length.
    private static let pauseMicroseconds: Microseconds = 300_000_000
    /// Fewer failures may be typos.
    private static let minCount: UInt64 = 5

    /// By the names of existing users, which bounds it. All other names share the empty one.
    private var series: [[UInt8]: (count: UInt64, last: Microseconds)] = [:]

    mutating func add(_ user: [UInt8], at now: Microseconds) {
        let count: UInt64 =
            series[user].map { now - $0.last < Self.pauseMicroseconds ? $0.count : 0 } ?? 0
        series[user] = (count + 1, now)
    }

    /// Sorted by name, with the number of failures.
    func users(at now: Microseconds) -> [(name: String, count: UInt64)] {
        series.filter { $1.count >= Self.minCount && now - $1.last < Self.pauseMicroseconds }
            .map {
                (
                    name: $0.isEmpty
                        ? MemberDetails.unknownUser : String(decoding: $0, as: UTF8.self),
                    count: $1.count
                )
            }
            .sorted { $0.name < $1.name }
    }
}
