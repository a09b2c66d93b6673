/// The named values of an output file or an environment, in order.
struct SettingList {
    enum Format: Sendable {
        /// Environment variables.
        case variables
        /// The properties of a JSON object.
        case json
    }

    /// The other names of a setting and of its list. They count if Spring defines either of two
    /// settings.
    struct Spelling {
        var variables: [String] = []
        var listVariables: [String] = []
        var isSpring: Bool = false

        func isAmong(_ names: Set<String>) -> Bool {
            !names.isDisjoint(with: variables + listVariables)
        }
    }

    /// Marks a Spring setting that refers to its own variable, as `port: ${SERVER_PORT:8080}` in
    /// `server` does. It yields to every other source of that variable.
    struct Fallback {
        /// The spellings of the variable.
        let variables: [String]
        let hasDefault: Bool
    }

    struct Setting {
        var name: [UInt8]
        var value: [UInt8]
        /// Equal for two settings of which only one can be in the output.
        let identity: [UInt8]
        /// The identity of the list that the setting is part of.
        var list: [UInt8]?
        /// Empty if it comes from no single key.
        var key: [UInt8] = []
        /// The key, and the line of a document.
        var origin: String = ""
        var spelling = Spelling()
        var fallback: Fallback?
    }

    var settings: [Setting] = []
    /// The identities of all lists, including empty ones.
    var lists: Set<[UInt8]> = []

    /// Adds the settings of a later prefix. A list is replaced as a whole.
    mutating func override(with later: SettingList) {
        let later: SettingList = later.yieldingFallbacks(to: self)
        if !settings.isEmpty {
            let replaced: Set<[UInt8]> = later.lists.union(later.settings.lazy.map(\.identity))
            let spellings: [Spelling] = later.settings.map(\.spelling)
            let all: Set<String> = Set(spellings.flatMap { $0.variables + $0.listVariables })
            let spring: Set<String> = Set(
                spellings.filter(\.isSpring).flatMap { $0.variables + $0.listVariables })
            settings.removeAll {
                replaced.contains($0.identity) || $0.list.map(replaced.contains) == true
                    || $0.spelling.isAmong($0.spelling.isSpring ? all : spring)
            }
        }
        settings += later.settings
    }

    private func yieldingFallbacks(to earlier: SettingList) -> SettingList {
        guard settings.contains(where: { $0.fallback != nil }) else { return self }
        let own: [[UInt8]: Setting] = definitions
        let inherited: [[UInt8]: Setting] = earlier.definitions
        let remaining: [Setting] = settings.compactMap { setting in
            let names: [[UInt8]] = (setting.fallback?.variables ?? []).map { Array($0.utf8) }
            if names.contains(where: { own[$0] != nil }) { return nil }
            return names.compactMap { inherited[$0] }.first ?? setting
        }
        return SettingList(settings: remaining, lists: lists)
    }

    /// The settings that are not fallbacks, by name.
    private var definitions: [[UInt8]: Setting] {
        Dictionary(settings.filter { $0.fallback == nil }.map { ($0.name, $0) }) { $1 }
    }
}
