extension TemplateDefinition.Action {
    /// Replaces a placeholder with a path. In a shell command the path is quoted, unless the
    /// command has its own quotes around the placeholder.
    func inserting(path: String, for placeholder: String) -> Self {
        var action = self
        action.words = words.map { $0.replacing(placeholder, with: path) }
        let isPlain = path.allSatisfy { $0.isLetter || $0.isNumber || "/._-:@+,=".contains($0) }
        guard !isPlain, words.count == 3, words.starts(with: ["/bin/sh", "-c"]) else {
            return action
        }
        let script = words[2]
        let quoted = "'" + path.replacing("'", with: #"'\''"#) + "'"
        var result = ""
        var position = script.startIndex
        for range in script.ranges(of: placeholder) {
            result += script[position..<range.lowerBound]
            result += Self.endsInQuotes(script[..<range.lowerBound]) ? path : quoted
            position = range.upperBound
        }
        action.words[2] = result + script[position...]
        return action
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
