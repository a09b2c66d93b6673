/// An action for the planner's caller.
package enum FileStep: Equatable, Sendable {
    /// Reads the destination.
    case read(String)
    /// Stages the contents, runs a check of the staged file, and replaces the destination. If that
    /// has these contents already, it only gets its owner and mode.
    case install(String, [UInt8])
    /// Runs the file's check on the destination as it is.
    case check(String)
    /// Writes the destination without any check, unless it has these contents already.
    case restore(String, FileContents)
    /// Runs a reload command.
    case run(String)

    package enum Result: Sendable {
        case succeeded
        case read(FileContents)
        case failed(String)
    }

    /// The path, or the command.
    var subject: String {
        switch self {
        case .read(let path), .install(let path, _), .check(let path), .restore(let path, _): path
        case .run(let command): command
        }
    }
}

/// One attempt to make a group's service load some changes.
///
/// A reload that fails, step by step:
///
/// 1. The round reads the old files, records them, and puts the new ones in place.
/// 2. It runs the checks. If they reject files, it takes those back, and `CheckSearch` chooses which
///    of them to check next. The files that have passed stay in place.
/// 3. It records the old files as the fallback, and runs the command, which fails.
/// 4. It restores the old files, and runs the command again. If that succeeds, the round is
///    *rolled back*.
/// 5. Otherwise the service is *down*, and neither version is to blame. The disk gets the new files
///    if they have passed a check, so that the service can be started by hand.
struct Round: Sendable {
    /// A rejection leads back to the first phase, with fewer files.
    enum Phase: Comparable {
        /// Takes back contents that have not passed the checks, also those of an earlier run.
        case takingBack
        /// Repeats the `failedIndirectChecks` without the new files.
        case confirming
        case reading
        case placing
        case checking
        case loadingNew
        /// The command has failed, so the files get their fallback.
        case restoring
        case loadingOld
        /// It has failed again, so the old files may be what keeps the service from starting.
        case keeping
    }

    /// A file's new contents. Newer ones may be rendered during the round.
    struct Candidate {
        let contents: [UInt8]
        let version: Int
        let change: Int
        let settings: FileSettings
        let laterCommands: [LaterCommands]
        var onDisk: FileContents = .missing
        var isChanged: Bool = false
    }

    let group: FileGroup
    let plan: RoundSchedule.Plan
    /// The paths of all files of the group, in order.
    let members: [String]
    /// The files that are being checked, and afterwards all that have passed.
    var candidates: [String: Candidate]
    /// The files that have not passed the checks yet.
    var undecided: [String: Candidate]
    /// The files that have passed the checks, and stay in place while others are checked.
    var passed: [String: Candidate] = [:]
    var search: CheckSearch
    /// Nil for a retry, which neither waits for other commands nor delays them.
    var turn: CommandTurn?
    /// The versions of the files without a command that must be installed or rejected first, by path.
    var awaited: [String: Int] = [:]
    /// The files whose command must run again after this round, with the pass that it follows.
    var repeats: [String: Int] = [:]

    private(set) var phase: Phase = .takingBack
    var steps: ArraySlice<FileStep> = []
    /// Since when the caller is executing the first of `steps`.
    var executingSince: ContinuousClock.Instant?
    /// The failures of this phase, by the step's subject.
    var failures: [String: String] = [:]

    /// The failed checks of unchanged files, by path. A new file without a check may be the cause.
    var failedIndirectChecks: [String: String] = [:]
    /// The unchanged files whose checks fail without the new files too.
    var ignoredChecks: Set<String> = []
    /// The remaining stages of files to restore until the command succeeds.
    var suspects: ArraySlice<[String]> = []
    /// The changes of those files.
    var suspectedChanges: Set<Int> = []
    /// Why the command failed with the new files.
    var commandFailure: String = ""
    /// The new contents that `restoring` has replaced, by path.
    var withdrawn: [String: FileContents] = [:]

    init(
        group: FileGroup, plan: RoundSchedule.Plan, members: [String],
        candidates: [String: Candidate]
    ) {
        self.group = group
        self.plan = plan
        self.members = members
        self.candidates = candidates
        undecided = candidates
        search = CheckSearch(plan.changes)
    }

    var isExecuting: Bool { executingSince != nil }

    var queueStage: CommandQueue.Entry.Stage {
        if phase < .loadingNew { return .placing }
        if phase > .loadingNew { return .idle }
        return isExecuting ? .running : .ready
    }

    var changed: [String] { members.filter { candidates[$0]?.isChanged == true } }

    mutating func enter(_ phase: Phase, _ steps: [FileStep]) {
        self.phase = phase
        self.steps = steps[...]
        failures = [:]
    }
}
