/// Consecutive lines that two texts share.
struct CommonRun {
    /// The most removed and added lines. Memory grows with its square.
    private static let maxEdits: Int = 2_000
    /// Only texts that repeat a few lines very often need this many.
    private static let maxComparisons: Int = 20_000_000

    /// The index of its first line in each text.
    let old: Int
    let new: Int
    let count: Int

    /// A longest common subsequence, by Myers's greedy algorithm. Empty beyond the limits.
    static func find(oldCount: Int, newCount: Int, isEqual: (Int, Int) -> Bool) -> [CommonRun] {
        guard oldCount > 0, newCount > 0 else { return [] }
        // `reach[edits][removals]` is how far so many edits can get in the old text.
        var reach: [[Int]] = []
        var comparisons: Int = 0
        for edits in 0...maxEdits {
            reach.append([])
            for removals in 0...edits {
                let shift: Int = edits - 2 * removals
                var end: Int = lastEdit(reach, edits, removals).start
                while end < oldCount, end + shift < newCount, isEqual(end, end + shift) {
                    end += 1
                    comparisons += 1
                }
                reach[edits].append(end)
                if end == oldCount, end + shift == newCount { return runs(reach) }
                guard comparisons < maxComparisons else { return [] }
            }
        }
        return []
    }

    /// The better of the two edits that lead to a cell, and the old line that follows it.
    private static func lastEdit(_ reach: [[Int]], _ edits: Int, _ removals: Int)
        -> (start: Int, isRemoval: Bool)
    {
        let byAddition: Int = removals < edits ? reach[edits - 1][removals] : 0
        let byRemoval: Int = removals > 0 ? reach[edits - 1][removals - 1] + 1 : 0
        return (max(byAddition, byRemoval), byRemoval > byAddition)
    }

    /// Follows the edits back from the last cell.
    private static func runs(_ reach: [[Int]]) -> [CommonRun] {
        var runs: [CommonRun] = []
        var removals: Int = reach[reach.count - 1].count - 1
        for edits in reach.indices.reversed() {
            let (start, isRemoval) = lastEdit(reach, edits, removals)
            let count: Int = reach[edits][removals] - start
            if count > 0 {
                runs.append(CommonRun(old: start, new: start + edits - 2 * removals, count: count))
            }
            if isRemoval { removals -= 1 }
        }
        return runs.reversed()
    }
}
