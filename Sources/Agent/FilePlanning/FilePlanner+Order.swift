/// Keeps the order of a pass: its files first, and then its commands.
extension FilePlanner {
    /// How long a running command may hold back the later changes of other services.
    private static let patience: Duration = .seconds(10)

    /// Nil unless the file waits for the first run of its command.
    func commandTurn(of file: PlannedFile) -> CommandTurn? {
        guard let passes = file.passes, file.settings.command != nil else { return nil }
        if file.holdsDesired, file.record.isLoaded { return nil }
        return CommandTurn(position: position(of: file), passes: passes)
    }

    private func position(of file: PlannedFile) -> Int { positions[file.settings.template] ?? .max }

    /// The groups whose next step waits for nothing.
    func groupsThatMayProceed(at now: ContinuousClock.Instant, for work: inout Work) -> [FileGroup]
    {
        var entries: [FileGroup: CommandQueue.Entry] = [:]
        var idle: [FileGroup] = []
        for (group, round) in rounds {
            let stage: CommandQueue.Entry.Stage = round.queueStage
            entries[group] = CommandQueue.Entry(
                group: group, stage: stage, current: stage == .idle ? nil : round.turn,
                isStalled: schedules[group]?.isDown == true)
            if stage == .running, let end = round.executingSince?.advanced(by: Self.patience) {
                if end <= now { entries[group]?.stage = .overdue } else { work.wake(at: end) }
            }
            if !round.isExecuting, !awaitsFiles(round) { idle.append(group) }
        }
        for path in unsettled where files[path]?.passes != nil {
            guard let file = files[path], file.isNew || file.change == nil else { continue }
            let group: FileGroup = group(of: file)
            var entry: CommandQueue.Entry =
                entries[group]
                ?? CommandQueue.Entry(group: group, isStalled: schedules[group]?.isDown == true)
            entry.later = commandTurn(of: file)?.merging(entry.later) ?? entry.later
            // The round of its former group may be waiting in the queue.
            if file.isInRound, rounds[group] == nil { entry.isStalled = true }
            entries[group] = entry
        }
        let queue = CommandQueue(Array(entries.values))
        return idle.filter { !queue.waiting.contains($0) }.sorted()
    }

    /// The due files that share no command's round.
    func versionsWithoutCommand() -> [String: Int] {
        var versions: [String: Int] = [:]
        for path in unsettled {
            guard let file = files[path], !group(of: file).hasCommand else { continue }
            versions[path] = file.version
        }
        return versions
    }

    /// Checks and commands may read the files without a command, so those come before everything.
    private func awaitsFiles(_ round: Round) -> Bool {
        guard round.phase == .reading || round.phase == .loadingNew else { return false }
        return round.awaited.contains { path, version in
            guard let file = files[path], let change = file.change else { return false }
            let other: FileGroup = group(of: file)
            guard file.decidedVersion < version, !other.hasCommand else { return false }
            return !file.isInRound || rounds[other]?.plan.changes.contains(change) == true
        }
    }

    // MARK: - Commands that have run too early

    /// Tells each of these files which commands follow its own in the latest pass.
    mutating func noteLaterCommands(among changed: [String]) {
        let ordered: [(position: Int, path: String, group: FileGroup)] = changed.compactMap {
            path in files[path].map { (position(of: $0), path, $0.settings.group) }
        }.sorted { ($0.position, $0.group) < ($1.position, $1.group) }
        var commands: [LaterCommands.Command] = []
        var ends: [FileGroup: Int] = [:]
        for file in ordered where ends[file.group] == nil {
            commands.append((file.group, file.path))
            ends[file.group] = commands.count
        }
        for file in ordered {
            let later: ArraySlice<LaterCommands.Command> = commands.dropFirst(ends[file.group] ?? 0)
            guard !later.isEmpty else { continue }
            let first: ArraySlice<LaterCommands> = files[file.path]?.laterCommands.prefix(1) ?? []
            let latest = LaterCommands(pass: passCount, commands: later)
            files[file.path]?.laterCommands = first + [latest]
        }
    }

    /// Repeats the commands that should have followed this round's, and have run before its end:
    ///
    /// 1. A command that builds a bundle fails, so the next one reloads the old bundle.
    /// 2. The retry builds the new bundle.
    /// 3. Without another reload, the service would keep the old one, and be up to date.
    mutating func repeatLaterCommands(of round: Round) {
        var byPass: [Int: LaterCommands] = [:]
        for path in round.changed {
            for laterCommands in round.candidates[path]?.laterCommands ?? [] {
                byPass[laterCommands.pass] = laterCommands
                files[path]?.laterCommands.removeAll { $0.pass == laterCommands.pass }
            }
        }
        for (pass, laterCommands) in byPass.sorted(by: { $0.key < $1.key }) {
            for command in laterCommands.commands
            where schedules[command.group]?.passAtLastRun ?? 0 >= pass {
                repeatCommand(of: command.path, in: pass)
            }
        }
    }

    mutating func repeatCommand(of path: String, in pass: Int) {
        guard let group = files[path]?.settings.group, group.hasCommand else { return }
        switch rounds[group]?.queueStage {
        case .running, .overdue, .idle:
            // The end of that round would mark the file as loaded.
            rounds[group]?.repeats[path] = pass
        case .placing, .ready, nil:
            let needsTurn: Bool = rounds[group] == nil
            update(path) { file in
                file.record.isLoaded = false
                if needsTurn { file.passes = (pass...pass).spanning(file.passes) }
            }
        }
    }
}
