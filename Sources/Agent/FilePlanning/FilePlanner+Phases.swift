/// Takes a round from each phase to the next.
extension FilePlanner {
    /// Advances a round until it has a step, or ends it.
    mutating func proceed(_ round: consuming Round, at now: ContinuousClock.Instant) {
        while round.steps.isEmpty {
            if let outcome = endPhase(&round) { return end(round, outcome, at: now) }
        }
        let group: FileGroup = round.group
        rounds[group] = round
    }

    /// Enters the next phase, or returns the round's outcome.
    private mutating func endPhase(_ round: inout Round) -> RoundSchedule.Outcome? {
        let failure: String? = round.failures.min { $0.key < $1.key }?.value
        switch (round.phase, failure) {
        case (.takingBack, let reason?):
            // The command must not load unchecked contents.
            failAll(round, "an unchecked file is in place, and was not restored: \(reason)")
            return .stuck
        case (.takingBack, nil):
            round.enter(.confirming, round.objections.keys.sorted().map(FileStep.check))
        case (.confirming, _):
            judgeObjections(&round)
            round.enter(.reading, round.candidates.keys.sorted().map(FileStep.read))
        case (.reading, _): place(&round)
        case (.placing, nil): round.enter(.checking, judges(of: round).map(FileStep.check))
        case (.placing, _?):
            for (path, reason) in round.failures { reject(path, reason, in: &round) }
            takeBack(&round)
        case (.checking, nil): accept(&round)
        case (.checking, _?):
            judgeFailedChecks(&round)
            takeBack(&round)
        case (.loadingNew, nil): return .loaded
        case (.loadingNew, let reason?):
            round.commandFailure = reason
            round.suspects = suspects(of: round)[...]
            restoreLoaded(&round)
            guard round.steps.isEmpty else { break }
            failAll(round, reason)
            return .stuck
        case (.restoring, _): round.enter(.loadingOld, commandSteps(of: round))
        case (.loadingOld, nil): return .rolledBack
        case (.loadingOld, _?):
            restoreLoaded(&round)
            if round.steps.isEmpty { keepNew(&round) }
        case (.keeping, _):
            failAll(round, round.commandFailure)
            return .down
        }
        return nil
    }

    // MARK: - Checks

    func takeBack(_ round: inout Round) {
        let steps: [FileStep] = round.members.compactMap { path in
            files[path]?.record.beforeCheck.map { .restore(path, $0) }
        }
        round.enter(.takingBack, steps)
    }

    private mutating func place(_ round: inout Round) {
        for (path, candidate) in round.candidates {
            let new: FileContents = .bytes(candidate.contents)
            round.candidates[path]?.isChanged =
                candidate.onDisk != new || files[path]?.installed != new
        }
        // A single rename with nothing to follow needs no record.
        let isAtomic: Bool =
            !round.group.hasCommand && round.candidates.count == 1 && judges(of: round).isEmpty
        for (path, candidate) in round.candidates where candidate.isChanged && !isAtomic {
            update(path) { file in
                file.record.beforeCheck = candidate.onDisk
                guard file.version == candidate.version, let change = file.change else { return }
                file.record.attempt = FileRecord.Attempt(
                    digest: FileRecord.Attempt.digest(of: candidate.contents), change: change)
            }
        }
        // A check of a staged file may compare it with the others, so those are in place by then.
        let byPath = round.candidates.sorted { $0.key < $1.key }
        let ordered =
            byPath.filter { $1.settings.check != .staged }
            + byPath.filter { $1.settings.check == .staged }
        round.enter(.placing, ordered.map { .install($0, $1.contents) })
    }

