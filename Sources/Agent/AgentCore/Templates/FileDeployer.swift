import Logging
import MartletSecureTransport

/// Executes the steps of a `ReloadGroup`. Each reload command has its own deployer, so that a slow
/// command delays no other.
actor FileDeployer {
    struct Rendering {
        let contents: [UInt8]
        let definition: TemplateDefinition
        var redactor = ValueRedactor()
    }

    /// The last comparison of a file on disk with the contents that were installed.
    private struct Inspection {
        let stamp: FileStamp
        let isOverwritten: Bool
    }

    static let overwrittenText: String =
        "another program has changed or removed the file; send the agent SIGHUP to render it again"

    private let reload: TemplateDefinition.Action?
    private var marker: ReloadMarker
    private let log: Logger
    private var group: ReloadGroup
    private var files: [String: FileInstaller] = [:]
    /// The redactors for the contents installed last, and for those that a failed reload restores.
    private var redactors: (placed: [String: ValueRedactor], proven: [String: ValueRedactor]) = (
        [:], [:]
    )
    private var inspections: [String: Inspection] = [:]
    /// The files that were rendered since the last round. They replace another program's changes.
    private var rendered: Set<String> = []
    /// The failed files as the last round left them. Its commands may have changed them too.
    private var stampsAfterFailure: [String: FileStamp] = [:]
    /// The files that this deployer is writing.
    private var installing: Set<String> = []
    private let journal: CheckJournal?
    private let wakeups = Wakeups()

    init(_ reload: TemplateDefinition.Action?, marker: String, journal: CheckJournal?, log: Logger)
    {
        self.reload = reload
        let saved = ReloadMarker(path: marker)
        self.marker = saved
        self.log = log
        self.journal = journal
        group = ReloadGroup(hasCommand: reload != nil, unfinished: saved.previousContents)
    }

    /// Queues rendered files for installation in one round.
    func deploy(_ renderings: [Rendering]) {
        for file in renderings {
            let path: String = file.definition.destination
            files[path] = FileInstaller(definition: file.definition, redactor: file.redactor)
            group.setDesired(file.contents, at: path, hasCheck: file.definition.check != nil)
            rendered.insert(path)
        }
        wakeups.wake()
    }

    /// Stops managing a file.
    func forget(_ path: String) {
        files[path] = nil
        inspections[path] = nil
        redactors.placed[path] = nil
        redactors.proven[path] = nil
        group.forget(path)
    }

    /// A file's status, and the version of the contents that it refers to.
    func condition(of path: String) -> (ReloadGroup.Condition, version: Int) {
        (group.condition(of: path), group.version(of: path))
    }

    /// Whether another program has changed a file since it was installed, which is logged once.
    @discardableResult
    func detectOverwrite(of path: String) -> Bool {
        if group.isEdited(path) { return true }
        guard !installing.contains(path), let file = files[path],
            let contents = group.installedContents(of: path)
        else { return false }
        let stamp = FileStamp(path)
        if let last = inspections[path], last.stamp == stamp { return last.isOverwritten }
        let isOverwritten: Bool = !file.holds(contents)
        if isOverwritten, inspections[path]?.isOverwritten != true, !rendered.contains(path) {
            log.warning("\(Self.overwrittenText)", metadata: ["file": "\(path)"])
        }
        inspections[path] = Inspection(stamp: stamp, isOverwritten: isOverwritten)
        return isOverwritten
    }

    /// Runs until the task is cancelled.
    func run() async {
        for await _ in wakeups {
            while !Task.isCancelled, await takeStep() {}
        }
    }

    /// Executes the next step; returns false if there is none.
    private func takeStep() async -> Bool {
        if group.isBetweenRounds {
            protectEdits()
            for path in rendered where group.condition(of: path) != .due {
                if detectOverwrite(of: path) { group.noteOverwrite(of: path) }
            }
            rendered = []
        }
        defer { marker.save(group.isReloadDue ? group.previousContents : nil) }
        switch group.next(at: .now) {
        case .install(let contents): await install(contents)
        case .reload:
            let outcome = await runReload()
            group.reloaded(outcome, at: .now)
            if outcome == nil { redactors.proven.merge(redactors.placed) { $1 } }
        case .restore(let contents):
            var restored: [String] = []
            for (path, old) in contents {
                do throws(DefinitionError) {
                    try files[path]?.restore(old)
                    restored.append(path)
                    inspections[path] = nil
                    redactors.placed[path] = nil
                    log.warning("restored the previous file", metadata: ["file": "\(path)"])
                } catch {
                    log.error("cannot restore the previous file: \(error)")
                }
            }
            group.restored(restored)
        case .wait(until: let time?):
            wakeups.wake(at: time)
            return false
        case .wait(until: nil): return false
        }
        stampsAfterFailure = [:]
        for path in files.keys {
            if case .failed = group.condition(of: path) {
                stampsAfterFailure[path] = FileStamp(path)
            }
        }
        return true
    }

    /// An operator may repair a failed file by hand, and a retry must not undo that.
    private func protectEdits() {
        for (path, stamp) in stampsAfterFailure where !rendered.contains(path) {
            guard stamp != FileStamp(path), files[path]?.exists == true else { continue }
            if detectOverwrite(of: path) { group.noteEdit(of: path) }
        }
    }

    private func install(_ contents: [String: [UInt8]]) async {
        installing = Set(contents.keys)
        defer { installing = [] }
        // Newer contents may be published while a check runs.
        var batch: [String: FileBatch.File] = [:]
        for (path, bytes) in contents { batch[path] = files[path].map { ($0, bytes) } }
        var results: [String: ReloadGroup.InstallResult] = [:]
        if reload != nil {
            marker.save(group.previousContents)
            results = await FileBatch.install(
                batch, among: files.sorted { $0.key < $1.key }.map(\.value), journal: journal)
        } else {
            // Nothing relates files without a command to each other.
            for (path, file) in batch.sorted(by: { $0.key < $1.key }) where files[path] != nil {
                results[path] = await FileBatch.install([path: file], journal: journal)[path]
            }
        }
        for (path, result) in results.sorted(by: { $0.key < $1.key }) {
            guard let file = batch[path]?.installer, files[path] != nil else { continue }
            inspections[path] = nil
            switch result {
            case .unchanged: redactors.proven[path] = file.redactor
            case .installed:
                redactors.placed[path] = file.redactor
                log.notice("installed a rendered file", metadata: ["file": "\(path)"])
            case .failed(let reason):
                log.error(
                    "cannot install a rendered file",
                    metadata: ["file": "\(path)", "cause": "\(reason)"])
            }
        }
        group.installed(contents, results, at: .now)
    }

    /// Runs the reload command; returns its failure, or nil if it succeeds.
    private func runReload() async -> String? {
        guard let reload else { return nil }
        let outcome = await Command.run(
            reload.words, timeout: reload.timeout, environment: reload.environment)
        let command = reload.words.last ?? ""
        guard !outcome.isSuccess else {
            log.notice("the reload command succeeded", metadata: ["command": "\(command)"])
            return nil
        }
        guard !Task.isCancelled else { return "\(command): the agent is stopping" }
        var redactor = ValueRedactor()
        for other in [redactors.placed.values, redactors.proven.values].joined() {
            redactor.add(other)
        }
        let cause = redactor.describe(outcome)
        log.error(
            "the reload command failed",
            metadata: ["command": "\(command)", "cause": "\(cause)"])
        return "\(command): \(cause)"
    }
}
