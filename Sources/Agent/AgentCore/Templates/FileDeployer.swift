import FileAccess
import FoundationEssentials
import Glibc
import Logging

/// Executes the steps of a `ReloadGroup`. Each reload command has its own deployer, so that a slow
/// command delays no other.
actor FileDeployer {
    private let reload: TemplateDefinition.Action?
    /// A file that exists from the first installed file until the reload succeeds, so that an agent
    /// that is restarted in between still runs the command.
    private let marker: String
    private let log: Logger
    private var group: ReloadGroup
    private var files: [String: FileInstaller] = [:]
    /// The redactors for the contents installed last, and for those that a failed reload restores.
    private var redactors: (placed: [String: ValueRedactor], proven: [String: ValueRedactor]) = (
        [:], [:]
    )
    private let wakeups = Wakeups()

    init(_ reload: TemplateDefinition.Action?, marker: String, log: Logger) {
        self.reload = reload
        self.marker = marker
        self.log = log
        group = ReloadGroup(
            hasCommand: reload != nil, needsReload: FileManager.default.fileExists(atPath: marker))
    }

    /// Queues rendered contents for installation.
    func deploy(
        _ contents: [UInt8], _ definition: TemplateDefinition,
        redactor: ValueRedactor = ValueRedactor()
    ) {
        files[definition.destination] = FileInstaller(definition: definition, redactor: redactor)
        group.setDesired(contents, at: definition.destination, hasCheck: definition.check != nil)
        wakeups.wake()
    }

    /// Stops managing a file.
    func forget(_ path: String) {
        files[path] = nil
        redactors.placed[path] = nil
        redactors.proven[path] = nil
        group.forget(path)
    }

    /// A file's status, and the version of the contents that it refers to.
    func condition(of path: String) -> (ReloadGroup.Condition, version: Int) {
        (group.condition(of: path), group.version(of: path))
    }

    /// Runs until the task is cancelled.
    func run() async {
        for await _ in wakeups {
            while !Task.isCancelled, await takeStep() {}
        }
    }

    /// Executes the next step; returns false if there is none.
    private func takeStep() async -> Bool {
        switch group.next(at: .now) {
        case .install(let contents): await install(contents)
        case .reload:
            let outcome = await runReload()
            group.reloaded(outcome, at: .now)
            if outcome == nil { redactors.proven.merge(redactors.placed) { $1 } }
            if !group.isReloadDue { unlink(marker) }
        case .restore(let contents):
            for (path, old) in contents {
                do throws(DefinitionError) {
                    try files[path]?.restore(old)
                    redactors.placed[path] = nil
                    log.warning("restored the previous file", metadata: ["file": "\(path)"])
                } catch {
                    log.error("cannot restore the previous file: \(error)")
                }
            }
            group.restored(contents.keys)
        case .wait(until: let time?):
            wakeups.wake(at: time)
            return false
        case .wait(until: nil): return false
        }
        return true
    }

    private func install(_ contents: [String: [UInt8]]) async {
        if reload != nil { try? AtomicFile.write([], to: marker, isSynced: false) }
        var results: [String: ReloadGroup.InstallResult] = [:]
        // Newer contents may be published while a check runs.
        let files = files
        for (path, contents) in contents.sorted(by: { $0.key < $1.key }) {
            guard let file = files[path], self.files[path] != nil else { continue }
            let result = await file.install(contents)
            results[path] = result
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
        if !group.isReloadDue { unlink(marker) }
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
