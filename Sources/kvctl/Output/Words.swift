/// Pluralizes nouns.
enum Words {
    /// Formats a count as `1 key` or `2 keys`.
    static func count(_ number: Int, _ name: String) -> String {
        "\(number) \(name)\(number == 1 ? "" : "s")"
    }
}
