import ArgumentParser

/// Arranges the help that the parser has written, whose sections are separated by empty lines.
enum HelpLayout {
    /// The arguments that print `globalOptions`.
    static let globalOptionsRequest: [String] = ["help", "options"]

    private static let globalHeadings: [String] = GlobalOptions.titles.map { $0.uppercased() + ":" }

    static var globalOptions: String {
        let groups: [String] = sections(of: GlobalOptions.helpMessage()).filter(isGlobal)
        return joined(["Every command takes these options, before or after its name."] + groups)
    }

    /// The help of `--help`. A command's own options come first, although the parser prints titled
    /// groups before them, and one line replaces the options that every command has.
    static func full(_ help: String) -> String {
        var sections: [String] = sections(of: help)
        guard sections.contains(where: isGlobal) else { return help }
        sections.removeAll(where: isGlobal)
        if let own = sections.firstIndex(where: { $0.hasPrefix("OPTIONS:") }),
            let first = sections.firstIndex(where: listsOptions)
        {
            sections.insert(sections.remove(at: own), at: first)
        }
        return joined(
            sections + ["For -w, --endpoints and the other global options: kvctl help options"])
    }

    /// The help of `-h`: the examples, and the options that they use. Without examples, it is the
    /// full help.
    static func brief(_ help: String) -> String {
        let sections: [String] = sections(of: full(help))
        let discussion = sections.dropFirst().prefix { !$0.hasPrefix("USAGE:") }
        let examples: [String] = discussion.filter { $0.hasPrefix("  ") && $0.contains("kvctl ") }
        guard !examples.isEmpty, sections.contains(where: listsOptions) else { return full(help) }
        let words: Set<Substring> = Set(
            examples.flatMap { $0.split(whereSeparator: \.isWhitespace) })
        let used: [Substring] = sections.filter(listsOptions)
            .flatMap { $0.split(separator: "\n  -").dropFirst() }
            .filter { entry in
                let names = ("-" + entry).split(whereSeparator: { $0.isWhitespace || $0 == "," })
                return names.prefix { $0.hasPrefix("-") }.contains(where: words.contains)
            }
        let usage = sections.dropFirst(discussion.count + 1).prefix { !listsOptions($0) }
        let options: [String] =
            used.isEmpty ? [] : [(["COMMON OPTIONS:"] + used).joined(separator: "\n  -")]
        return joined(
            [sections[0]] + examples + usage + options + [
                "For the details and all options, use --help."
            ])
    }

    private static func sections(of help: String) -> [String] {
        help.split(separator: "\n\n").map { $0.split(separator: "\n").joined(separator: "\n") }
    }

    private static func joined(_ sections: [String]) -> String {
        sections.joined(separator: "\n\n")
    }

    private static func isGlobal(_ section: String) -> Bool {
        globalHeadings.contains(where: section.hasPrefix)
    }

    private static func listsOptions(_ section: String) -> Bool {
        section.prefix { $0 != "\n" }.hasSuffix("OPTIONS:")
    }
}
