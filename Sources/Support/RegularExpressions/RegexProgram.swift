/// A pattern compiled to instructions for `RegexMatcher`.
struct RegexProgram {
    enum Instruction {
        /// Consumes a character of the class with this index.
        case character(Int)
        /// Continues at both instructions, preferring the first.
        case split(Int, Int)
        case jump(Int)
        /// Saves the current offset in a capture slot.
        case save(Int)
        case assertion(RegexNode.Assertion)
        /// Succeeds if the subprogram with this index matches at the current offset.
        case lookaround(Int, RegexNode.Lookaround)
        case match
    }

    /// The maximum program size. Each input character may execute every instruction.
    static let maxInstructions = 20_000

    static let tooLarge = RegexError(
        "the regular expression is too large; shorten it, or lower its repetition counts",
        isLimit: true)

    private(set) var instructions: [Instruction] = []
    private(set) var classes: [CompiledClass] = []
    private(set) var subprograms: [RegexProgram] = []
    /// The number of instructions, including those of subprograms.
    private(set) var size: Int = 0
    let groupNames: [String]

    init(_ parsed: (node: RegexNode, groupNames: [String])) throws(RegexError) {
        groupNames = parsed.groupNames
        try add(.group(parsed.node, number: 0))
        try add(.match)
    }

    /// Whether the pattern can match only at the start of the input.
    var isAnchored: Bool {
        // The first instruction saves the start of the match.
        if case .assertion(.startOfText) = instructions[1] { true } else { false }
    }

    /// The group with this number, or all groups with this name.
    func groups(_ name: String) -> [Int] {
        if let number = Int(name) { return number < groupNames.count ? [number] : [] }
        return groupNames.indices.filter { groupNames[$0] == name }
    }

    private mutating func add(_ instruction: Instruction) throws(RegexError) {
        guard size < Self.maxInstructions else { throw Self.tooLarge }
        size += 1
        instructions.append(instruction)
    }

    private mutating func add(_ node: RegexNode) throws(RegexError) {
        switch node {
        case .empty: break
        case .character(let set):
            classes.append(set)
            try add(.character(classes.count - 1))
        case .assertion(let assertion): try add(Instruction.assertion(assertion))
        case .lookaround(let node, let kind):
            let subprogram = try RegexProgram((node, groupNames))
            subprograms.append(subprogram)
            size += subprogram.size
            try add(Instruction.lookaround(subprograms.count - 1, kind))
        case .group(let node, let number):
            try add(.save(2 * number))
            try add(node)
            try add(.save(2 * number + 1))
        case .sequence(let nodes): for node in nodes { try add(node) }
        case .alternation(let nodes): try addAlternation(nodes)
        case .repetition(let node, let least, let most, let isLazy):
            try addRepetition(of: node, least, most, isLazy)
        }
    }

    private mutating func addAlternation(_ nodes: [RegexNode]) throws(RegexError) {
        var jumps: [Int] = []
        for (offset, node) in nodes.enumerated() {
            let split = instructions.count
            let isLast = offset + 1 == nodes.count
            if !isLast { try add(.split(split + 1, 0)) }
            try add(node)
            guard !isLast else { continue }
            jumps.append(instructions.count)
            try add(.jump(0))
            instructions[split] = .split(split + 1, instructions.count)
        }
        for jump in jumps { instructions[jump] = .jump(instructions.count) }
    }

    private mutating func addRepetition(
        of node: RegexNode, _ least: Int, _ most: Int?, _ isLazy: Bool
    ) throws(RegexError) {
        guard let most else {
            // `x*` is compiled as `(x+)?`, so that an `x` that matches the empty string does so
            // once.
            if least == 0 {
                return try addOptional(isLazy) { program throws(RegexError) in
                    try program.addLoop(node, isLazy)
                }
            }
            for _ in 1..<least { try add(node) }
            return try addLoop(node, isLazy)
        }
        for _ in 0..<least { try add(node) }
        // `x{0,2}` is `(x(x)?)?`.
        var splits: [Int] = []
        for _ in least..<most {
            splits.append(instructions.count)
            try add(.split(0, 0))
            try add(node)
        }
        for split in splits { setSplit(split, split + 1, instructions.count, isLazy) }
    }

    private mutating func addOptional(
        _ isLazy: Bool, _ add: (inout RegexProgram) throws(RegexError) -> Void
    ) throws(RegexError) {
        let split = instructions.count
        try self.add(.split(0, 0))
        try add(&self)
        setSplit(split, split + 1, instructions.count, isLazy)
    }

    private mutating func addLoop(_ node: RegexNode, _ isLazy: Bool) throws(RegexError) {
        let start = instructions.count
        try add(node)
        let split = instructions.count
        try add(.split(0, 0))
        setSplit(split, start, split + 1, isLazy)
    }

    private mutating func setSplit(_ split: Int, _ again: Int, _ on: Int, _ isLazy: Bool) {
        instructions[split] = isLazy ? .split(on, again) : .split(again, on)
    }
}
