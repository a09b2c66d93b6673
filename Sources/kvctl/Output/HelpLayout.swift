/// Arranges the sections of a command's help.
enum HelpLayout {
    /// The parser prints titled groups first, which would bury a command's own options under those
    /// that every command has.
    static func ownOptionsFirst(_ help: String) -> String {
        var sections = help.split(separator: "\n\n", omittingEmptySubsequences: false)
        let headings = sections.map { $0.prefix { $0 != "\n" } }
        guard let own = headings.firstIndex(of: "OPTIONS:"),
            let firstGroup = headings[..<own].firstIndex(where: { $0.hasSuffix(" OPTIONS:") })
        else { return help }
        let options = sections.remove(at: own)
        // The last section ends with the help's final newline, which stays at the end.
        let isLast = options.hasSuffix("\n")
        sections.insert(isLast ? options.dropLast() : options, at: firstGroup)
        return sections.joined(separator: "\n\n") + (isLast ? "\n" : "")
    }
}
