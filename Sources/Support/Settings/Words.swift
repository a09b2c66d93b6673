/// Pluralizes nouns.
package enum Words {
    /// Formats a count as `1 key` or `2 keys`.
    package static func count(_ number: Int, _ name: String) -> String {
        "\(number) \(name)\(number == 1 ? "" : "s")"
    }

    private static let maxNames: Int = 5

    /// The first few names, and the number of the others.
    package static func list(_ names: [String]) -> String {
        names.prefix(maxNames).joined(separator: ", ")
            + (names.count > maxNames ? " and \(names.count - maxNames) more" : "")
    }
}
