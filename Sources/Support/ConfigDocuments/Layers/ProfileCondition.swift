/// A Spring profile expression, such as `prod & !(eu | us)`. A comma means "or".
indirect enum ProfileCondition: Equatable, Sendable {
    case profile(String)
    case not(ProfileCondition)
    case all([ProfileCondition])
    case any([ProfileCondition])

    private static let operators: String = "!&|(),"
    private static let maxDepth: Int = 32

    /// Nil if the expression is malformed.
    init?(_ text: String) {
        var rest: Substring = text[...]
        guard let condition = Self.expression(&rest, depth: 0), rest.isEmpty else { return nil }
        self = condition
    }

    var profiles: [String] {
        switch self {
        case .profile(let name): [name]
        case .not(let condition): condition.profiles
        case .all(let conditions), .any(let conditions): conditions.flatMap(\.profiles)
        }
    }

    func holds(for active: Set<String>) -> Bool {
        switch self {
        case .profile(let name): active.contains(name)
        case .not(let condition): !condition.holds(for: active)
        case .all(let conditions): conditions.allSatisfy { $0.holds(for: active) }
        case .any(let conditions): conditions.contains { $0.holds(for: active) }
        }
    }

    private static func expression(_ text: inout Substring, depth: Int) -> ProfileCondition? {
        var alternatives: [ProfileCondition] = []
        repeat {
            guard let first = operand(&text, depth: depth) else { return nil }
            var operands: [ProfileCondition] = [first]
            // As in Spring, & and | have no precedence: mixing them needs parentheses.
            let joiner: Character = text.first == "&" ? "&" : "|"
            while take(joiner, &text) {
                guard let next = operand(&text, depth: depth) else { return nil }
                operands.append(next)
            }
            alternatives.append(joiner == "&" ? .all(operands) : .any(operands))
        } while take(",", &text)
        return .any(alternatives)
    }

    private static func operand(_ text: inout Substring, depth: Int) -> ProfileCondition? {
        guard depth < maxDepth else { return nil }
        text = text.drop(while: \.isWhitespace)
        defer { text = text.drop(while: \.isWhitespace) }
        if take("!", &text) { return operand(&text, depth: depth + 1).map(ProfileCondition.not) }
        if take("(", &text) {
            let inner: ProfileCondition? = expression(&text, depth: depth + 1)
            return take(")", &text) ? inner : nil
        }
        let name: Substring = text.prefix { !$0.isWhitespace && !operators.contains($0) }
        text = text[name.endIndex...]
        return name.isEmpty ? nil : .profile(String(name))
    }

    private static func take(_ character: Character, _ text: inout Substring) -> Bool {
        guard text.first == character else { return false }
        text.removeFirst()
        return true
    }
}
