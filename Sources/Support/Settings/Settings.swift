// Settings: parsing of values from flags, environment variables and environment files.
//
// A value is parsed in the same way in every Martlet program, whatever its source. Accidental
// surrounding characters are removed: spaces, a Windows line ending, and the quotes that a shell
// would remove but that `docker --env-file` and pasted text leave in place. An invalid value is
// rejected with a reason, to which the caller adds the name of the flag or variable.

/// Removes accidental surrounding characters from setting values.
public enum SettingText {
    private static let quotes: Set<Character> = ["\"", "'", "“", "”", "‘", "’"]

    /// The value without leading and trailing whitespace and quotes.
    public static func value(_ text: some StringProtocol) -> String {
        func surrounds(_ character: Character) -> Bool {
            character.isWhitespace || quotes.contains(character)
        }
        var rest = text[...]
        while let first = rest.first, surrounds(first) { rest.removeFirst() }
        while let last = rest.last, surrounds(last) { rest.removeLast() }
        return String(rest)
    }

    /// The values of a comma-separated list, without empty ones.
    public static func list(_ text: String) -> [String] {
        text.split(separator: ",").map { value($0) }.filter { !$0.isEmpty }
    }
}
