/// The one list of active profiles, from the selection and the `spring.profiles` settings.
package struct ProfileChoice: Sendable {
    private let selection: LayerSelection
    /// By the setting's name after `spring.profiles.`.
    private var lists: [String: [String]] = [:]
    /// Whether a variable sets `active`. It then replaces the one in the reader's environment.
    private var isSetByVariable: Bool = false

    init(_ selection: LayerSelection) { self.selection = selection }

    package static func names(in list: String) -> [String] {
        list.split { $0 == "," || $0.isWhitespace }.map(String.init)
    }

    /// The name after `spring/profiles/` or `SPRING_PROFILES_`; nil for another key or variable.
    package static func list(named name: String) -> String? {
        let start: String = "SPRING_PROFILES_"
        guard name.utf8.first.map({ $0 | 0x20 }) == UInt8(ascii: "s"),
            SettingName.variable(name).hasPrefix(start)
        else { return nil }
        let rest: String = name.dropFirst(start.count).lowercased()
        return rest.hasPrefix("group") ? "group." + rest.dropFirst("group.".count) : rest
    }

    /// Includes accumulate, and any other list replaces an earlier one.
    mutating func add(_ later: [String: [String]]) {
        let included: [String] =
            included + later["include", default: []].filter { !self.included.contains($0) }
        lists.merge(later) { $1 }
        lists["include"] = included
        if later["active"] != nil { isSetByVariable = false }
    }

    mutating func add(variable name: String, _ value: @autoclosure () -> String) {
        guard let list = Self.list(named: name) else { return }
        add([list: Self.names(in: value())])
        if list == "active" { isSetByVariable = true }
    }

    /// The value of `spring.profiles.active` that the program must see.
    package var chosen: [String] {
        let isOverridden: Bool = selection.isInherited && isSetByVariable
        if selection.profiles.isEmpty || isOverridden { return lists["active"] ?? [] }
        return selection.profiles
    }

    var isSelected: Bool { !selection.profiles.isEmpty }

    package var included: [String] { lists["include"] ?? [] }

    var groups: [String] {
        lists.keys.filter { $0.hasPrefix("group.") }.map { String($0.trimmingPrefix("group.")) }
    }

    /// In Spring's order: included profiles first, and each profile before its group.
    package var active: [String] {
        var pending: [String] = included + chosen
        if pending.isEmpty { pending = lists["default"] ?? ["default"] }
        pending.reverse()
        var active: [String] = []
        var seen: Set<String> = []
        while let profile = pending.popLast() {
            guard seen.insert(profile).inserted else { continue }
            active.append(profile)
            pending += lists["group.\(profile)", default: []].reversed()
        }
        return active
    }
}
