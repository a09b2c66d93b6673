/// Begins rounds, and hands out their steps.
extension FilePlanner {
    package struct Work: Sendable {
        /// At most one for each group. They can run concurrently.
        package var steps: [(group: FileGroup, step: FileStep)] = []
        /// When to call `next` again, if nothing happens before.
        package var wakeTime: ContinuousClock.Instant?

        mutating func wake(at time: ContinuousClock.Instant) {
            wakeTime = min(wakeTime ?? time, time)
        }
    }

    package mutating func next(at now: ContinuousClock.Instant) -> Work {
        var work = Work()
        // A round without any step ends at once, and makes room for another.
        while beginRounds(at: now, for: &work) {}
        for group in groupsThatMayProceed(at: now, for: &work) {
            guard let step = rounds[group]?.steps.first else {
                preconditionFailure("a round is idle")
            }
            rounds[group]?.executingSince = now
            if case .run = step { schedules[group]?.passAtLastRun = passCount }
            work.steps.append((group, step))
        }
        return work
    }

    /// Takes the result of the step that `next` has returned for a group.
    package mutating func finish(
        _ group: FileGroup, _ result: FileStep.Result, at now: ContinuousClock.Instant
    ) {
        guard var round = rounds.removeValue(forKey: group), round.isExecuting else {
            preconditionFailure("no step was requested")
        }
        round.executingSince = nil
        let step: FileStep = round.steps.removeFirst()
        switch (step, result) {
        case (_, .failed(let reason)): round.failures[step.subject] = reason
        case (.read(let path), .read(let contents)): round.candidates[path]?.onDisk = contents
        case (.restore(let path, _), _) where round.phase == .takingBack:
            update(path) { $0.record.beforeCheck = nil }
        case (.restore(let path, let contents), _): update(path) { $0.installed = contents }
        case (.read, _), (.install, _), (.check, _), (.run, _): break
        }
        if case .run = step {
            schedules[group]?.recordRun(hasFailed: !round.failures.isEmpty, at: now)
        }
        proceed(round, at: now)
    }

    /// Returns whether a round has begun and ended.
    private mutating func beginRounds(at now: ContinuousClock.Instant, for work: inout Work) -> Bool
    {
        // Templates without a command take turns, or a thousand checks could run at once.
        var isTemplateBusy: Bool = rounds.keys.contains { !$0.hasCommand }
        var waiting: [FileGroup: [String]] = [:]
        for path in unsettled {
            guard let group = files[path].map(group(of:)), rounds[group] == nil else { continue }
            if group.hasCommand || !isTemplateBusy { waiting[group, default: []].append(path) }
        }
        var due: [(group: FileGroup, plan: RoundSchedule.Plan)] = []
        for (group, paths) in waiting {
            guard let plan = plan(group, unsettled: paths, at: now) else { continue }
            if plan.time <= now {
                due.append((group, plan))
            } else {
                work.wake(at: plan.time)
            }
        }
        due.sort { (rank(of: $0.group), $0.group) < (rank(of: $1.group), $1.group) }
        var begun: [Round] = []
        for (group, plan) in due where group.hasCommand || !isTemplateBusy {
            begun.append(begin(group, plan, unsettled: waiting[group] ?? []))
            if !group.hasCommand { isTemplateBusy = true }
        }
        let awaited: [String: Int] = begun.isEmpty ? [:] : versionsWithoutCommand()
        for var round in begun {
            if round.group.hasCommand { round.awaited = awaited }
            proceed(round, at: now)
        }
        return begun.contains { rounds[$0.group] == nil }
    }

    /// The group whose last round is the longest ago goes first.
    private func rank(of group: FileGroup) -> Int { schedules[group]?.lastRoundNumber ?? 0 }

    private mutating func plan(
        _ group: FileGroup, unsettled paths: [String], at now: ContinuousClock.Instant
    ) -> RoundSchedule.Plan? {
        let states: [PlannedFile] = paths.compactMap { files[$0] }
        // A file that has changed its group finishes the other's round first.
        guard !states.contains(where: \.isInRound) else { return nil }
        return schedules[group, default: RoundSchedule()].plan(
            new: Set(states.filter(\.isNew).compactMap(\.change)),
            failed: Set(states.filter { !$0.isNew }.compactMap(\.change)),
            isUnfinished: !states.allSatisfy(\.record.isFinished), at: now)
    }

    private mutating func begin(
        _ group: FileGroup, _ plan: RoundSchedule.Plan, unsettled paths: [String]
    ) -> Round {
        roundCount += 1
        schedules[group]?.lastRoundNumber = roundCount
        let settled: [String] = (definedGroups[group] ?? []).filter {
            !unsettled.contains($0) && files[$0]?.isInRound == false
        }
        var candidates: [String: Round.Candidate] = [:]
        var turn: CommandTurn?
        for path in paths {
            guard let file = files[path] else { continue }
            if let change = file.change {
                guard plan.changes.contains(change), let contents = file.desired else { continue }
                files[path]?.progress = .tried(change)
                candidates[path] = Round.Candidate(
                    contents: contents, version: file.version, change: change,
                    settings: file.settings, laterCommands: file.laterCommands)
            }
            turn = commandTurn(of: file)?.merging(turn) ?? turn
            files[path]?.passes = nil
        }
        var round = Round(
            group: group, plan: plan, members: (paths + settled).sorted(), candidates: candidates)
        round.turn = turn
        for path in round.members { files[path]?.isInRound = true }
        takeBack(&round)
        return round
    }
}
