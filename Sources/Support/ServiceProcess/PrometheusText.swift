/// Escaping for Prometheus's text format.
///
/// It works on Unicode scalars. As a `Character`, CRLF is not a line feed, and a quotation mark
/// that is followed by a combining mark is not a quotation mark.
package enum PrometheusText {
    /// `name="value"`.
    package static func label(_ name: String, _ value: String) -> String {
        "\(name)=\"\(escaped(value, quotes: true))\""
    }

    /// The text of a `# HELP` line.
    package static func help(_ text: String) -> String { escaped(text, quotes: false) }

    private static func escaped(_ text: String, quotes: Bool) -> String {
        var escaped = ""
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\\": escaped += #"\\"#
            case "\n": escaped += #"\n"#
            case "\"" where quotes: escaped += #"\""#
            default: escaped.unicodeScalars.append(scalar)
            }
        }
        return escaped
    }
}
