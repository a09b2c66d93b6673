import MartletTextDecoding

/// A Pike VM, which runs all threads of a program in lockstep: it reads each character once, and
/// executes each instruction at most once for it. Threads are kept in priority order.
struct RegexMatcher {
    private struct MatchThread {
        var instruction: Int
        /// The start and end offset of each group; -1 if unset.
        var captures: [Int]
    }

    /// The number of instructions that cost one step.
    private static let instructionsPerStep = 16

    private let program: RegexProgram
    private let text: [UInt8]
    private(set) var stepsLeft: Int
    /// For each instruction, the last round in which a thread reached it. A round handles one input
    /// position.
    private var visited: [Int]
    private var round = 0
    private var work = 0
    /// The work stack of `follow`. A program can have thousands of consecutive instructions, which
    /// is too deep for recursion.
    private var open: [MatchThread] = []
    private var openInstructions: [Int] = []
    /// Where the match of a lookbehind must end.
    private var requiredEnd: Int?

    init(_ program: RegexProgram, _ text: [UInt8], _ stepsLeft: Int) {
        self.program = program
        self.text = text
        self.stepsLeft = stepsLeft
        visited = Array(repeating: 0, count: program.instructions.count)
    }

    /// The leftmost match, and among those the one with the highest priority.
    mutating func match(from start: Int) throws(RegexError) -> RegularExpression.Match? {
        var threads: [MatchThread] = []
        var found: [Int]?
        let none = Array(repeating: -1, count: 2 * program.groupNames.count)
        var offset = start
        round += 1
        while true {
            if found == nil {
                try follow(MatchThread(instruction: 0, captures: none), at: offset, into: &threads)
            }
            guard !threads.isEmpty else {
                if found != nil || offset >= text.count { break }
                offset += DecodedCharacter(text, at: offset).size
                round += 1
                try charge(1)
                continue
            }
            let character = offset < text.count ? DecodedCharacter(text, at: offset) : nil
            let next = offset + (character?.size ?? 1)
            var others: [MatchThread] = []
            round += 1
            for thread in threads {
                if case .match = program.instructions[thread.instruction] {
                    // The remaining threads have lower priority.
                    found = thread.captures
                    break
                }
                guard case .character(let set) = program.instructions[thread.instruction],
                    let character, program.classes[set].contains(character.scalar)
                else { continue }
                try follow(
                    MatchThread(instruction: thread.instruction + 1, captures: thread.captures),
                    at: next,
                    into: &others)
            }
            try charge(threads.count)
            guard character != nil else { break }
            threads = others
            offset = next
        }
        return found.map { places in
            stride(from: 0, to: places.count, by: 2).map { group in
                places[group] < 0 || places[group + 1] < 0
                    ? nil : places[group]..<places[group + 1]
            }
        }
    }

    // MARK: - Matching without captures

    /// Whether the pattern matches. Without captures, a thread is only an instruction index and has
    /// no priority.
    mutating func matches() throws(RegexError) -> Bool { try matches(from: 0, isAnchored: false) }

    private mutating func matches(from start: Int, isAnchored: Bool) throws(RegexError) -> Bool {
        var threads: [Int] = []
        var others: [Int] = []
        var offset = start
        round += 1
        while true {
            // Unless anchored, a match may begin at every position.
            if !isAnchored || offset == start, try follow(0, at: offset, into: &threads) {
                return true
            }
            let end: Int = requiredEnd ?? text.count
            guard offset < end,
                !threads.isEmpty || !(isAnchored || program.isAnchored)
            else { return false }
            let character = DecodedCharacter(text, at: offset)
            offset += character.size
            round += 1
            for thread in threads {
                guard case .character(let set) = program.instructions[thread],
                    program.classes[set].contains(character.scalar)
                else { continue }
                if try follow(thread + 1, at: offset, into: &others) { return true }
            }
            try charge(threads.count)
            swap(&threads, &others)
            others.removeAll(keepingCapacity: true)
        }
    }

