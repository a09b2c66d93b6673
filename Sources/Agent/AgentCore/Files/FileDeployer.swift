import Logging
import MartletFileAccess
import MartletFilePlanning
import MartletTemplateFunctions

/// Executes the steps of a `FilePlanner`, and tells it what other programs have done to the files.
actor FileDeployer {
    /// The state of a template's file and of those that it writes itself.
    struct Status {
        var condition: PlannedFile.Condition = .waiting
        /// Identifies the contents that a failure refers to.
        var version: Int = 0
        var hasGivenUp: Bool = false
        /// Whether it is held back with other files, of which only some may be bad.
        var needsCheck: Bool = false

        /// What to add to the reason for a failure.
        var advice: String {
            let isolation: String =
                "; other files are held back with this one, so add a `check` that rejects the bad "
                + "contents"
            let retry: String = "; correct the value, or send the agent SIGHUP to try again"
            return (needsCheck ? isolation : "") + (hasGivenUp ? retry : "")
        }
    }

    private struct File {
        var definition: TemplateDefinition
        /// Whether the definition has changed since the last rendering.
        var isRedefined: Bool = true
        /// Those of the last rendering; nil if the next one has to replace an edit in any case.
        var inputs: InputDigest?
        /// For each version that a check or a command may still quote.
        var redactors: [(contents: [UInt8], redactor: ValueRedactor)] = []
        /// The last comparison of the disk with the installed contents.
        var inspection: (stamp: FileStamp, isOverwritten: Bool)?
    }

    static let overwrittenText: String =
        "another program has changed or removed the file; send the agent SIGHUP to render it again"

    private let log: Logger
    private var store: FileRecordStore
    private var planner = FilePlanner()
    private var files: [String: File] = [:]
    /// The paths of each template's `writeToFile`.
    private var sideFiles: [String: Set<String>] = [:]
    /// The removed files that a round may still need.
    private var removed: Set<String> = []
    /// By identifier. A round can outlast the definitions that name its command.
    private var commands: [String: TemplateDefinition.Action] = [:]
    /// The failed files as their last round left them. Its commands may have changed them too.
    private var stampsAfterFailure: [String: FileStamp] = [:]
    private var running: [FileGroup: Task<Void, Never>] = [:]
    private var isStopping: Bool = false
    private let wakeups = Wakeups()

    init(_ store: FileRecordStore, log: Logger) {
        self.store = store
        self.log = log
    }

    /// Retries until the task is cancelled, and then takes back the files whose check it interrupts.
    func run() async {
        for await _ in wakeups { advance() }
        isStopping = true
        for task in running.values { task.cancel() }
        for task in running.values { await task.value }
        save(planner.takeRecords())
        for path in files.keys {
            guard var record = planner[path]?.record, let previous = record.beforeCheck.take(),
                case .succeeded = restore(previous, at: path)
            else { continue }
            save([path: record])
        }
    }

    // MARK: - Passes

    func deploy(_ pass: RenderingPass) {
        noteRepairs()
        for (template, definition) in pass.definitions {
            if let definition { define(definition) } else { remove(template: template) }
        }
        if let order = pass.order { planner.setOrder(order) }
        if pass.retriesFailures {
            for path in Array(files.keys) { files[path]?.inputs = nil }
        }
        var rendered: [String: RenderedFile] = [:]
        for (template, rendering) in pass.renderings.sorted(by: { $0.key < $1.key }) {
            var contents: [String: [UInt8]] = replaceSideFiles(of: template, with: rendering.files)
            contents[template] = rendering.contents
            for (path, bytes) in contents {
                rendered[path] = take(bytes, at: path, from: rendering)
            }
        }
        planner.render(rendered, at: .now)
        if pass.retriesFailures { planner.retryAll(at: .now) }
        advance()
        // These templates were removed while the agent was stopped.
        if pass.isOrderComplete {
            deleteRecords(store.records.filter { sideFiles[$1.template] == nil }.map(\.key))
        }
    }

    private func define(_ definition: TemplateDefinition) {
        let template: String = definition.destination
        manage(definition, template: template)
        if sideFiles[template] == nil {
            // Their unfinished work cannot wait for a rendering, which needs the store.
            let unfinished = store.records.filter { !$1.isFinished && $1.template == template }
            sideFiles[template] = Set(unfinished.keys.filter { !planner.manages($0) })
        }
        for path in sideFiles[template] ?? [] {
            var side: TemplateDefinition =
                files[path]?.definition ?? FileInstaller.definition(ofExisting: path)
            side.reload = definition.reload
            manage(side, template: template)
        }
    }

    /// The files of `writeToFile` share their template's command. Returns their contents.
    private func replaceSideFiles(of template: String, with written: [WrittenFile])
        -> [String: [UInt8]]
    {
        var contents: [String: [UInt8]] = [:]
        for file in written {
            let isTemplate: Bool = sideFiles[file.path] != nil
            if isTemplate { continue }
            var side = TemplateDefinition(file)
            side.reload = files[template]?.definition.reload
            manage(side, template: template)
            contents[file.path] = file.contents
        }
        for path in sideFiles[template] ?? [] where contents[path] == nil {
            remove(path, of: template)
        }
        sideFiles[template] = Set(contents.keys)
        return contents
    }

    private func manage(_ definition: TemplateDefinition, template: String) {
        let path: String = definition.destination
        let settings = FileSettings(definition, template: template)
        if let command = settings.command { commands[command] = definition.reload }
        removed.remove(path)
        guard planner.manages(path) else {
            files[path] = File(definition: definition)
            return planner.adopt(
                path, settings, onDisk: FileInstaller(definition: definition).read(),
                record: store.record(of: definition))
        }
        if files[path]?.definition != definition { files[path]?.isRedefined = true }
        files[path]?.definition = definition
        planner.define(path, settings)
    }

    private func remove(template: String) {
        for path in paths(of: template) { remove(path, of: template) }
        sideFiles[template] = nil
    }

    private func remove(_ path: String, of template: String) {
        // Another template may write it by now.
        guard planner[path]?.settings.template == template else { return }
        planner.remove(path)
        removed.insert(path)
    }

    private func paths(of template: String) -> [String] {
        [template] + (sideFiles[template] ?? []).sorted().filter(planner.manages)
    }

    /// Returns nil if the file has to stay as it is.
    private func take(_ contents: [UInt8], at path: String, from rendering: RenderingPass.Rendering)
        -> RenderedFile?
    {
        guard let planned = planner[path], let file = files[path] else { return nil }
        // Templates are also rendered without a change, as after the first read of a prefix.
        let isRepetition: Bool = !file.isRedefined && file.inputs == rendering.inputs
        if isRepetition, isOverwritten(path, isLogged: true) { return nil }
        files[path]?.inputs = rendering.inputs
        let inUse: [[UInt8]?] = [planned.installed.bytes, planned.record.fallback?.bytes]
        files[path]?.redactors.removeAll {
            $0.contents == contents || !(planned.isInRound || inUse.contains($0.contents))
        }
        files[path]?.redactors.append((contents, rendering.redactor))
        let isKnown: Bool = contents == planned.desired || contents == planned.installed.bytes
        let isForced: Bool = file.isRedefined || (isKnown && isOverwritten(path))
        files[path]?.isRedefined = false
        if isForced || contents != planned.desired { stampsAfterFailure[path] = nil }
        return RenderedFile(contents, revisions: rendering.revisions, isForced: isForced)
    }

    // MARK: - Status

    /// That of the template's first file that has failed, or else is not up to date.
    func status(of template: String) -> Status {
        var status = Status(condition: .upToDate)
        for path in paths(of: template).reversed() {
            guard let file = planner[path] else { return Status() }
            status.version += file.version
            if case .failed(let reason) = file.condition {
                status.condition = .failed(path == template ? reason : "\(path): \(reason)")
                status.hasGivenUp = planner.hasGivenUp(on: path)
                status.needsCheck = planner.needsCheck(toIsolate: path)
            } else if status.condition == .upToDate {
                status.condition = file.condition
            }
        }
        return status
    }

    /// Whether another program has changed one of a template's files, which is logged once.
    @discardableResult
    func detectOverwrite(of template: String) -> Bool {
        paths(of: template).contains { isOverwritten($0, isLogged: true) }
    }

    private func isOverwritten(_ path: String, isLogged: Bool = false) -> Bool {
        guard let planned = planner[path], let file = files[path] else { return false }
        if planned.isEdited { return true }
        guard !planned.mayBeWritten, let contents = planned.installed.bytes else { return false }
        let stamp = FileStamp(path)
        if let last = file.inspection, last.stamp == stamp { return last.isOverwritten }
        let isOverwritten: Bool = !FileInstaller(definition: file.definition).holds(contents)
        if isOverwritten, isLogged, file.inspection?.isOverwritten != true {
            log.warning("\(Self.overwrittenText)", metadata: ["file": "\(path)"])
        }
        files[path]?.inspection = (stamp, isOverwritten)
        return isOverwritten
    }

    /// An operator may repair a failed file by hand, and a retry must not undo that.
    private func noteRepairs() {
        for (path, stamp) in stampsAfterFailure where planner[path]?.isInRound == false {
            guard stamp != FileStamp(path), isOverwritten(path, isLogged: true),
                let contents = installer(of: path).read().bytes
            else { continue }
            planner.noteRepair(of: path, contents: contents)
            stampsAfterFailure[path] = nil
        }
    }

    // MARK: - Steps

    private func advance() {
        guard !isStopping else { return }
        noteRepairs()
        let work: FilePlanner.Work = planner.next(at: .now)
        save(planner.takeRecords())
        for (group, step) in work.steps {
            running[group] = Task { finish(group, await execute(step, of: group)) }
        }
        if let time = work.wakeTime { wakeups.wake(at: time) }
        let released: [String] = removed.filter { !planner.manages($0) }
        for path in released {
            files[path] = nil
            stampsAfterFailure[path] = nil
            removed.remove(path)
        }
        deleteRecords(released)
    }

    /// A file that was never loaded keeps its record while it exists, because its template may return.
    private func deleteRecords(_ paths: [String]) {
        var kept: [String: FileRecord] = [:]
        var obsolete: [String] = []
        for path in paths where !planner.manages(path) {
            guard var record = store.records[path] else { continue }
            if record.isFinished || FileStamp(path) == .missing {
                obsolete.append(path)
            } else {
                // The old contents may be secret.
                record.fallback = nil
                kept[path] = record
            }
        }
        save(kept, removing: obsolete)
    }

    /// A failure stops nothing, because the records matter only after a restart.
    private func save(_ records: [String: FileRecord], removing removed: [String] = []) {
        do throws(FileError) {
            try store.save(records, removing: removed)
        } catch {
            log.warning(
                "cannot record the state of the rendered files, so a restart may skip a reload; check --state",
                metadata: ["file": "\(error.path)", "cause": "\(error.reason)"])
        }
    }

    private func finish(_ group: FileGroup, _ result: FileStep.Result) {
        running[group] = nil
        // An interrupted command says nothing about the files.
        if isStopping, case .failed = result { return }
        let members: [String] = planner.members(ofRound: group)
        planner.finish(group, result, at: .now)
        if isStopping { save(planner.takeRecords()) }
        // Steps that end together are followed by one save. The end of a round is saved before
        // the status can show it.
        guard planner.members(ofRound: group).isEmpty else { return wakeups.wake() }
        stampFailures(among: members)
        advance()
    }

    private func stampFailures(among paths: [String]) {
        for path in paths {
            stampsAfterFailure[path] = nil
            if case .failed = planner[path]?.condition {
                stampsAfterFailure[path] = FileStamp(path)
            }
        }
    }

    private func installer(of path: String) -> FileInstaller {
        guard let file = files[path] else { preconditionFailure("the file is not managed") }
        return FileInstaller(definition: file.definition)
    }

    /// The output of a check or a command can quote any file of its round.
    private func describe(_ outcome: Command.Outcome, of group: FileGroup) -> String {
        var redactor = ValueRedactor()
        for path in planner.members(ofRound: group) {
            for version in files[path]?.redactors ?? [] { redactor.add(version.redactor) }
            // After a restart, a round can run before the values of its files are known.
            if let file = planner[path], file.desired == nil {
                redactor.add(file.installed.bytes ?? [])
            }
        }
        return redactor.describe(outcome)
    }

    private func execute(_ step: FileStep, of group: FileGroup) async -> FileStep.Result {
        switch step {
        case .read(let path): return .read(installer(of: path).read())
        case .install(let path, let contents):
            files[path]?.inspection = nil
            return report(await installer(of: path).place(contents), at: path, of: group)
        case .check(let path):
            return report(await installer(of: path).checkInstalledFile(), at: path, of: group)
        case .restore(let path, let contents): return restore(contents, at: path)
        case .run(let identifier):
            guard var command = commands[identifier] else { preconditionFailure("no such command") }
            let timeouts: [Duration?] =
                planner.members(ofRound: group)
                .compactMap { files[$0]?.definition.reload }.map(\.timeout) + [command.timeout]
            command.timeout = timeouts.contains(nil) ? nil : timeouts.compactMap(\.self).max()
            return await reload(command, of: group)
        }
    }

    private func report(_ result: FileInstaller.Result, at path: String, of group: FileGroup)
        -> FileStep.Result
    {
        let reason: String
        switch result {
        case .unchanged: return .succeeded
        case .installed:
            log.notice("installed a rendered file", metadata: ["file": "\(path)"])
            return .succeeded
        case .rejected(let outcome):
            reason = "the check command rejected the new file: \(describe(outcome, of: group))"
        case .failed(let cause): reason = cause
        }
        if !isStopping {
            log.error(
                "cannot install a rendered file",
                metadata: ["file": "\(path)", "cause": "\(reason)"]
            )
        }
        return .failed(reason)
    }

    private func restore(_ contents: FileContents, at path: String) -> FileStep.Result {
        let installer: FileInstaller = installer(of: path)
        files[path]?.inspection = nil
        guard installer.read() != contents else { return .succeeded }
        do throws(DefinitionError) {
            try installer.restore(contents.bytes)
        } catch {
            log.error("cannot restore the previous file: \(error)")
            return .failed("\(error)")
        }
        let isNew: Bool = contents == planner[path]?.desired.map(FileContents.bytes)
        log.warning(
            isNew
                ? "kept the new file, because the old one fails too" : "restored the previous file",
            metadata: ["file": "\(path)"])
        return .succeeded
    }

    private func reload(_ action: TemplateDefinition.Action, of group: FileGroup) async
        -> FileStep.Result
    {
        let outcome: Command.Outcome = await Command.run(
            action.words, timeout: action.timeout, environment: action.environment)
        let command: String = action.words.last ?? ""
        guard !outcome.isSuccess else {
            log.notice("the reload command succeeded", metadata: ["command": "\(command)"])
            return .succeeded
        }
        let cause: String = describe(outcome, of: group)
        if !isStopping {
            log.error(
                "the reload command failed",
                metadata: ["command": "\(command)", "cause": "\(cause)"]
            )
        }
        return .failed("\(command): \(cause)")
    }
}
