import MartletGoTemplate

/// Functions that newer builds of confd have. Most are sprig's.
enum ConfdExtraFunctions {
    private static let fromSprig = [
        "default", "ternary", "coalesce", "empty", "toJson", "fromJson", "toPrettyJson", "indent",
        "nindent", "quote", "squote", "regexFind", "repeat", "nospace", "snakecase", "kebabcase",
        "list", "hasKey", "keys", "values", "append", "pluck", "sha256sum",
    ]

    static func functions(_ data: any TemplateData) -> FunctionTable {
        var table = SprigFunctions(data: data).table.filter { fromSprig.contains($0.key) }
        table["camelcase"] = Function(.text) { call in
            let words = SprigWords.words(of: call.text(0))
            let first = SprigWords.text((words.first ?? []).map(Strings.lower))
            return .text(first + Strings.join(words.dropFirst().map(SprigWords.capitalized), []))
        }
        return table
    }
}
