import MartletSettings

/// The raw setting values, each with its source: a flag, an environment variable or the
/// configuration file.
struct RawSettings: Sendable {
    struct Value: Sendable, Equatable {
        var text: String
        /// The source as shown in messages: `--name`, `ETCD_NAME` or `martlet.yaml:3: name`.
        var source: String
        /// Whether the source is an environment variable.
        var isVariable = false
        /// The elements of a YAML list, which may contain commas.
        var elements: [String]?
    }

    /// The values, keyed by each flag's current name.
    private(set) var values: [String: Value] = [:]
    /// The configuration file, if there is one.
    var file: String?
    /// The flags and variables that are ignored because a configuration file is used.
    var overridden: [String] = []
    /// Variables that look like settings but match none, with the closest known name if there is
    /// one.
    var unknownVariables: [String] = []
    /// OpenTelemetry's standard variables, by name. They apply even with a configuration file.
    var openTelemetry: [String: String] = [:]

    /// Stores a value after checking it against the flag's type.
    mutating func set(
        _ flag: Flag, _ text: String, source: String, isVariable: Bool = false
    ) throws(StartupError) {
        let text = SettingText.value(text)
        if let remedy = Self.typeMismatchRemedy(for: text, as: flag) {
            throw StartupError.settings("\(source) is \"\(text)\"", remedy: remedy)
        }
        values[flag.name] = Value(text: text, source: source, isVariable: isVariable)
    }

    /// Stores a YAML list.
    mutating func set(_ flag: Flag, elements: [String], source: String) throws(StartupError) {
        try set(flag, elements.joined(separator: ","), source: source)
        values[flag.name]?.elements = elements
    }

    /// Returns the remedy for a value of the wrong type, or nil if the value is valid.
    private static func typeMismatchRemedy(for text: String, as flag: Flag) -> String? {
        guard !text.isEmpty else { return nil }
        switch flag.kind {
        case .text, .list: return nil
        case .choice(let words):
            return words.contains(text) ? nil : "use \(Self.enumeration(words))"
        case .number: return GoNumber.integer(text) == nil ? Self.numberRemedy(text) : nil
        case .duration:
            return GoDuration.parse(text) == nil
                ? "use a duration such as 10m or 5s" : nil
        case .toggle: return GoNumber.truth(text) == nil ? "use true or false" : nil
        }
    }

    private static func enumeration(_ words: [String]) -> String {
        words.dropLast().joined(separator: ", ") + " or " + (words.last ?? "")
    }

    /// Returns the remedy for an invalid integer. For a size with a unit, it includes the number of
    /// bytes.
    private static func numberRemedy(_ text: String) -> String {
        let digits = text.prefix { $0.isNumber }
        let unit = text.dropFirst(digits.count).filter { !$0.isWhitespace }.lowercased()
        let shifts: [Character: Int64] = ["k": 10, "m": 20, "g": 30, "t": 40]
        if let number = Int64(digits), let shift = unit.first.flatMap({ shifts[$0] }),
            ["", "b", "ib"].contains(unit.dropFirst()), number <= Int64.max >> shift
        {
            return "use an integer without a unit: \(number << shift)"
        }
        return "use an integer without a unit, comma or decimal point"
    }

    // MARK: - Reading

    /// Returns the value if one was set. An empty value is treated as unset.
    func explicitValue(_ name: String) -> Value? {
        values[known(name).name].flatMap { $0.text.isEmpty ? nil : $0 }
    }

    /// Returns the value, or the default if it is unset.
    func text(_ name: String) -> String { explicitValue(name)?.text ?? known(name).defaultValue }

    /// Returns the names in an allowlist, or an empty array if it is unset. Each element of a YAML
    /// list is one name.
    func allowlist(_ name: String) throws(StartupError) -> [String] {
        guard let value = values[known(name).name] else { return [] }
        let names = value.elements ?? SettingText.list(value.text)
        // Dropping empty names could leave an empty list, which would allow every name.
        guard !names.contains(""), !names.isEmpty || value.text.isEmpty else {
            throw .settings(
                "\(value.source) has an empty name",
                remedy: "fill it in, or remove the setting to allow every name")
        }
        return names
    }

    func number(_ name: String) -> Int64 {
        guard let number = GoNumber.integer(text(name)) else {
            preconditionFailure("\(name) must have been validated when it was set")
        }
        return number
    }

    func bool(_ name: String) -> Bool {
        guard let truth = GoNumber.truth(text(name)) else {
            preconditionFailure("\(name) must have been validated when it was set")
        }
        return truth
    }

    /// Returns the setting's name for messages, in the form in which it was set.
    func source(_ name: String) -> String { values[known(name).name]?.source ?? "--\(name)" }

    /// The names of the environment variables that supplied settings.
    var variables: [String] { values.values.filter(\.isVariable).map(\.source).sorted() }

    private func known(_ name: String) -> Flag {
        guard let flag = FlagTable[name] else { preconditionFailure("\(name) is not in FlagTable") }
        return flag
    }

    // MARK: - Unsupported settings

    /// A warning for each setting that has no effect, with the reason.
    var warnings: [String] {
        FlagTable.all.compactMap { flag in
            guard case .none(let reason) = flag.effect, let value = nonDefaultValue(flag) else {
                return nil
            }
            return "\(value.source) has no effect: \(reason)"
        }
    }

    /// Throws if a rejected setting has a non-default value.
    func checkRejected() throws(StartupError) {
        for flag in FlagTable.all {
            guard case .rejected(let reason, let remedy) = flag.effect,
                let value = nonDefaultValue(flag)
            else { continue }
            throw StartupError.settings(
                "\(value.source) is not supported: \(reason)", remedy: remedy)
        }
    }

    /// Returns the value if it differs from the default.
    private func nonDefaultValue(_ flag: Flag) -> Value? {
        guard let value = explicitValue(flag.name),
            !([flag.defaultValue] + flag.equivalentValues).contains(value.text)
        else {
            return nil
        }
        switch flag.kind {
        case .toggle:
            let defaultValue = GoNumber.truth(flag.defaultValue)
            return GoNumber.truth(value.text) == defaultValue ? nil : value
        case .number:
            return GoNumber.integer(value.text) == GoNumber.integer(flag.defaultValue) ? nil : value
        case .duration:
            return GoDuration.parse(value.text) == GoDuration.parse(flag.defaultValue) ? nil : value
        case .text, .choice, .list: return value
        }
    }
}