    /// The files whose checks must pass once all are in place. For a file without a check, those
    /// are the checks of the unchanged files too: a key must still match its certificate.
    private func judges(of round: Round) -> [String] {
        let changed: [String] = round.changed
        var paths: [String] = changed.filter { round.candidates[$0]?.settings.check != .staged }
        if changed.contains(where: { round.candidates[$0]?.settings.check == nil }) {
            paths += round.members.filter {
                round.candidates[$0]?.isChanged != true && files[$0]?.installed != .missing
            }
        }
        var seen: Set<FileSettings.Check> = []
        return paths.filter { path in
            guard let check = files[path]?.settings.check else { return false }
            let isFirst: Bool = check == .staged || seen.insert(check).inserted
            return isFirst && !round.ignoredChecks.contains(path)
        }
    }

    /// A check rejects the changed files that have it. That of an unchanged file only objects.
    private mutating func judgeFailedChecks(_ round: inout Round) {
        let changed: [String: Round.Candidate] = round.candidates.filter(\.value.isChanged)
        let own: [String: String] = round.failures.filter { changed[$0.key] != nil }
        if own.isEmpty { round.objections = round.failures }
        for (judge, reason) in own {
            for (path, file) in changed where file.settings.check == changed[judge]?.settings.check
            {
                reject(path, reason, in: &round)
            }
        }
    }

    /// An objection counts only if the check passes without the new files. Otherwise a certificate
    /// that nears its expiry would freeze them.
    private mutating func judgeObjections(_ round: inout Round) {
        round.ignoredChecks.formUnion(round.failures.keys)
        let objections: [String: String] = exchange(&round.objections, with: [:])
        let upheld: [String: String] = objections.filter { round.failures[$0.key] == nil }
        guard let (judge, reason) = upheld.min(by: { $0.key < $1.key }) else { return }
        let unchecked: [String] = round.changed.filter {
            round.candidates[$0]?.settings.check == nil
        }
        for path in firstSuspects(among: unchecked) {
            reject(path, "\(reason) (the check of \(judge))", in: &round)
        }
    }

    /// Files without a command are suspected last, because they may belong to another program.
    private func firstSuspects(among paths: [String]) -> [String] {
        let own: [String] = paths.filter { files[$0]?.settings.command != nil }
        return own.isEmpty ? paths : own
    }

    /// Drops a file from the round, with the other files of its template.
    private mutating func reject(_ path: String, _ reason: String, in round: inout Round) {
        let template: String? = round.candidates[path]?.settings.template
        for (other, candidate) in round.candidates where candidate.settings.template == template {
            blame(other, reason, in: round)
            files[other]?.judgedVersion = candidate.version
            round.candidates[other] = nil
            round.hasRejectedFiles = true
        }
    }

    /// Among several changes the bad one is unknown, and a reported failure stops a rollout. Each
    /// gets a round of its own next.
    private mutating func blame(_ path: String, _ reason: String, in round: Round) {
        guard round.plan.changes.count == 1, files[path]?.version == round.candidates[path]?.version
        else { return }
        update(path) { $0.failure = reason }
    }

    // MARK: - The command

    private mutating func accept(_ round: inout Round) {
        // A first file is removed again only for the sake of others that the service has loaded.
        let hasOlderFiles: Bool = round.members.contains { path in
            guard let file = files[path], file.settings.command != nil else { return false }
            let loaded: FileContents? = file.record.isLoaded ? file.installed : file.record.fallback
            return loaded != nil && loaded != .missing
        }
        // If only files without a command are left, nothing ties them to this service any more.
        let hasOwnFiles: Bool = round.changed.contains {
            round.candidates[$0]?.settings.command != nil
        }
        let needsLoad: Bool = round.group.hasCommand && (hasOwnFiles || !round.hasRejectedFiles)
        for (path, candidate) in round.candidates {
            update(path) { file in
                if candidate.isChanged, needsLoad {
                    if file.record.fallback == nil, file.installed != .missing || hasOlderFiles {
                        file.record.fallback = file.installed
                    }
                    file.record.isLoaded = false
                }
                file.record.beforeCheck = nil
                file.installed = .bytes(candidate.contents)
                file.judgedVersion = candidate.version
                if file.record.isLoaded, file.version == candidate.version { file.endChange() }
            }
        }
        let needsCommand: Bool = round.members.contains { files[$0]?.record.isLoaded == false }
        round.enter(.loadingNew, needsCommand ? commandSteps(of: round) : [])
    }

