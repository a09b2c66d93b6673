/// Suggests a correction for a misspelled name.
public enum NearestName {
    /// The candidate with the smallest edit distance (insertions, deletions, substitutions and
    /// transpositions); nil if none is close.
    public static func find(_ text: String, among candidates: some Sequence<String>) -> String? {
        let wanted = Array(text.lowercased().utf8)
        var nearest: (name: String, distance: Int)?
        for candidate in candidates {
            let distance = editDistance(from: wanted, to: Array(candidate.lowercased().utf8))
            let shortest: Int = nearest?.distance ?? .max
            if distance <= max(2, wanted.count / 4), distance < shortest {
                nearest = (candidate, distance)
            }
        }
        return nearest?.name
    }

    /// The optimal string alignment distance.
    private static func editDistance(from first: [UInt8], to second: [UInt8]) -> Int {
        var beforeLast: [Int] = []
        var last = Array(0...second.count)
        for (row, byte) in first.enumerated() {
            var current = [row + 1]
            for (column, other) in second.enumerated() {
                var best = min(last[column + 1], current[column]) + 1
                best = min(best, last[column] + (byte == other ? 0 : 1))
                if row > 0, column > 0, byte == second[column - 1], first[row - 1] == other {
                    best = min(best, beforeLast[column - 1] + 1)
                }
                current.append(best)
            }
            beforeLast = last
            last = current
        }
        return last[second.count]
    }
}
