/// Parses a pattern. This file handles groups, alternations and repetitions, and
/// `RegexParser+Characters` handles escapes and classes.
struct RegexParser {
    /// The maximum nesting of groups. Each level uses stack space.
    private static let maxDepth = 100
    /// The maximum number of capture groups. The matcher stores the offsets of all of them in each
    /// thread.
    private static let maxGroups = 100
    /// The maximum repetition count, which also limits the product of nested repetitions.
    private static let maxCount = 1_000

    /// The flags that `(?i)` and the like set until the end of a group.
    struct Flags {
        var ignoresCase = false
        var isMultiline = false
        var dotIsAll = false
        var isUngreedy = false
    }

    private static let anything = CompiledClass(CharacterClass([], isNegated: true))
    private static let anythingOnLine = CompiledClass(CharacterClass("\n"..."\n", isNegated: true))

    let pattern: [UnicodeScalar]
    let syntax: RegularExpression.Syntax
    var offset = 0
    private(set) var flags = Flags()
    private var depth = 0
    private var groupNames: [String] = [""]

    /// Returns the syntax tree and the group names, which are empty for unnamed groups.
    static func parse(
        _ pattern: [UInt8], syntax: RegularExpression.Syntax
    ) throws(RegexError) -> (node: RegexNode, groupNames: [String]) {
        guard let text = String(validating: pattern, as: UTF8.self) else {
            throw RegexError(
                "the regular expression is not valid UTF-8; write other bytes as \\x{…}")
        }
        var parser = RegexParser(pattern: Array(text.unicodeScalars), syntax: syntax)
        let node = try parser.parseAlternation()
        guard parser.next == nil else {
            throw parser.fault("unmatched ); write \\) for a literal parenthesis")
        }
        return (node, parser.groupNames)
    }

    private init(pattern: [UnicodeScalar], syntax: RegularExpression.Syntax) {
        self.pattern = pattern
        self.syntax = syntax
    }

    // MARK: - Characters

    var next: UnicodeScalar? { offset < pattern.count ? pattern[offset] : nil }

    mutating func take(_ text: String) -> Bool {
        let wanted = Array(text.unicodeScalars)
        guard pattern[offset...].starts(with: wanted) else { return false }
        offset += wanted.count
        return true
    }

    /// Consumes input through `end`, and returns what precedes it.
    mutating func take(until end: UnicodeScalar) -> String? {
        guard let last = pattern[offset...].firstIndex(of: end) else { return nil }
        defer { offset = last + 1 }
        var text = String.UnicodeScalarView()
        text.append(contentsOf: pattern[offset..<last])
        return String(text)
    }

    func fault(_ reason: String) -> RegexError {
        RegexError("character \(offset) of the regular expression: \(reason)")
    }

    // MARK: - Structure

    private mutating func parseAlternation() throws(RegexError) -> RegexNode {
        guard depth < Self.maxDepth else {
            throw fault("groups are nested more than \(Self.maxDepth) levels deep")
        }
        depth += 1
        defer { depth -= 1 }
        var choices: [RegexNode] = []
        repeat { choices.append(try parseSequence()) } while take("|")
        return choices.count == 1 ? choices[0] : .alternation(choices)
    }

    private mutating func parseSequence() throws(RegexError) -> RegexNode {
        var nodes: [RegexNode] = []
        while let scalar = next, scalar != "|", scalar != ")" {
            if take("\\Q") {
                nodes += try parseQuoted()
                continue
            }
            if atRepetition {
                // Flags may appear between an item and its repetition operator.
                guard let last = nodes.popLast() else {
                    throw fault(
                        "\(scalar) has nothing to repeat; write \\\(scalar) for a literal \(scalar)"
                    )
                }
                nodes.append(try parseRepetition(of: last))
            } else if let item = try parseItem() {
                nodes.append(try parseRepetition(of: item))
            }
        }
        if nodes.isEmpty { return .empty }
        return nodes.count == 1 ? nodes[0] : .sequence(nodes)
    }

    /// Parses literal text up to `\E`. A repetition applies only to its last character.
    private mutating func parseQuoted() throws(RegexError) -> [RegexNode] {
        var nodes: [RegexNode] = []
        while let scalar = next, !take("\\E") {
            offset += 1
            nodes.append(literal(scalar))
        }
        guard let last = nodes.popLast() else { return [] }
        return nodes + [try parseRepetition(of: last)]
    }

    private mutating func parseRepetition(of item: RegexNode) throws(RegexError) -> RegexNode {
        var node = item
        var count = 0
        while let (least, most) = try parseCount() {
            guard count == 0 else {
                throw fault("two repetition operators are adjacent; wrap the first in (?:…)")
            }
            count += 1
            let isLazy = take("?") != flags.isUngreedy
            node = .repetition(node, least: least, most: most, isLazy: isLazy)
            guard Self.product(of: node) <= Self.maxCount else {
                throw fault("nested repetition counts multiply to more than \(Self.maxCount)")
            }
        }
        return node
    }

    /// The number of copies of the innermost node once counted repetitions are expanded.
    private static func product(of node: RegexNode) -> Int {
        switch node {
        case .empty, .character, .assertion: 1
        case .group(let node, _), .lookaround(let node, _): product(of: node)
        case .sequence(let nodes), .alternation(let nodes): nodes.map(product).max() ?? 1
        case .repetition(let node, let least, let most, _):
            max(1, most ?? least) * product(of: node)
        }
    }

