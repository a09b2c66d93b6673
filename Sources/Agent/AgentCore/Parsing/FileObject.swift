import MartletConfigDocuments
import MartletSettings

/// Decodes the properties of an object one by one. Names match regardless of case and separators:
/// `DeregisterCriticalServiceAfter` is `deregister_critical_service_after`. `finish` rejects unused
/// properties, which are usually typos.
package struct FileObject {
    /// The line on which the object begins.
    package let line: Int
    private var members: [DocumentNode.Member]
    /// The names that have been requested, for suggestions.
    private var known: [String] = []

    /// Settings that can be repeated. Their values are concatenated.
    private static let repeatable: Set<String> = [
        "service", "services", "check", "checks", "template", "templates",
    ]

    /// Creates a decoder for a node, which must be an object.
    package init(_ node: DocumentNode, _ what: String) throws(DefinitionError) {
        guard let written = node.mergedMembers else {
            throw DefinitionError(
                line: node.line, cause: "\(what) must be an object",
                remedy: "write `name: value` lines, or braces in JSON")
        }
        line = node.line
        members = []
        var indices: [String: Int] = [:]
        var repeated: [Int: [DocumentNode]] = [:]
        for member in written {
            let name = Self.normalized(member.name)
            guard let index = indices[name] else {
                indices[name] = members.count
                members.append(member)
                continue
            }
            let first = members[index].value
            guard Self.repeatable.contains(name), first.holdsObjects, member.value.holdsObjects
            else {
                throw DefinitionError(
                    line: member.value.line,
                    cause: "\(member.name) is already set on line \(first.line)",
                    remedy: "remove one of them")
            }
            repeated[index, default: first.elements] += member.value.elements
        }
        for (index, elements) in repeated {
            members[index] = DocumentNode.Member(
                name: members[index].name,
                value: DocumentNode(content: .list(elements), line: members[index].value.line))
        }
    }

    /// Normalizes a name to lower case without `_` and `-`.
    static func normalized(_ name: String) -> String {
        name.lowercased().filter { $0 != "_" && $0 != "-" }
    }

    /// The normalized names of the members that have not been taken.
    var remainingNames: Set<String> { Set(members.map { Self.normalized($0.name) }) }

    /// Takes the members that have one of these names, and returns them as written.
    mutating func discard(_ names: [String]) -> [DocumentNode.Member] {
        let plainNames = Set(names.map(Self.normalized))
        defer { members.removeAll { plainNames.contains(Self.normalized($0.name)) } }
        return members.filter { plainNames.contains(Self.normalized($0.name)) }
    }

    /// Removes a property and returns its value; nil if it is absent or null.
    package mutating func take(_ name: String) -> DocumentNode? {
        known.append(name)
        let plain = Self.normalized(name)
        guard let index = members.firstIndex(where: { Self.normalized($0.name) == plain }) else {
            return nil
        }
        let node = members.remove(at: index).value
        return node.content == .null ? nil : node
    }

    /// Rejects any property that has not been taken.
    package func finish() throws(DefinitionError) {
        guard let member = members.first else { return }
        let nearest = NearestName.find(member.name, among: known)
        throw DefinitionError(
            line: member.value.line, cause: "unknown setting \(member.name)",
            remedy: nearest.map { "the closest match is \($0)" }
                ?? "use one of \(known.joined(separator: ", "))")
    }

    // MARK: - Typed values

    /// Takes a string under the first of these names that is present.
    package mutating func string(_ names: String...) throws(DefinitionError) -> String? {
        for name in names {
            if let text = try string(name) { return text }
        }
        return nil
    }

    /// Takes a string.
    package mutating func string(_ name: String) throws(DefinitionError) -> String? {
        guard let node = take(name) else { return nil }
        guard case .text(let text) = node.content else {
            throw DefinitionError(line: node.line, cause: "\(name) must be a string")
        }
        return text
    }

    /// Takes the first non-empty string under one of these names. Go programs treat `""` as unset.
    mutating func nonEmptyString(_ names: String...) throws(DefinitionError) -> String? {
        for name in names {
            if let text = try string(name), !text.isEmpty { return text }
        }
        return nil
    }

    /// Takes an integer within a range.
    package mutating func integer(
        _ name: String, _ range: ClosedRange<Int>
    ) throws(DefinitionError) -> Int? {
        guard let node = take(name) else { return nil }
        // Some generators write integers as 80.0.
        guard case .text(let text) = node.content,
            let number = Int(text.hasSuffix(".0") ? text.dropLast(2) : text[...]),
            range.contains(number)
        else {
            throw DefinitionError(
                line: node.line,
                cause: "\(name) must be an integer from \(range.lowerBound) to \(range.upperBound)")
        }
        return number
    }

    /// Takes a boolean.
    package mutating func bool(_ name: String) throws(DefinitionError) -> Bool? {
        guard let node = take(name) else { return nil }
        guard case .text(let text) = node.content, let truth = GoNumber.truth(text) else {
            throw DefinitionError(line: node.line, cause: "\(name) must be true or false")
        }
        return truth
    }

    /// Takes a duration such as `10s`, which must be at least `least`.
    package mutating func duration(
        _ name: String, atLeast least: Duration = .zero
    ) throws(DefinitionError) -> Duration? {
        guard let node = take(name), node.content != .text("") else { return nil }
        guard case .text(let text) = node.content, let duration = GoDuration.parse(text) else {
            throw DefinitionError(
                line: node.line, cause: "\(name) must be a duration",
                remedy: "write it as 10s or 1m30s")
        }
        guard duration >= least else {
            throw DefinitionError(
                line: node.line,
                cause: "\(name) must be at least \(GoDuration.text(rounding: least))")
        }
        return duration
    }

    /// Takes a list of strings; a single string is a list of one.
    package mutating func strings(_ name: String) throws(DefinitionError) -> [String]? {
        guard let node = take(name) else { return nil }
        return try Self.strings(node, name)
    }

    /// Takes a map of strings.
    package mutating func stringMap(_ name: String) throws(DefinitionError) -> [String: String]? {
        guard let node = take(name) else { return nil }
        var texts: [String: String] = [:]
        for member in try Self.members(node, name) {
            guard let text = try Self.strings(member.value, member.name).first else { continue }
            texts[member.name] = text
        }
        return texts
    }

    /// Takes a map of string lists, in file order.
    package mutating func listsByName(
        _ name: String
    ) throws(DefinitionError) -> [(name: String, values: [String])]? {
        guard let node = take(name) else { return nil }
        var lists: [(String, [String])] = []
        for member in try Self.members(node, name) {
            lists.append((member.name, try Self.strings(member.value, member.name)))
        }
        return lists
    }

    /// Takes the elements of a list; a single value is a list of one.
    package mutating func elements(_ name: String) -> [DocumentNode] {
        take(name)?.elements ?? []
    }

    private static func members(
        _ node: DocumentNode, _ name: String
    ) throws(DefinitionError) -> [DocumentNode.Member] {
        if node.content == .list([]) { return [] }
        guard let members = node.mergedMembers else {
            throw DefinitionError(
                line: node.line, cause: "\(name) must be a map of names to values")
        }
        return members
    }

    private static func strings(_ node: DocumentNode, _ name: String) throws(DefinitionError)
        -> [String]
    {
        switch node.content {
        case .null: return []
        case .text(let text): return [text]
        case .list(let elements):
            var texts: [String] = []
            for element in elements {
                guard case .text(let text) = element.content else {
                    throw DefinitionError(
                        line: element.line, cause: "\(name) must contain only strings")
                }
                texts.append(text)
            }
            return texts
        case .map:
            throw DefinitionError(line: node.line, cause: "\(name) must be a string or a list")
        }
    }
}
