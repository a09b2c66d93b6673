/// A round's place in the order of commands.
struct CommandTurn: Sendable {
    /// The position of its first changed template among the definitions.
    let position: Int
    /// The passes that have changed its files.
    let passes: ClosedRange<Int>

    func merging(_ other: CommandTurn?) -> CommandTurn {
        CommandTurn(
            position: min(position, other?.position ?? .max), passes: passes.spanning(other?.passes)
        )
    }
}

/// Lets the commands of one pass run one after another, in the order of their templates.
///
/// One command may build a bundle that the next one loads. The rounds join in the order of their
/// positions, and wait only for those before them, so there is no deadlock.
struct CommandQueue {
    private var occupied: Set<ClosedRange<Int>> = []

    /// Whether a command must run before that of a round with this turn.
    func blocks(_ turn: CommandTurn) -> Bool { occupied.contains(where: turn.passes.overlaps) }

    /// Records that a command has yet to run for these passes.
    mutating func occupy(_ passes: ClosedRange<Int>) { occupied.insert(passes) }
}

extension ClosedRange<Int> {
    /// The smallest range that contains both.
    func spanning(_ other: Self?) -> Self {
        guard let other else { return self }
        return Swift.min(lowerBound, other.lowerBound)...Swift.max(upperBound, other.upperBound)
    }
}