    private var atRepetition: Bool {
        var ahead = self
        return (try? ahead.parseCount()) != nil || ahead.offset > offset
    }

    private mutating func parseCount() throws(RegexError) -> (least: Int, most: Int?)? {
        switch next {
        case "*":
            offset += 1
            return (0, nil)
        case "+":
            offset += 1
            return (1, nil)
        case "?":
            offset += 1
            return (0, 1)
        case "{":
            // A brace without a count is a literal.
            let start = offset
            offset += 1
            guard let least = takeNumber() else {
                offset = start
                return nil
            }
            var most: Int? = least
            if take(",") { most = takeNumber() }
            guard take("}") else {
                offset = start
                return nil
            }
            let largest: Int = most ?? least
            guard least <= largest, largest <= Self.maxCount else {
                throw fault(
                    "invalid repetition {\(least),…}; use ascending counts of at most \(Self.maxCount)"
                )
            }
            return (least, most)
        default: return nil
        }
    }

    private mutating func takeNumber() -> Int? {
        var value: Int?
        while let digit = next, digit >= "0", digit <= "9" {
            value = min((value ?? 0) * 10 + Int(digit.value) - 0x30, Self.maxCount + 1)
            offset += 1
        }
        return value
    }

    // MARK: - Items

    func literal(_ scalar: UnicodeScalar) -> RegexNode {
        .character(
            flags.ignoresCase
                ? CompiledClass(
                    CharacterClass([.range(scalar.value...scalar.value)], ignoresCase: true))
                : CompiledClass(only: scalar))
    }

    /// Parses one item; returns nil for flags, which only affect what follows.
    private mutating func parseItem() throws(RegexError) -> RegexNode? {
        guard let scalar = next else { return nil }
        switch scalar {
        case "(": return try parseGroup()
        case "[": return .character(CompiledClass(try parseClass()))
        case "\\": return try parseEscape()
        case "^":
            offset += 1
            return .assertion(flags.isMultiline ? .startOfLine : .startOfText)
        case "$":
            offset += 1
            return .assertion(flags.isMultiline ? .endOfLine : .endOfText)
        case ".":
            offset += 1
            return .character(flags.dotIsAll ? Self.anything : Self.anythingOnLine)
        default:
            offset += 1
            return literal(scalar)
        }
    }

    private mutating func parseGroup() throws(RegexError) -> RegexNode? {
        let start = offset
        offset += 1
        let outer = flags
        var number: Int?
        let lookaround = takeLookaround()
        if lookaround != nil {
            number = nil
        } else if take("?P<") || take("?<") {
            if next == "=" || next == "!" { throw Self.lookAround(fault) }
            guard let name = take(until: ">"), !name.isEmpty,
                name.unicodeScalars.allSatisfy({ CharacterClass.word.contains($0) })
            else { throw fault("a group name can contain only letters, digits and _") }
            number = try addGroup(name)
        } else if take("?") {
            if next == "=" || next == "!" { throw Self.lookAround(fault) }
            if try parseFlags() { return nil }
        } else if syntax == .re2 {
            // Schemas only test for a match, so their groups need not capture.
            number = try addGroup("")
        }
        let inner = try parseAlternation()
        flags = outer
        guard take(")") else {
            offset = start
            throw fault("missing closing ); write \\( for a literal parenthesis")
        }
        if let lookaround { return .lookaround(inner, lookaround) }
        return number.map { .group(inner, number: $0) } ?? inner
    }

    private mutating func takeLookaround() -> RegexNode.Lookaround? {
        guard syntax == .schema,
            let opening = ["?=", "?!", "?<=", "?<!"].first(where: { take($0) })
        else { return nil }
        return RegexNode.Lookaround(isBehind: opening.count == 3, isNegated: opening.last == "!")
    }

    /// Assigns the next number to a capture group.
    private mutating func addGroup(_ name: String) throws(RegexError) -> Int {
        guard groupNames.count <= Self.maxGroups else {
            throw fault(
                "there are more than \(Self.maxGroups) capture groups; write (?:…) for those that "
                    + "nothing refers to")
        }
        groupNames.append(name)
        return groupNames.count - 1
    }

    private static func lookAround(_ fault: (String) -> RegexError) -> RegexError {
        fault("lookahead and lookbehind are not supported; capture a part with (…) and use $1")
    }

    /// Parses flags such as `i` or `-s`. Returns true if they end the group, in which case they
    /// apply until the end of the enclosing group.
    private mutating func parseFlags() throws(RegexError) -> Bool {
        var isOn = true
        while let character = next {
            offset += 1
            switch character {
            case "i": flags.ignoresCase = isOn
            case "m": flags.isMultiline = isOn
            case "s": flags.dotIsAll = isOn
            case "U": flags.isUngreedy = isOn
            case "-" where isOn: isOn = false
            case ":": return false
            case ")": return true
            default: throw fault("expected i, m, s, U, a colon or a name as in ?P<name> after (?")
            }
        }
        throw fault("missing closing )")
    }
}
