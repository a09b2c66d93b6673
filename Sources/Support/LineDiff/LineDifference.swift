/// Computes line-by-line differences, in the style of `diff -u`.
package enum LineDifference {
    /// Consecutive lines of the old text, and those that replace them.
    package struct Hunk: Equatable {
        package let removed: Range<Int>
        package let added: Range<Int>
    }

    /// The number of context lines before and after a change.
    private static let contextLines = 3

    /// Formats the differences with context; nil if the texts are equal.
    package static func text(from old: [UInt8], to new: [UInt8]) -> String? {
        guard old != new else { return nil }
        let before = TextLines(old.isEmpty ? nil : old)
        let after = TextLines(new.isEmpty ? nil : new)
        var merged: [(mark: Character, line: ArraySlice<UInt8>)] = []
        var next: Int = 0
        for hunk in between(before, after) {
            merged += (next..<hunk.removed.lowerBound).map { (" ", before[$0]) }
            merged += hunk.removed.map { ("-", before[$0]) } + hunk.added.map { ("+", after[$0]) }
            next = hunk.removed.upperBound
        }
        return excerpt(merged + (next..<before.count).map { (" ", before[$0]) })
    }

    /// The changes, in order. If the texts differ too much, everything from the first change to the
    /// last counts as replaced.
    package static func between(_ old: TextLines, _ new: TextLines) -> [Hunk] {
        let shorter: Int = min(old.count, new.count)
        let head: Int = (0..<shorter).first { !old.line($0, equals: $0, of: new) } ?? shorter
        let tail: Int =
            (0..<shorter - head).first {
                !old.line(old.count - 1 - $0, equals: new.count - 1 - $0, of: new)
            } ?? shorter - head
        let end = CommonRun(old: old.count - head - tail, new: new.count - head - tail, count: tail)
        let runs: [CommonRun] = CommonRun.find(oldCount: end.old, newCount: end.new) {
            old.line(head + $0, equals: head + $1, of: new)
        }
        var hunks: [Hunk] = []
        var (left, right) = (head, head)
        for run in runs + [end] {
            let hunk = Hunk(removed: left..<head + run.old, added: right..<head + run.new)
            if !hunk.removed.isEmpty || !hunk.added.isEmpty { hunks.append(hunk) }
            (left, right) = (hunk.removed.upperBound + run.count, hunk.added.upperBound + run.count)
        }
        return hunks
    }

    private static func excerpt(_ merged: [(mark: Character, line: ArraySlice<UInt8>)]) -> String {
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
            text += "\(merged[index].mark)\(String(decoding: merged[index].line, as: UTF8.self))\n"
            last = index
        }
        return text
    }
}
