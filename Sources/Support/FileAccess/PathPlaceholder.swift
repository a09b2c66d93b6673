/// The placeholders for paths in the commands of kvctl and the agent.
package enum PathPlaceholder {
    /// Stands for the staged copy in a check.
    package static let staged: String = "{{.src}}"

    /// Replaces a placeholder in a shell command. The path is quoted, unless the command has its own
    /// quotes around the placeholder.
    package static func replace(_ placeholder: String, with path: String, inShell script: String)
        -> String
    {
        let isPlain = path.allSatisfy { $0.isLetter || $0.isNumber || "/._-:@+,=".contains($0) }
        let quoted = isPlain ? path : "'" + path.replacing("'", with: #"'\''"#) + "'"
        var result = ""
        var position = script.startIndex
        for range in script.ranges(of: placeholder) {
            result += script[position..<range.lowerBound]
            result += endsInQuotes(script[..<range.lowerBound]) ? path : quoted
            position = range.upperBound
        }
        return result + script[position...]
    }

    private static func endsInQuotes(_ script: Substring) -> Bool {
        // The characters that end the open quotes and command substitutions.
        var closers: [Character] = []
        var rest = script
        while let character = rest.popFirst() {
            if character == closers.last {
                closers.removeLast()
            } else if closers.last == "'" {
                continue
            } else if character == "\\" {
                rest = rest.dropFirst()
            } else if character == "$", rest.first == "(" {
                closers.append(")")
            } else if "`\"".contains(character) {
                closers.append(character)
            } else if character == "'", closers.last != "\"" {
                closers.append(character)
            }
        }
        return closers.last == "'" || closers.last == "\""
    }
}
