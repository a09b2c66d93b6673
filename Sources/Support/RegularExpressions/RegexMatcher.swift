import TextDecoding

/// A Pike VM, which runs all threads of a program in lockstep: it reads each character once, and
/// executes each instruction at most once for it. Threads are kept in priority order.
struct RegexMatcher {
    private struct Way {
        var instruction: Int
        /// The start and end offset of each group; -1 if unset.
        var places: [Int]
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
    private var open: [Way] = []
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
    mutating func match(from start: Int) throws(RegexFault) -> RegularExpression.Match? {
        var ways: [Way] = []
        var found: [Int]?
        let none = Array(repeating: -1, count: 2 * program.groupNames.count)
        var place = start
        round += 1
        while true {
            if found == nil {
                try follow(Way(instruction: 0, places: none), at: place, into: &ways)
            }
            guard !ways.isEmpty else {
                if found != nil || place >= text.count { break }
                place += DecodedCharacter(text, at: place).size
                round += 1
                try pay(1)
                continue
            }
            let character = place < text.count ? DecodedCharacter(text, at: place) : nil
            let next = place + (character?.size ?? 1)
            var others: [Way] = []
            round += 1
            for way in ways {
                if case .match = program.instructions[way.instruction] {
                    // The remaining threads have lower priority.
                    found = way.places
                    break
                }
                guard case .character(let set) = program.instructions[way.instruction],
                    let character, program.classes[set].contains(character.scalar)
                else { continue }
                try follow(
                    Way(instruction: way.instruction + 1, places: way.places), at: next,
                    into: &others)
            }
            try pay(ways.count)
            guard character != nil else { break }
            ways = others
            place = next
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
    mutating func fits() throws(RegexFault) -> Bool { try fits(from: 0, isAnchored: false) }

    private mutating func fits(from start: Int, isAnchored: Bool) throws(RegexFault) -> Bool {
        var ways: [Int] = []
        var others: [Int] = []
        var place = start
        round += 1
        while true {
            // Unless anchored, a match may begin at every position.
            if !isAnchored || place == start, try follow(0, at: place, into: &ways) { return true }
            guard place < requiredEnd ?? text.count,
                !ways.isEmpty || !(isAnchored || program.isAnchored)
            else { return false }
            let character = DecodedCharacter(text, at: place)
            place += character.size
            round += 1
            for way in ways {
                guard case .character(let set) = program.instructions[way],
                    program.classes[set].contains(character.scalar)
                else { continue }
                if try follow(way + 1, at: place, into: &others) { return true }
            }
            try pay(ways.count)
            swap(&ways, &others)
            others.removeAll(keepingCapacity: true)
        }
    }

    /// Advances a thread to the instructions that consume a character. Returns true if it reaches a
    /// match.
    private mutating func follow(_ start: Int, at place: Int, into ways: inout [Int])
        throws(RegexFault) -> Bool
    {
        openInstructions.append(start)
        while var way = openInstructions.popLast() {
            while visited[way] != round {
                visited[way] = round
                work += 1
                switch program.instructions[way] {
                case .match:
                    guard place == requiredEnd ?? place else { break }
                    openInstructions.removeAll()
                    return true
                case .character: ways.append(way)
                case .jump(let next):
                    way = next
                    continue
                case .split(let first, let second):
                    openInstructions.append(second)
                    way = first
                    continue
                case .save:
                    way += 1
                    continue
                case .assertion(let assertion):
                    guard holds(assertion, at: place) else { break }
                    way += 1
                    continue
                case .lookaround(let index, let kind):
                    guard try holds(kind, program.subprograms[index], at: place) else { break }
                    way += 1
                    continue
                }
                break
            }
        }
        return false
    }

    // MARK: - Lookaround

    private mutating func holds(
        _ kind: RegexNode.Lookaround, _ subprogram: RegexProgram, at place: Int
    )
        throws(RegexFault) -> Bool
    {
        // Setting up a matcher costs about as much as a few steps.
        try pay(4 * Self.instructionsPerStep + subprogram.instructions.count)
        var matcher = RegexMatcher(subprogram, text, stepsLeft)
        defer { stepsLeft = matcher.stepsLeft }
        return try matcher.fits(nextTo: place, isBehind: kind.isBehind) != kind.isNegated
    }

    /// Whether a match begins at an offset or, with `isBehind`, ends there.
    private mutating func fits(nextTo anchor: Int, isBehind: Bool) throws(RegexFault) -> Bool {
        requiredEnd = isBehind ? anchor : nil
        return try fits(from: isBehind ? 0 : anchor, isAnchored: !isBehind)
    }

    // MARK: - Shared helpers

    private mutating func pay(_ instructions: Int) throws(RegexFault) {
        work += instructions + 1
        guard work >= Self.instructionsPerStep else { return }
        try RegexFault.spend(work / Self.instructionsPerStep, from: &stepsLeft)
        work %= Self.instructionsPerStep
    }

    /// Advances a thread to the instructions that consume a character or report a match.
    private mutating func follow(_ way: Way, at place: Int, into ways: inout [Way])
        throws(RegexFault)
    {
        open.append(way)
        while var way = open.popLast() {
            while visited[way.instruction] != round {
                visited[way.instruction] = round
                work += 1
                switch program.instructions[way.instruction] {
                case .character, .match: ways.append(way)
                case .jump(let next):
                    way.instruction = next
                    continue
                case .split(let first, let second):
                    open.append(Way(instruction: second, places: way.places))
                    way.instruction = first
                    continue
                case .save(let slot):
                    way.places[slot] = place
                    way.instruction += 1
                    continue
                case .assertion(let assertion):
                    guard holds(assertion, at: place) else { break }
                    way.instruction += 1
                    continue
                case .lookaround(let index, let kind):
                    guard try holds(kind, program.subprograms[index], at: place) else { break }
                    way.instruction += 1
                    continue
                }
                break
            }
        }
    }

    private func holds(_ assertion: RegexNode.Assertion, at place: Int) -> Bool {
        switch assertion {
        case .startOfText: place == 0
        case .endOfText: place == text.count
        case .startOfLine: place == 0 || text[place - 1] == 0x0a
        case .endOfLine: place == text.count || text[place] == 0x0a
        case .wordBoundary: isWord(at: place - 1) != isWord(at: place)
        case .noWordBoundary: isWord(at: place - 1) == isWord(at: place)
        }
    }

    private func isWord(at place: Int) -> Bool {
        text.indices.contains(place) && text[place] < 0x80
            && CharacterClass.word.contains(UnicodeScalar(text[place]))
    }
}
