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
            round.enter(.confirming, round.failedIndirectChecks.keys.sorted().map(FileStep.check))
        case (.confirming, _):
            confirmIndirectFailures(&round)
            round.enter(.reading, round.candidates.keys.sorted().map(FileStep.read))
        case (.reading, _): place(&round)
        case (.placing, nil): round.enter(.checking, filesToCheck(in: round).map(FileStep.check))
        case (.placing, _?):
            for (path, reason) in round.failures { reject(path, reason, in: &round) }
            takeBack(&round)
        case (.checking, nil): continueSearch(&round)
        case (.checking, _?):
            rejectFailedFiles(&round)
            takeBack(&round)
        case (.loadingNew, nil): return .loaded
        case (.loadingNew, let reason?):
            round.commandFailure = reason
            keepCommandDue(round)
            round.suspects = suspects(of: round)[...]
            round.suspectedChanges = Set(
                round.suspects.joined().compactMap { round.candidates[$0]?.change })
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
        let steps: [FileStep] = round.members.filter { round.passed[$0] == nil }.compactMap {
            path in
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
            !round.group.hasCommand && round.candidates.count == 1
            && filesToCheck(in: round).isEmpty
        for (path, candidate) in round.candidates where candidate.isChanged && !isAtomic {
            update(path) { $0.record.beforeCheck = candidate.onDisk }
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
    private func filesToCheck(in round: Round) -> [String] {
        let changed: [String] = round.changed
        var paths: [String] = changed.filter { round.candidates[$0]?.settings.check != .staged }
        if changed.contains(where: { round.candidates[$0]?.settings.check == nil }) {
            paths += round.members.filter { path in
                let exists: Bool = round.passed[path] != nil || files[path]?.installed != .missing
                return exists && round.candidates[path]?.isChanged != true
            }
        }
        var seen: Set<FileSettings.Check> = []
        return paths.filter { path in
            guard let check = files[path]?.settings.check else { return false }
            let isFirst: Bool = check == .staged || seen.insert(check).inserted
            return isFirst && !round.ignoredChecks.contains(path)
        }
    }

    /// A check rejects the changed files that have it. That of an unchanged file is repeated.
    private mutating func rejectFailedFiles(_ round: inout Round) {
        let changed: [String: Round.Candidate] = round.candidates.filter(\.value.isChanged)
        let own: [String: String] = round.failures.filter { changed[$0.key] != nil }
        if own.isEmpty { round.failedIndirectChecks = round.failures }
        for (checked, reason) in own {
            for (path, file) in changed
            where file.settings.check == changed[checked]?.settings.check {
                reject(path, reason, in: &round)
            }
        }
    }

    /// An unchanged file's check rejects the new files only if it passes without them. Otherwise a
    /// certificate that nears its expiry would freeze them.
    private mutating func confirmIndirectFailures(_ round: inout Round) {
        round.ignoredChecks.formUnion(round.failures.keys)
        let failed: [String: String] = exchange(&round.failedIndirectChecks, with: [:])
        let confirmed: [String: String] = failed.filter { round.failures[$0.key] == nil }
        guard let (checked, reason) = confirmed.min(by: { $0.key < $1.key }) else { return }
        let unchecked: [String] = round.changed.filter {
            round.candidates[$0]?.settings.check == nil
        }
        for path in firstSuspects(among: unchecked) {
            reject(path, "\(reason) (the check of \(checked))", in: &round)
        }
    }

    /// Files without a command are suspected last, because they may belong to another program.
    private func firstSuspects(among paths: [String]) -> [String] {
        let own: [String] = paths.filter { files[$0]?.settings.command != nil }
        return own.isEmpty ? paths : own
    }

    /// Drops a file from the candidates, with the other files of its template.
    private mutating func reject(_ path: String, _ reason: String, in round: inout Round) {
        let template: String? = round.candidates[path]?.settings.template
        for (other, candidate) in round.candidates where candidate.settings.template == template {
            // Among several changes the bad one is unknown, and a reported failure stops a rollout.
            if round.search.current.count == 1 { blame(other, reason, in: round) }
            round.candidates[other] = nil
        }
    }

    private mutating func blame(_ path: String, _ reason: String, in round: Round) {
        guard files[path]?.version == round.candidates[path]?.version else { return }
        update(path) { $0.failure = reason }
    }

    /// Keeps the candidates, which have passed, and checks the next ones or goes on to the command.
    private mutating func continueSearch(_ round: inout Round) {
        for (path, candidate) in round.candidates {
            round.passed[path] = candidate
            round.undecided[path] = nil
        }
        let current: [String: Round.Candidate] = round.undecided.filter {
            files[$0]?.version == $1.version
        }
        // A search that has found nothing before must not delay new changes.
        let yields: Bool =
            round.plan.isRepeated && round.members.contains { files[$0]?.isNew == true }
        guard !yields, round.search.advance(rejected: Set(current.values.map(\.change))) else {
            return accept(&round)
        }
        let changes: Set<Int> = round.search.current
        round.candidates = current.filter { changes.contains($1.change) }
        round.enter(.reading, round.candidates.keys.sorted().map(FileStep.read))
    }

    // MARK: - The command

    private mutating func accept(_ round: inout Round) {
        round.candidates = round.passed
        for (path, rejected) in round.undecided { files[path]?.decidedVersion = rejected.version }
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
        let needsLoad: Bool = round.group.hasCommand && (hasOwnFiles || round.undecided.isEmpty)
        for (path, candidate) in round.candidates {
            update(path) { file in
                if candidate.isChanged, needsLoad {
                    // The disk, unlike `installed`, has what an operator may have put there.
                    if file.record.fallback == nil, candidate.onDisk != .missing || hasOlderFiles {
                        file.record.fallback = candidate.onDisk
                    }
                    file.record.isLoaded = false
                }
                file.record.beforeCheck = nil
                file.installed = .bytes(candidate.contents)
                file.decidedVersion = candidate.version
                if file.record.isLoaded, file.version == candidate.version {
                    file.progress = .done
                }
            }
        }
        let isCommandDue: Bool = round.members.contains { files[$0]?.record.isLoaded == false }
        round.enter(.loadingNew, isCommandDue ? commandSteps(of: round) : [])
    }

    private func commandSteps(of round: Round) -> [FileStep] {
        guard case .command(let command) = round.group else { return [] }
        return [.run(command)]
    }

    /// The command may have stopped its service. If it ran only for files without a command, those
    /// can leave the group, and nothing else would retry it.
    private mutating func keepCommandDue(_ round: Round) {
        let own: [String] = round.members.filter { files[$0]?.settings.group == round.group }
        guard let path = own.first, own.allSatisfy({ files[$0]?.record.isLoaded == true }) else {
            return
        }
        update(path) { $0.record.isLoaded = false }
    }

    /// The files to restore, in at most two stages. The command runs after each.
    private func suspects(of round: Round) -> [[String]] {
        let unloaded: [String] = round.members.filter { path in
            files[path]?.record.fallback.map { $0 != files[path]?.installed } == true
        }
        // Files that an earlier round has kept may be the bad ones, so a retry goes on without them.
        let others: [String] = unloaded.filter { round.candidates[$0] == nil }
        let suspectsOthers: Bool = round.plan.new.isEmpty && !others.isEmpty
        let first: [String] = firstSuspects(among: suspectsOthers ? others : unloaded)
        return [first, unloaded.filter { !first.contains($0) }]
    }

    private mutating func restoreLoaded(_ round: inout Round) {
        // The changes of a small batch are tried alone next, which tells the bad one.
        let isDivisible: Bool = RoundSchedule.divisibleSizes.contains(round.suspectedChanges.count)
        var steps: [FileStep] = []
        for path in round.suspects.popFirst() ?? [] {
            guard let file = files[path], let old = file.record.fallback else { continue }
            if !isDivisible { blame(path, round.commandFailure, in: round) }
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
            files[path]?.decidedVersion = file.version
        }
    }

    // MARK: - The end

    private mutating func end(
        _ round: Round, _ outcome: RoundSchedule.Outcome, at now: ContinuousClock.Instant
    ) {
        let hasSucceeded: Bool = outcome != .down && outcome != .stuck
        let wasDown: Bool = schedules[round.group]?.isDown == true
        for path in round.members {
            files[path]?.isInRound = false
            guard let file = files[path], !file.record.isLoaded else { continue }
            guard group(of: file) == round.group else {
                // Its command was edited meanwhile, and is still due. These contents have worked.
                if hasSucceeded { update(path) { $0.record.fallback = nil } }
                continue
            }
            // Further retries would flip a file that may be another program's between its versions.
            let isUnsuspected: Bool =
                file.record.fallback == nil || (wasDown && round.plan.new.isEmpty)
            let isIndependent: Bool = file.settings.command == nil && isUnsuspected
            guard hasSucceeded || isIndependent else { continue }
            update(path) { file in
                file.record.isLoaded = true
                file.record.fallback = nil
                if file.holdsDesired, file.decidedVersion == file.version { file.progress = .done }
                // A list that keeps changing must not keep restarting a service that it once met.
                // Rejected contents stay with the service, because alone they would get no check.
                let hasPassed: Bool =
                    round.passed[path].map { $0.version >= file.joinedVersion } == true
                if outcome == .loaded, hasPassed { file.record.companion = nil }
            }
        }
        for (path, pass) in round.repeats { repeatCommand(of: path, in: pass) }
        if outcome == .loaded {
            retryOthers(after: round, at: now)
            repeatLaterCommands(of: round)
        }
        let held: Set<Int> = round.plan.changes.intersection(
            round.members.compactMap { files[$0]?.change })
        schedules[round.group]?.record(
            outcome, of: round.plan, held: held, suspects: round.suspectedChanges, at: now)
        for path in round.members where files[path]?.isRemoved == true { remove(path) }
    }

    /// A file without a command may belong to any service.
    private mutating func retryOthers(after round: Round, at now: ContinuousClock.Instant) {
        let readers: [String] = round.group.hasCommand ? round.members : Array(unsettled)
        let failed: [PlannedFile] = readers.compactMap { files[$0] }.filter { $0.failure != nil }
        for group in Set(failed.map(group(of:))) {
            schedules[group]?.noteLoad(of: round.changed, at: now)
        }
    }
}
