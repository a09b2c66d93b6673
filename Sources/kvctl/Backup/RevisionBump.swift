/// The default amount by which a restore raises the revision; `--bump-revision` overrides it.
enum RevisionBump {
    /// Covers the writes that clients saw after the source was taken.
    private static let base: UInt64 = 1_000_000_000
    /// 10,000 a second: below that write rate, a later restore of the same source starts above
    /// the revisions that an earlier one has used.
    private static let perMillisecond: UInt64 = 10
    /// July 2017. Archives and container images reset file times to earlier ones.
    private static let earliestMilliseconds: UInt64 = 1_500_000_000_000

    /// - Parameters:
    ///   - times: the source's possible times in milliseconds since 1970, the most reliable first.
    ///   - now: in the same unit.
    static func standard(sourceTimes times: [UInt64], now: UInt64) -> UInt64 {
        guard let time = times.first(where: { $0 >= earliestMilliseconds }), time < now else {
            return base
        }
        return base + (now - time) * perMillisecond
    }
}
