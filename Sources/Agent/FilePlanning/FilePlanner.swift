/// Decides how rendered files reach their services. It does no I/O: its caller saves the records of
/// `takeRecords`, executes the steps of `next`, and reports each result to `finish`.
///
/// Terms:
///
/// - Pass: the files that were rendered at one time.
/// - Group: the files that share a reload command, or those of one template without a command.
/// - Change: the files of a group that one write alters. They are accepted or held back together.
/// - Round: one attempt to install, check and load some changes of a group.
/// - Step: one action of a round, which the caller executes.
/// - Candidate: a file's new contents in a round.
/// - Fallback: what a file held before its new contents. A failed command brings it back.
/// - Batch: the changes that were new in one round, and are retried together.
/// - Turn: a command's place in the order of its passes.
/// - Companion: for a file without a command, the file whose rounds it shares.
///
/// It keeps five promises, which `FilePlanningTests` checks against a model service:
///
/// 1. Order. A command runs only after the files of the same pass are in place or rejected.
///    Otherwise a service would load a new certificate with its old key. `CommandQueue` orders
///    the commands of a pass.
/// 2. Truth. A file is up to date only if its current command has succeeded since it was written.
///    A `FileRecord` carries that over a kill.
/// 3. Isolation. New changes are tried without those that have failed, so that a bad value does
///    not freeze a list of servers.
/// 4. Recovery. A failed command proves nothing about either version of a file, so each `Round`
///    can try both. `RoundSchedule` spaces the rounds, and ends them if the service runs.
/// 5. Economy. Many files cost no more runs of their command than one. A round finds the good
///    changes with a `CheckSearch`, and then runs the command once.
package struct FilePlanner: Sendable {
    /// What makes files one change. A pass does not: at the start, it covers every missed write.
    private enum Cause: Hashable {
        case writes(Set<Int64>)
        case unknown(template: String)
    }

    var files: [String: PlannedFile] = [:]
    var rounds: [FileGroup: Round] = [:]
    var schedules: [FileGroup: RoundSchedule] = [:]
    /// The files that may need a round. Planning looks at no others.
    private(set) var unsettled: Set<String> = []
    /// The paths by the group that their definitions name.
    private(set) var definedGroups: [FileGroup: Set<String>] = [:]
    private var unsaved: [String: FileRecord] = [:]
    private var lastChange: Int = 0
    private(set) var passCount: Int = 0
    /// The position of each template among the definitions.
    private(set) var positions: [String: Int] = [:]
    var roundCount: Int = 0

    package init() {}

    // MARK: - Definitions

    package func manages(_ path: String) -> Bool { files[path] != nil }

    /// Sets the order in which the templates' commands run.
    package mutating func setOrder(_ templates: [String]) {
        positions = Dictionary(zip(templates, 0...), uniquingKeysWith: min)
    }

    /// Begins to manage a file. One without a record counts as loaded, so that neither an upgrade
    /// nor a lost state directory restarts any service.
    package mutating func adopt(
        _ path: String, _ settings: FileSettings, onDisk: FileContents, record: FileRecord?
    ) {
        precondition(files[path] == nil, "the file is managed already")
        let initial: FileRecord =
            record ?? FileRecord(template: settings.template, command: settings.command)
        files[path] = PlannedFile(
            settings: settings, record: initial, installed: initial.beforeCheck ?? onDisk)
        unsaved[path] = initial
        define(path, settings)
    }

    /// Sets the settings of a managed file. Another command has yet to load it.
    package mutating func define(_ path: String, _ settings: FileSettings) {
        leaveDefinedGroup(path)
        definedGroups[settings.group, default: []].insert(path)
        let nextPass: Int = passCount + 1
        update(path) { file in
            if file.record.command != settings.command { file.record.isLoaded = false }
            if !file.record.isLoaded { file.passes = (nextPass...nextPass).spanning(file.passes) }
            file.record.command = settings.command
            file.record.template = settings.template
            file.settings = settings
            file.isRemoved = false
        }
    }

    /// Stops managing a file, which stays on disk. A round that has begun is finished first.
    package mutating func remove(_ path: String) {
        files[path]?.isRemoved = true
        guard let file = files[path], !file.isInRound else { return }
        // The definition may come back, so a due command stays recorded, but without old secrets.
        update(path) { $0.record.fallback = nil }
        leaveDefinedGroup(path)
        files[path] = nil
        unsettled.remove(path)
        if definedGroups[file.settings.group] == nil { schedules[file.settings.group] = nil }
    }

    private mutating func leaveDefinedGroup(_ path: String) {
        guard let group = files[path]?.settings.group else { return }
        definedGroups[group]?.remove(path)
        if definedGroups[group]?.isEmpty == true { definedGroups[group] = nil }
    }

    // MARK: - Contents

    /// Takes the managed files that were rendered together, by path.
    package mutating func render(_ pass: [String: RenderedFile], at now: ContinuousClock.Instant) {
        passCount += 1
        var changes: [Cause: Int] = [:]
        var changed: [String] = []
        for (path, rendered) in pass.sorted(by: { $0.key < $1.key }) {
            let template: String = files[path]?.settings.template ?? path
            let cause: Cause =
                rendered.revisions.isEmpty
                ? .unknown(template: template) : .writes(rendered.revisions)
            let change: Int = changes[cause] ?? (lastChange + changes.count + 1)
            changes[cause] = change
            if setDesired(rendered, at: path, in: change, now: now) { changed.append(path) }
        }
        lastChange += changes.count
        let withCommand: [String] = changed.filter { files[$0]?.settings.command != nil }
        noteLaterCommands(among: withCommand)
        for path in changed where files[path]?.settings.command == nil {
            chooseCompanion(of: path, among: withCommand)
        }
    }

    /// Returns whether the file now has something to load that it did not have before.
    private mutating func setDesired(
        _ rendered: RenderedFile, at path: String, in newChange: Int, now: ContinuousClock.Instant
    ) -> Bool {
        guard let old = files[path] else { preconditionFailure("the file is not managed") }
        let isSame: Bool = old.desired == rendered.contents
        guard !isSame || rendered.isForced else { return false }
        if let change = old.change {
            schedules[group(of: old)]?.noteReplacement(in: change, at: now)
        }
        if isSame, old.change != nil, !old.isInRound { return false }

        let isLoaded: Bool = old.installed == .bytes(rendered.contents) && old.record.isLoaded
        let isReverted: Bool = isLoaded && old.desired != nil && !rendered.isForced
        let pass: ClosedRange<Int> = passCount...passCount
        update(path) { file in
            file.desired = rendered.contents
            file.version += 1
            file.revisions = rendered.revisions
            file.failure = nil
            file.isEdited = false
            if !isSame || file.progress == .done {
                file.progress = .new(newChange)
                file.passes = pass.spanning(file.passes)
            }
            if isReverted, !file.isInRound { file.progress = .done }
        }
        return !isLoaded
    }

    /// Often only one of a service's templates has the command. A file without one therefore shares
    /// the round of those that changed with it, or a failure would restore half of a pair. Among
    /// several commands, nothing tells which service reads it.
    private mutating func chooseCompanion(of path: String, among changed: [String]) {
        guard let file = files[path] else { return }
        var candidates: [String] = changed
        if candidates.isEmpty, !file.revisions.isEmpty {
            // A `wait` or a slower watch has delayed its part of a transaction.
            candidates = files.compactMap { other, state in
                let sharesRevision: Bool = !state.revisions.isDisjoint(with: file.revisions)
                return state.settings.command != nil && sharesRevision ? other : nil
            }
        }
        if Set(candidates.map { files[$0]?.settings.command }).count == 1 {
            update(path) { file in
                file.record.companion = candidates.min()
                file.joinedVersion = file.version
            }
        }
        // It may as well be another program's file, which a stopped service must not hold up.
        if let current = files[path], schedules[group(of: current)]?.isDown == true {
            update(path) { $0.record.companion = nil }
        }
    }

    /// Leaves a failed file alone until it is rendered with `isForced`, or with other contents.
    package mutating func noteRepair(of path: String, contents: [UInt8]) {
        precondition(files[path]?.isInRound == false, "a round relies on what it has written")
        update(path) { file in
            file.isEdited = true
            file.installed = .bytes(contents)
            file.record.fallback = nil
            file.record.beforeCheck = nil
            file.progress = .done
        }
    }

    /// Tries all failed changes again, also those whose retries have ended.
    package mutating func retryAll(at now: ContinuousClock.Instant) {
        for group in Array(schedules.keys) { schedules[group]?.restartRetries(at: now) }
    }

    // MARK: - State

    /// The records that have changed. Save them atomically before executing any further step.
    package mutating func takeRecords() -> [String: FileRecord] { exchange(&unsaved, with: [:]) }

    package subscript(path: String) -> PlannedFile? { files[path] }

    /// Whether a failed file waits for new contents or `retryAll`.
    package func hasGivenUp(on path: String) -> Bool {
        guard let file = files[path], let change = file.change else { return false }
        return schedules[group(of: file)]?.hasGivenUp(on: change) == true
    }

    /// Whether a file may be good, and only a check could tell it from others that are held back.
    package func needsCheck(toIsolate path: String) -> Bool {
        guard let file = files[path], let change = file.change else { return false }
        return schedules[group(of: file)]?.needsCheck(toIsolate: change) == true
    }

    /// The files that a group's current round can have on disk.
    package func members(ofRound group: FileGroup) -> [String] { rounds[group]?.members ?? [] }

    func group(of file: PlannedFile) -> FileGroup {
        let companion: PlannedFile? = file.record.companion.flatMap { files[$0] }
        let command: String? = file.settings.command ?? companion?.settings.command
        return command.map(FileGroup.command) ?? file.settings.group
    }

    /// Changes a file, and keeps the indexes and its record in agreement with it.
    mutating func update(_ path: String, _ change: (inout PlannedFile) -> Void) {
        guard var file = files[path] else { return }
        let saved: FileRecord = file.record
        change(&file)
        file.checkInvariants()
        if file.isSettled {
            file.record.companion = nil
            file.passes = nil
            file.laterCommands = []
            if !file.isEdited { file.failure = nil }
            unsettled.remove(path)
        } else {
            unsettled.insert(path)
        }
        if file.record != saved { unsaved[path] = file.record }
        files[path] = file
    }
}