    private func commandSteps(of round: Round) -> [FileStep] {
        guard case .command(let command) = round.group else { return [] }
        return [.run(command)]
    }

    /// The files to restore, in at most two stages. The command runs after each.
    private func suspects(of round: Round) -> [[String]] {
        let unloaded: [String] = round.members.filter { path in
            files[path]?.record.fallback.map { $0 != files[path]?.installed } == true
        }
        // Files that an earlier round has kept may be the bad ones, so a retry goes on without them.
        let others: [String] = unloaded.filter { round.candidates[$0] == nil }
        let suspectsOthers: Bool = !round.plan.isNew && !others.isEmpty
        let first: [String] = firstSuspects(among: suspectsOthers ? others : unloaded)
        return [first, unloaded.filter { !first.contains($0) }]
    }

    private mutating func restoreLoaded(_ round: inout Round) {
        var steps: [FileStep] = []
        for path in round.suspects.popFirst() ?? [] {
            guard let file = files[path], let old = file.record.fallback else { continue }
            blame(path, round.commandFailure, in: round)
            round.withdrawn[path] = file.installed
            steps.append(.restore(path, old))
        }
        round.enter(.restoring, steps)
    }

    /// Leaves the version on disk with which the service is likelier to start: the new one if it
    /// has passed a check, or if there is no other. Nothing speaks against a file without a command.
    private func keepNew(_ round: inout Round) {
        let hasCheck: Bool = round.members.contains { files[$0]?.settings.check != nil }
        let isChecked: Bool = hasCheck && round.ignoredChecks.isEmpty
        let kept = round.withdrawn.filter { path, _ in
            isChecked || files[path]?.installed == .missing || files[path]?.settings.command == nil
        }
        round.enter(.keeping, kept.sorted { $0.key < $1.key }.map(FileStep.restore))
    }

    /// Reports a failure that holds up the whole group.
    private mutating func failAll(_ round: Round, _ reason: String) {
        for path in round.members {
            guard let file = files[path], !file.isNew else { continue }
            if !file.record.isFinished || file.failure == nil {
                update(path) { $0.failure = reason }
            }
            files[path]?.judgedVersion = file.version
        }
    }

    // MARK: - The end

    private mutating func end(
        _ round: Round, _ outcome: RoundSchedule.Outcome, at now: ContinuousClock.Instant
    ) {
        let hasSucceeded: Bool = outcome == .loaded || outcome == .rolledBack
        let wasDown: Bool = schedules[round.group]?.isDown == true
        for path in round.members {
            files[path]?.isInRound = false
            guard let file = files[path], !file.record.isLoaded, group(of: file) == round.group
            else { continue }
            // Further retries would flip a file that may be another program's between its versions.
            let isExonerated: Bool = file.record.fallback == nil || (wasDown && !round.plan.isNew)
            let isIndependent: Bool = file.settings.command == nil && isExonerated
            guard hasSucceeded || isIndependent else { continue }
            update(path) { file in
                file.record.isLoaded = true
                file.record.fallback = nil
                if file.holdsDesired, file.judgedVersion == file.version { file.endChange() }
            }
        }
        if outcome == .loaded { retryOthers(after: round, at: now) }
        let hasLeftFiles: Bool = round.members.contains {
            files[$0]?.change.map(round.plan.changes.contains) == true
        }
        schedules[round.group]?.record(outcome, of: round.plan, hasLeftFiles: hasLeftFiles, at: now)
        for path in round.members where files[path]?.isRemoved == true { remove(path) }
    }

    /// A file without a command may belong to any service.
    private mutating func retryOthers(after round: Round, at now: ContinuousClock.Instant) {
        let failed: [PlannedFile] = unsettled.compactMap { files[$0] }.filter { $0.failure != nil }
        for group in Set(failed.map(group(of:)))
        where group == round.group || !round.group.hasCommand {
            schedules[group]?.noteLoad(of: round.changed, at: now)
        }
    }
}
