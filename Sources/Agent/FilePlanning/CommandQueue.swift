/// A place in the order of commands.
struct CommandTurn: Sendable {
    /// The position of the first changed template among the definitions.
    let position: Int
    /// The passes that have changed the files.
    let passes: ClosedRange<Int>

    func merging(_ other: CommandTurn?) -> CommandTurn {
        CommandTurn(
            position: min(position, other?.position ?? .max), passes: passes.spanning(other?.passes)
        )
    }
}

/// The commands that come after a file's own in a pass that has changed it.
struct LaterCommands: Sendable {
    /// With the first of its files.
    typealias Command = (group: FileGroup, path: String)

    let pass: Int
    let commands: ArraySlice<Command>
}

/// Lets the commands of one pass run one after another, in the order of their templates.
///
/// One command may build a bundle that the next one loads. A command therefore waits for the commands
/// before it, and for the files of those after it. That could be a cycle:
///
/// 1. The loader's round waits for the builder's.
/// 2. The builder's round covers one more pass, and waits for the loader's file of that pass.
/// 3. That file needs the loader's next round.
///
/// The loader then goes first. Its next round follows the builder, so it loads the right bundle.
///
/// A command also goes out of turn if one before it has failed, or seems to hang while later changes
/// wait. `FilePlanner.repeatLaterCommands` then restores the order.
struct CommandQueue {
    struct Entry {
        enum Stage {
            /// It has no round, or one that is past the first run of its command.
            case idle
            case placing
            /// Its next step is the command.
            case ready
            case running
            /// Its command has been running for so long that it may hang.
            case overdue
        }

        let group: FileGroup
        var stage: Stage = .idle
        /// The turn of its round, until the command has succeeded or failed.
        var current: CommandTurn?
        /// The turn of its files that wait for a round, because the group is busy or pausing.
        var later: CommandTurn?
        /// Whether its service is down, or its next round cannot begin. It then delays no other.
        var isStalled: Bool = false

        var position: Int { (current ?? later)?.position ?? .max }

        /// Whether it has yet to install files of these passes.
        func lacksFiles(of passes: ClosedRange<Int>) -> Bool {
            let isPlacing: Bool = stage == .placing && current?.passes.overlaps(passes) == true
            return isPlacing || (!isStalled && later?.passes.overlaps(passes) == true)
        }
    }

    /// The groups whose command must not start yet.
    private(set) var waiting: Set<FileGroup> = []

    init(_ entries: [Entry]) {
        let ordered: [Entry] = entries.sorted { ($0.position, $0.group) < ($1.position, $1.group) }
        var occupied: Set<ClosedRange<Int>> = []
        var overdue: [ClosedRange<Int>] = []
        var awaited: Set<Int> = []
        for (index, entry) in ordered.enumerated() {
            if entry.stage == .ready, let passes = entry.current?.passes {
                let overtakes: Bool =
                    awaited.contains(index)
                    || (entry.later != nil && overdue.contains(where: passes.overlaps))
                if occupied.contains(where: passes.overlaps), !overtakes {
                    waiting.insert(entry.group)
                } else {
                    let late: [Int] = ordered.indices.dropFirst(index + 1).filter {
                        ordered[$0].lacksFiles(of: passes)
                    }
                    awaited.formUnion(late)
                    if !late.isEmpty { waiting.insert(entry.group) }
                }
            }
            if entry.isStalled, entry.stage != .placing { continue }
            if entry.stage == .overdue, let turn = entry.current { overdue.append(turn.passes) }
            if let turn = entry.current { occupied.insert(turn.passes) }
            if let turn = entry.later { occupied.insert(turn.passes) }
        }
    }
}

extension ClosedRange<Int> {
    /// The smallest range that contains both.
    func spanning(_ other: Self?) -> Self {
        guard let other else { return self }
        return Swift.min(lowerBound, other.lowerBound)...Swift.max(upperBound, other.upperBound)
    }
}