    /// Advances a thread to the instructions that consume a character. Returns true if it reaches a
    /// match.
    private mutating func follow(_ start: Int, at offset: Int, into threads: inout [Int])
        throws(RegexError) -> Bool
    {
        openInstructions.append(start)
        while var thread = openInstructions.popLast() {
            while visited[thread] != round {
                visited[thread] = round
                work += 1
                switch program.instructions[thread] {
                case .match:
                    if let requiredEnd, offset != requiredEnd { break }
                    openInstructions.removeAll()
                    return true
                case .character: threads.append(thread)
                case .jump(let next):
                    thread = next
                    continue
                case .split(let first, let second):
                    openInstructions.append(second)
                    thread = first
                    continue
                case .save:
                    thread += 1
                    continue
                case .assertion(let assertion):
                    guard holds(assertion, at: offset) else { break }
                    thread += 1
                    continue
                case .lookaround(let index, let kind):
                    guard try holds(kind, program.subprograms[index], at: offset) else { break }
                    thread += 1
                    continue
                }
                break
            }
        }
        return false
    }

    // MARK: - Lookaround

    private mutating func holds(
        _ kind: RegexNode.Lookaround, _ subprogram: RegexProgram, at offset: Int
    )
        throws(RegexError) -> Bool
    {
        // Setting up a matcher costs about as much as a few steps.
        try charge(4 * Self.instructionsPerStep + subprogram.instructions.count)
        var matcher = RegexMatcher(subprogram, text, stepsLeft)
        defer { stepsLeft = matcher.stepsLeft }
        return try matcher.matches(nextTo: offset, isBehind: kind.isBehind) != kind.isNegated
    }

    /// Whether a match begins at an offset or, with `isBehind`, ends there.
    private mutating func matches(nextTo anchor: Int, isBehind: Bool) throws(RegexError) -> Bool {
        requiredEnd = isBehind ? anchor : nil
        return try matches(from: isBehind ? 0 : anchor, isAnchored: !isBehind)
    }

    // MARK: - Shared helpers

    private mutating func charge(_ instructions: Int) throws(RegexError) {
        work += instructions + 1
        guard work >= Self.instructionsPerStep else { return }
        try RegexError.spend(work / Self.instructionsPerStep, from: &stepsLeft)
        work %= Self.instructionsPerStep
    }

    /// Advances a thread to the instructions that consume a character or report a match.
    private mutating func follow(
        _ thread: MatchThread, at offset: Int, into threads: inout [MatchThread]
    )
        throws(RegexError)
    {
        open.append(thread)
        while var thread = open.popLast() {
            while visited[thread.instruction] != round {
                visited[thread.instruction] = round
                work += 1
                switch program.instructions[thread.instruction] {
                case .character, .match: threads.append(thread)
                case .jump(let next):
                    thread.instruction = next
                    continue
                case .split(let first, let second):
                    open.append(MatchThread(instruction: second, captures: thread.captures))
                    thread.instruction = first
                    continue
                case .save(let slot):
                    thread.captures[slot] = offset
                    thread.instruction += 1
                    continue
                case .assertion(let assertion):
                    guard holds(assertion, at: offset) else { break }
                    thread.instruction += 1
                    continue
                case .lookaround(let index, let kind):
                    guard try holds(kind, program.subprograms[index], at: offset) else { break }
                    thread.instruction += 1
                    continue
                }
                break
            }
        }
    }

    private func holds(_ assertion: RegexNode.Assertion, at offset: Int) -> Bool {
        switch assertion {
        case .startOfText: offset == 0
        case .endOfText: offset == text.count
        case .startOfLine: offset == 0 || text[offset - 1] == 0x0a
        case .endOfLine: offset == text.count || text[offset] == 0x0a
        case .wordBoundary: isWord(at: offset - 1) != isWord(at: offset)
        case .noWordBoundary: isWord(at: offset - 1) == isWord(at: offset)
        }
    }

    private func isWord(at offset: Int) -> Bool {
        text.indices.contains(offset) && text[offset] < 0x80
            && CharacterClass.word.contains(UnicodeScalar(text[offset]))
    }
}
