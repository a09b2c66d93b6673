import FileAccess
import FoundationEssentials
import Glibc
import Logging

/// Does what a `ReloadGroup` says: one publisher for each command, so that a slow one holds up no other.
actor Publisher {
    private let reload: TemplateDefinition.Action?
    /// Stands there between the first new file and the command's success, for an agent that is stopped meanwhile.
    private let marker: String
    private let log: Logger
    private var group: ReloadGroup
    private var files: [String: PlacedFile] = [:]
    /// For the contents placed last, and for those that a failed reload restores.
    private var redactors: (placed: [String: ValueRedactor], proven: [String: ValueRedactor]) = (
        [:], [:]
    )
    private let news = Wakeups()

    init(_ reload: TemplateDefinition.Action?, marker: String, log: Logger) {
        self.reload = reload
        self.marker = marker
        self.log = log
        group = ReloadGroup(
            hasCommand: reload != nil, needsReload: FileManager.default.fileExists(atPath: marker))
    }

    /// A file was rendered.
    func publish(
        _ contents: [UInt8], _ definition: TemplateDefinition,
        redactor: ValueRedactor = ValueRedactor()
    ) {
        files[definition.destination] = PlacedFile(definition: definition, redactor: redactor)
        group.want(contents, at: definition.destination)
        news.wake()
    }

    /// Nobody renders a file any more.
    func forget(_ path: String) {
        files[path] = nil
        redactors.placed[path] = nil
        redactors.proven[path] = nil
        group.forget(path)
    }

    /// How a file is, and of which of its contents that is said.
    func condition(of path: String) -> (ReloadGroup.Condition, version: Int) {
        (group.condition(of: path), group.version(of: path))
    }

    /// Works until the task is cancelled.
    func run() async {
        for await _ in news {
            while !Task.isCancelled, await takeStep() {}
        }
    }

    /// False if there is nothing to do.
    private func takeStep() async -> Bool {
        switch group.next(at: .now) {
        case .place(let contents): await place(contents)
        case .reload:
            let outcome = await runReload()
            group.reloaded(outcome, at: .now)
            if outcome == nil { redactors.proven.merge(redactors.placed) { $1 } }
            if !group.isReloadDue { unlink(marker) }
        case .restore(let contents):
            for (path, old) in contents {
                do throws(FileFault) {
                    try files[path]?.restore(old)
                    redactors.placed[path] = nil
                    log.warning("the file from before is back", metadata: ["file": "\(path)"])
                } catch {
                    log.error("the file from before can't come back: \(error)")
                }
            }
            group.restored(contents.keys)
        case .rest(until: let time?):
            news.wake(at: time)
            return false
        case .rest(until: nil): return false
        }
        return true
    }

    private func place(_ contents: [String: [UInt8]]) async {
        if reload != nil { try? AtomicFile.write([], to: marker, isSynced: false) }
        var results: [String: ReloadGroup.Placing] = [:]
        // Newer contents may be published while a check runs.
        let files = files
        for (path, contents) in contents.sorted(by: { $0.key < $1.key }) {
            guard let file = files[path], self.files[path] != nil else { continue }
            let result = await file.place(contents)
            results[path] = result
            switch result {
            case .unchanged: redactors.proven[path] = file.redactor
            case .placed:
                redactors.placed[path] = file.redactor
                log.notice("a new file is in place", metadata: ["file": "\(path)"])
            case .failed(let reason):
                log.error(
                    "the file stays as it is", metadata: ["file": "\(path)", "cause": "\(reason)"])
            }
        }
        group.placed(contents, results, at: .now)
        if !group.isReloadDue { unlink(marker) }
    }

    /// Nil if it succeeded.
    private func runReload() async -> String? {
        guard let reload else { return nil }
        let outcome = await Command.run(
            reload.words, timeout: reload.timeout, environment: reload.environment)
        let command = reload.words.last ?? ""
        guard !outcome.isSuccess else {
            log.notice("the command ran", metadata: ["command": "\(command)"])
            return nil
        }
        var redactor = ValueRedactor()
        for other in [redactors.placed.values, redactors.proven.values].joined() {
            redactor.add(other)
        }
        let cause = redactor.describe(outcome)
        log.error(
            "the command failed",
            metadata: ["command": "\(command)", "cause": "\(cause)"])
        return "\(command): \(cause)"
    }
}
