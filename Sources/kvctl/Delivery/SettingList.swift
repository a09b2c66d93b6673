/// The named values of an output file or an environment, in order.
struct SettingList {
    enum Format: Sendable {
        /// Environment variables.
        case variables
        /// The properties of a JSON object.
        case json
    }

    struct Setting {
        let name: [UInt8]
        let value: [UInt8]
        /// Equal for two settings of which only one can be in the output.
        let identity: [UInt8]
        /// The identity of the list that the setting is part of.
        var list: [UInt8]?
    }

    var settings: [Setting] = []
    /// The identities of all lists, including empty ones.
    var lists: Set<[UInt8]> = []

    /// Adds the settings of a later prefix. A list is replaced as a whole.
    mutating func override(with later: SettingList) {
        if !settings.isEmpty {
            let replaced: Set<[UInt8]> = later.lists.union(later.settings.lazy.map(\.identity))
            settings.removeAll {
                replaced.contains($0.identity) || $0.list.map(replaced.contains) == true
            }
        }
        settings += later.settings
    }
}
