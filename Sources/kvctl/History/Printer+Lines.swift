import FoundationEssentials
import MartletLineDiff

extension Printer {
    /// Appends the removed and added lines of a value. For binary values, only the sizes.
    func appendDifference(
        of key: Data, from old: Data?, to new: Data?, indent: String = "",
        to text: inout TextBuilder
    ) {
        let treatment: Disclosure.Treatment = disclosure.treatment(key)
        guard treatment != .omitted, old != nil || new != nil else { return }
        guard old != new else { return text.line(indent + "  the value is unchanged") }
        guard treatment == .shown else {
            return text.line(indent + "  the secret value has changed; --show-values shows it")
        }
        guard old?.withUnsafeBytes(showsAsText) != false, new?.withUnsafeBytes(showsAsText) != false
        else {
            if let old { text.line("\(indent)- \(old.count) bytes") }
            if let new { text.line("\(indent)+ \(new.count) bytes") }
            return
        }
        let before = TextLines(old?.withUnsafeBytes { Array($0) })
        let after = TextLines(new?.withUnsafeBytes { Array($0) })
        var removed: [String] = []
        var added: [String] = []
        for hunk in LineDifference.between(before, after) {
            for index in hunk.removed {
                let line: String = before[index].withUnsafeBytes(cell(buffer:))
                removed.append(line)
                text.append(indent)
                text.line(Style.removed("- " + line, on: 1))
            }
            for index in hunk.added {
                let line: String = after[index].withUnsafeBytes(cell(buffer:))
                added.append(line)
                text.append(indent)
                text.line(Style.added("+ " + line, on: 1))
            }
        }
        if removed.isEmpty, added.isEmpty {
            text.line(indent + "  only the trailing newline differs")
        } else if !removed.isEmpty, !Set(removed).isDisjoint(with: added) {
            // Escaping can make lines look equal: both a tab and a literal \t are shown as \t.
            text.line(indent + "  the lines look identical; --hex shows the bytes")
        }
    }
}
