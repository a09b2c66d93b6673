/// The default amount by which a restore raises the revision; `--bump-revision` overrides it.
///
/// The new revision depends on the time alone, so a later restore has a higher one whichever backup
/// it uses. A fixed margin above the source would break that for the backup of a recent restore.
enum RevisionBump {
    /// The bump if the clock is wrong. It covers the writes that clients saw after the backup.
    private static let margin: UInt64 = 1_000_000_000
    /// A cluster that averages fewer than 40,000 writes a second stays below the next restore.
    private static let perMillisecond: UInt64 = 40
    /// From 2024 to 2100. A clock outside this period is wrong.
    private static let period: Range<UInt64> = 1_704_067_200_000..<4_102_444_800_000
    /// Lua writes numbers with 14 significant digits.
    private static let luaLimit: UInt64 = 100_000_000_000_000

    /// - Parameter now: in milliseconds since 1970.
    static func standard(sourceRevision: Int64, now: UInt64) -> UInt64 {
        guard period.contains(now) else { return margin }
        let source = UInt64(clamping: sourceRevision)
        let target: UInt64 = margin + (now - period.lowerBound) * perMillisecond
        if source < target { return target - source }
        // The source is ahead of the clock. Its later restores must still be higher.
        let crossesLimit: Bool = source < luaLimit && source + target + margin >= luaLimit
        return crossesLimit ? margin : target
    }
}
