/// Computes line-by-line differences, in the style of `diff -u`.
package enum LineDifference {
    /// One line of a comparison.
    package enum Line<Text: Equatable>: Equatable {
        case removed(Text)
        case added(Text)
        case unchanged(Text)
    }

    /// `between` reports a longer changed region as replaced entirely: aligning is quadratic.
    private static let maxChangedLines: Int = 2_000
    /// The number of context lines before and after a change.
    private static let contextLines = 3
    /// Texts with more lines are only summarized.
    private static let maxLines = 20_000

    /// Formats the differences with context; nil if the texts are equal.
    package static func text(from old: [UInt8], to new: [UInt8]) -> String? {
        guard old != new else { return nil }
        let before = lines(old)
        let after = lines(new)
        guard before.count <= maxLines, after.count <= maxLines else {
            return "  \(before.count) lines become \(after.count)\n"
        }
        return excerpt(
            align(before, after).map { line in
                switch line {
                case .removed(let text): ("-", text)
                case .added(let text): ("+", text)
                case .unchanged(let text): (" ", text)
                }
            })
    }

    /// The removed and added lines, without context.
    package static func between<Text: Equatable>(_ old: [Text], _ new: [Text]) -> [Line<Text>] {
        let head = zip(old, new).prefix { $0 == $1 }.count
        let tail = zip(old.dropFirst(head).reversed(), new.dropFirst(head).reversed())
            .prefix { $0 == $1 }.count
        let oldPart = Array(old[head..<old.count - tail])
        let newPart = Array(new[head..<new.count - tail])
        guard oldPart.count + newPart.count <= maxChangedLines else {
            return oldPart.map(Line.removed) + newPart.map(Line.added)
        }
        return align(oldPart, newPart).filter { if case .unchanged = $0 { false } else { true } }
    }

    /// Interleaves all lines of both texts.
    private static func align<Text: Equatable>(_ old: [Text], _ new: [Text]) -> [Line<Text>] {
        var removed: Set<Int> = []
        var added: Set<Int> = []
        for change in new.difference(from: old) {
            switch change {
            case .remove(let offset, _, _): removed.insert(offset)
            case .insert(let offset, _, _): added.insert(offset)
            }
        }
        var lines: [Line<Text>] = []
        var left = 0
        var right = 0
        while left < old.count || right < new.count {
            if removed.contains(left) {
                lines.append(.removed(old[left]))
                left += 1
            } else if added.contains(right) {
                lines.append(.added(new[right]))
                right += 1
            } else {
                lines.append(.unchanged(old[left]))
                left += 1
                right += 1
            }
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
