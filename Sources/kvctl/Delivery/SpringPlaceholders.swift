import MartletClientCommand
import MartletConfigDocuments
import MartletSettings

/// Replaces Spring's `${NAME}` and `${NAME:default}` where that cannot be left to the program.
struct SpringPlaceholders {
    private typealias Text = ArraySlice<UInt8>

    /// A placeholder that is nested more deeply stays as it is.
    private static let maxDepth: Int = 16
    /// The limit on all values that are looked up, because references can multiply.
    private static let maxInsertedBytes: Int = 64 << 10

    /// The values of keys and other files, by variable. They override kvctl's environment.
    private var variables: [String: [UInt8]] = [:]
    /// The settings of Spring's files, by variable. kvctl's environment overrides them.
    private var properties: [String: [UInt8]] = [:]
    private var insertedBytes: Int = 0

    static func occur(in text: String) -> Bool { text.contains("${") }

    /// Replaces the placeholders that name one of the variables with their defaults.
    ///
    /// - Returns: nil if one of them has no default.
    static func usingDefaults(for variables: Set<String>, in text: [UInt8]) -> [UInt8]? {
        var isComplete: Bool = true
        func visit(_ text: Text, depth: Int) -> [UInt8] {
            replace(in: text, depth: depth) { name, fallback in
                let value: [UInt8]? = fallback.map { visit($0, depth: depth + 1) }
                guard variables.isDisjoint(with: spellings(of: name)) else {
                    if value == nil { isComplete = false }
                    return value
                }
                guard let value else { return nil }
                let parts: [[UInt8]] = [
                    "${".rawBytes, Array(name), ":".rawBytes, value, "}".rawBytes,
                ]
                return Array(parts.joined())
            }
        }
        let result: [UInt8] = visit(text[...], depth: 0)
        return isComplete ? result : nil
    }

    /// Adds a value that `resolve` can find. It overrides an earlier one.
    mutating func define(_ name: String, _ value: [UInt8], isSpring: Bool) {
        guard ProfileChoice.list(named: name) == nil else { return }
        for variable in Self.spellings(of: name.rawBytes[...]) {
            if isSpring { properties[variable] = value } else { variables[variable] = value }
        }
    }

    /// Replaces every placeholder that has a value or a default.
    mutating func resolve(_ text: [UInt8]) -> [UInt8] { resolve(text[...], within: [], depth: 0) }

    /// - Parameter outer: the variables that are being resolved, which count as unset.
    private mutating func resolve(_ text: Text, within outer: Set<String>, depth: Int) -> [UInt8] {
        Self.replace(in: text, depth: depth) { written, fallback in
            let name: [UInt8] = resolve(written, within: outer, depth: depth + 1)
            let names: [String] = [String(rawBytes: name)] + Self.spellings(of: name[...])
            guard outer.isDisjoint(with: names), let found = value(of: names) else {
                return fallback.map { resolve($0, within: outer, depth: depth + 1) }
            }
            insertedBytes += found.count
            guard insertedBytes <= Self.maxInsertedBytes else { return nil }
            return resolve(found[...], within: outer.union(names), depth: depth + 1)
        }
    }

    private func value(of names: [String]) -> [UInt8]? {
        let stored: [[UInt8]] = names.compactMap { variables[$0] }
        let inherited: [[UInt8]] = names.compactMap {
            EnvironmentDefaults.environment($0)?.rawBytes
        }
        let settings: [[UInt8]] = names.compactMap { properties[$0] }
        return (stored + inherited + settings).first
    }

    private static func spellings(of name: Text) -> [String] {
        SettingName.springVariables(String(rawBytes: name.filter { $0 != UInt8(ascii: "]") }))
    }

    /// Passes the name and default of each outermost placeholder to `replacement`, which returns
    /// nil to keep it. A backslash escapes a placeholder.
    private static func replace(in text: Text, depth: Int, _ replacement: (Text, Text?) -> [UInt8]?)
        -> [UInt8]
    {
        guard depth < maxDepth else { return Array(text) }
        var result: [UInt8] = []
        var rest: Text = text
        while let opening = rest.firstRange(of: "${".utf8),
            let (colon, end) = delimiters(in: rest[opening.upperBound...])
        {
            let before: Text = rest[..<opening.lowerBound]
            let name: Text = rest[opening.upperBound..<(colon ?? end)]
            let fallback: Text? = colon.map { rest[$0..<end].dropFirst() }
            let value: [UInt8]? =
                before.last == UInt8(ascii: "\\") ? nil : replacement(name, fallback)
            result.append(contentsOf: before)
            result.append(contentsOf: value ?? Array(rest[opening.lowerBound...end]))
            rest = rest[end...].dropFirst()
        }
        return result + Array(rest)
    }

    /// The first colon and the closing brace outside of nested braces.
    private static func delimiters(in text: Text) -> (Int?, Int)? {
        var colon: Int?
        var level: Int = 0
        for index in text.indices {
            switch text[index] {
            case UInt8(ascii: "{"): level += 1
            case UInt8(ascii: "}") where level == 0: return (colon, index)
            case UInt8(ascii: "}"): level -= 1
            case UInt8(ascii: ":") where level == 0: colon = colon ?? index
            default: break
            }
        }
        return nil
    }
}
