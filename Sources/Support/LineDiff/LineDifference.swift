/// Computes line-by-line differences, in the style of `diff -u`.
package enum LineDifference {
    /// One line of a comparison.
    package enum Line<Text: Equatable>: Equatable {
        case removed(Text)
        case added(Text)
        case unchanged(Text)
    }

    /// The number of context lines before and after a change.
    private static let contextLines = 3

    /// Formats the differences with context; nil if the texts are equal.
    package static func text(from old: [UInt8], to new: [UInt8]) -> String? {
        guard old != new else { return nil }
        return excerpt(
            align(lines(old), lines(new)).map { line in
                switch line {
                case .removed(let text): ("-", text)
                case .added(let text): ("+", text)
                case .unchanged(let text): (" ", text)
                }
            })
    }

    /// The removed and added lines, without context.
    package static func between<Text: Equatable>(_ old: [Text], _ new: [Text]) -> [Line<Text>] {
        align(old, new).filter { if case .unchanged = $0 { false } else { true } }
    }

    /// Interleaves all lines of both texts. If they differ too much, everything from the first
    /// change to the last counts as replaced.
    private static func align<Text: Equatable>(_ old: [Text], _ new: [Text]) -> [Line<Text>] {
        let head: Int = zip(old, new).prefix { $0 == $1 }.count
        let tail: Int = zip(old.dropFirst(head).reversed(), new.dropFirst(head).reversed())
            .prefix { $0 == $1 }.count
        let runs: [CommonRun] = CommonRun.find(
            oldCount: old.count - head - tail, newCount: new.count - head - tail
        ) { old[head + $0] == new[head + $1] }
        let lastRun = CommonRun(
            old: old.count - head - tail, new: new.count - head - tail, count: tail)
        var lines: [Line<Text>] = old[..<head].map(Line.unchanged)
        var left: Int = head
        var right: Int = head
        for run in runs + [lastRun] {
            lines += old[left..<head + run.old].map(Line.removed)
            lines += new[right..<head + run.new].map(Line.added)
            left = head + run.old + run.count
            right = head + run.new + run.count
            lines += old[left - run.count..<left].map(Line.unchanged)
        }
        return lines
    }

    private static func lines(_ text: [UInt8]) -> [String] {
        var lines = text.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        if lines.last?.isEmpty == true { lines.removeLast() }
        return lines.map { String(decoding: $0, as: UTF8.self) }
    }

    private static func excerpt(_ merged: [(mark: Character, line: String)]) -> String {
        let changes = merged.indices.filter { merged[$0].mark != " " }
        var shown: Set<Int> = []
        for change in changes {
            shown.formUnion(
                max(change - contextLines, 0)...min(change + contextLines, merged.count - 1))
        }
        var text = ""
        var last = -1
        for index in shown.sorted() {
            if index != last + 1 { text += "...\n" }
            text += "\(merged[index].mark)\(merged[index].line)\n"
            last = index
        }
        return text
    }
}
