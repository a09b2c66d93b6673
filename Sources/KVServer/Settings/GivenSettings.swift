import Settings

/// What somebody gave, and where: as a flag, as a variable or in the configuration file.
struct GivenSettings: Sendable {
    struct Value: Sendable, Equatable {
        var text: String
        /// What to call it in a message: `--name`, `ETCD_NAME`, `martlet.yaml:3: name`.
        var source: String
        /// Whether the source is a variable.
        var isVariable = false
        /// The elements of a YAML list, which may contain commas.
        var elements: [String]?
    }

    /// By the flag's present name.
    private(set) var values: [String: Value] = [:]
    /// The configuration file, if there is one.
    var file: String?
    /// Flags and variables that count for nothing because there is a file.
    var overruled: [String] = []
    /// Variables that look like etcd's but mean nothing here, some with the one that may be meant.
    var unknownVariables: [String] = []
    /// The variables that OpenTelemetry's programs have in common, by name; they hold beside a file.
    var openTelemetry: [String: String] = [:]

    /// Takes a value if it is one of its kind.
    mutating func give(
        _ flag: Flag, _ text: String, source: String, isVariable: Bool = false
    ) throws(StartupError) {
        let text = SettingText.value(text)
        if let remedy = Self.objection(to: text, as: flag) {
            throw StartupError.settings("\(source) is \"\(text)\"", remedy: remedy)
        }
        values[flag.name] = Value(text: text, source: source, isVariable: isVariable)
    }

    /// Takes a YAML list.
    mutating func give(_ flag: Flag, elements: [String], source: String) throws(StartupError) {
        try give(flag, elements.joined(separator: ","), source: source)
        values[flag.name]?.elements = elements
    }

    /// What a value should look like instead; nil if it is fine.
    private static func objection(to text: String, as flag: Flag) -> String? {
        guard !text.isEmpty else { return nil }
        switch flag.kind {
        case .text, .list: return nil
        case .choice(let words):
            return words.contains(text) ? nil : "use \(Self.enumeration(words))"
        case .number: return GoNumber.integer(text) == nil ? Self.numberRemedy(text) : nil
        case .duration:
            return GoDuration.parse(text) == nil
                ? "write a length of time such as 10m or 5s" : nil
        case .toggle: return GoNumber.truth(text) == nil ? "use true or false" : nil
        }
    }

    private static func enumeration(_ words: [String]) -> String {
        words.dropLast().joined(separator: ", ") + " or " + (words.last ?? "")
    }

    /// Sizes with a unit are worth a hint with the number to write.
    private static func numberRemedy(_ text: String) -> String {
        let digits = text.prefix { $0.isNumber }
        let unit = text.dropFirst(digits.count).filter { !$0.isWhitespace }.lowercased()
        let shifts: [Character: Int64] = ["k": 10, "m": 20, "g": 30, "t": 40]
        if let number = Int64(digits), let shift = unit.first.flatMap({ shifts[$0] }),
            ["", "b", "ib"].contains(unit.dropFirst()), number <= Int64.max >> shift
        {
            return "write the whole number, without a unit: \(number << shift)"
        }
        return "write a whole number, without unit, comma or point"
    }

    // MARK: - Reading

    /// The value if one was given; an empty one is none.
    func given(_ name: String) -> Value? {
        values[known(name).name].flatMap { $0.text.isEmpty ? nil : $0 }
    }

    /// The value, or the one that it has anyway.
    func text(_ name: String) -> String { given(name)?.text ?? known(name).usual }

    /// The names in an allowlist; empty if there is none. An element of a YAML list is one name.
    func allowlist(_ name: String) throws(StartupError) -> [String] {
        guard let value = values[known(name).name] else { return [] }
        let names = value.elements ?? SettingText.list(value.text)
        // Dropping the empty names could leave no list, which admits everybody.
        guard !names.contains(""), !names.isEmpty || value.text.isEmpty else {
            throw .settings(
                "\(value.source) has an empty name",
                remedy: "fill it in, or remove the setting to allow every name")
        }
        return names
    }

    func number(_ name: String) -> Int64 {
        guard let number = GoNumber.integer(text(name)) else {
            preconditionFailure("\(name) was checked when it was given")
        }
        return number
    }

    func truth(_ name: String) -> Bool {
        guard let truth = GoNumber.truth(text(name)) else {
            preconditionFailure("\(name) was checked when it was given")
        }
        return truth
    }

    /// What to call the setting in a message.
    func source(_ name: String) -> String { values[known(name).name]?.source ?? "--\(name)" }

    /// The variables that settings came from.
    var variables: [String] { values.values.filter(\.isVariable).map(\.source).sorted() }

    private func known(_ name: String) -> Flag {
        guard let flag = FlagTable[name] else { preconditionFailure("\(name) isn't in FlagTable") }
        return flag
    }

    // MARK: - What can't be done

    /// A line for each setting that changes nothing, with the reason.
    var notes: [String] {
        FlagTable.all.compactMap { flag in
            guard case .none(let reason) = flag.effect, let value = changed(flag) else {
                return nil
            }
            return "\(value.source) has no effect: \(reason)"
        }
    }

    /// Refuses what can't be passed over.
    func checkRefused() throws(StartupError) {
        for flag in FlagTable.all {
            guard case .refused(let reason, let remedy) = flag.effect, let value = changed(flag)
            else { continue }
            throw StartupError.settings(
                "\(value.source) can't be honoured: \(reason)", remedy: remedy)
        }
    }

    /// The value, if it says something else than nothing would.
    private func changed(_ flag: Flag) -> Value? {
        guard let value = given(flag.name), !([flag.usual] + flag.alike).contains(value.text) else {
            return nil
        }
        switch flag.kind {
        case .toggle:
            let usual = GoNumber.truth(flag.usual)
            return GoNumber.truth(value.text) == usual ? nil : value
        case .number:
            return GoNumber.integer(value.text) == GoNumber.integer(flag.usual) ? nil : value
        case .duration:
            return GoDuration.parse(value.text) == GoDuration.parse(flag.usual) ? nil : value
        case .text, .choice, .list: return value
        }
    }
}
