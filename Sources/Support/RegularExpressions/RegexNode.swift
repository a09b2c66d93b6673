/// A node in the syntax tree of a pattern.
indirect enum RegexNode: Sendable {
    case empty
    case character(CompiledClass)
    case assertion(Assertion)
    case lookaround(RegexNode, Lookaround)
    case group(RegexNode, number: Int)
    case sequence([RegexNode])
    /// An alternation, which prefers earlier alternatives.
    case alternation([RegexNode])
    /// A repetition, which is greedy unless `isLazy`.
    case repetition(RegexNode, least: Int, most: Int?, isLazy: Bool)

    /// A zero-width assertion.
    enum Assertion: Sendable {
        case startOfText, endOfText, startOfLine, endOfLine
        case wordBoundary, noWordBoundary
    }

    /// `(?=…)`, `(?!…)`, `(?<=…)` or `(?<!…)`.
    struct Lookaround: Sendable {
        let isBehind: Bool
        let isNegated: Bool
    }

    /// Whether the node can match the empty string.
    var canBeEmpty: Bool {
        switch self {
        case .empty, .assertion, .lookaround: true
        case .character: false
        case .group(let node, _): node.canBeEmpty
        case .sequence(let nodes): nodes.allSatisfy(\.canBeEmpty)
        case .alternation(let nodes): nodes.contains(where: \.canBeEmpty)
        case .repetition(let node, let least, _, _): least == 0 || node.canBeEmpty
        }
    }
}
