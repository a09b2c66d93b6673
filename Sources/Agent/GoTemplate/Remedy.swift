/// Remedies for common template errors, matched by Go's error text.
enum Remedy {
    private static let all: [(words: String, remedy: String)] = [
        ("illegal number syntax: \"+\"", "there are no operators; call a function such as add"),
        ("illegal number syntax: \"-\"", "there are no operators; call a function"),
        ("bad character U+002D", "use index for a key with a hyphen: index . \"a-b\""),
        ("bad character", "names can contain only letters, digits and _; use index for other keys"),
        ("unexpected EOF", "an if, with, range, define or block has no end"),
        ("unexpected {{end}}", "no block is open here; remove this end or an earlier one"),
        ("unterminated quoted string", "close it on the same line, or use backquotes"),
        ("unclosed action", "add the closing delimiter"),
        ("unclosed left paren", "add the closing parenthesis"),
        ("unclosed comment", "end it with */ directly before the closing delimiter"),
        ("unexpected \"/\" in command", "put a comment's /* directly after the opening delimiter"),
        ("non executable command", "only functions can follow a |"),
        ("undefined variable", "declare it with := in this block or an enclosing one"),
        (
            "incompatible types for comparison",
            "convert one operand so that both have the same type"
        ),
        ("nil pointer evaluating", "the value is nil; guard it with if or with"),
        ("nil data; no entry", "the value is nil; guard it with if or with"),
        ("index out of range", "check the length with len first"),
        (
            "cannot index slice/array with type float64",
            "numbers from JSON are floats; use a literal"
        ),
        (
            "expected int; got float64",
            "numbers from JSON are floats; use printf \"%.0f\" and parse it"
        ),
        ("can't evaluate field", "the value has no such field; printf \"%T\" shows its type"),
        ("map has no entry for key", "check the name, or use index, which allows for missing keys"),
    ]

    /// The remedy for an error; nil if none is known.
    static func of(_ cause: String) -> String? {
        all.first { cause.contains($0.words) }?.remedy
    }
}
