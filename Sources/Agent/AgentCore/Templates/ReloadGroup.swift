/// The state machine for the files that share a reload command. It does no I/O: `FileDeployer`
/// executes the step that `next` returns and reports the result.
///
/// 1. Rendered files are installed, each subject to its own check command.
/// 2. The reload command runs once for all of them.
/// 3. If it fails, the previous files are restored and it runs again, so that the service can
///    always be restarted. The new files are retried after a backoff.
/// 4. If it fails with the previous files too, the service may be down because of them. The new
///    files that have passed a check are installed again and stay, and the command is retried.
struct ReloadGroup {
    /// The next action.
    enum Step: Equatable {
        /// Install these files.
        case install([String: [UInt8]])
        /// Run the reload command.
        case reload
        /// Restore these files.
        case restore([String: [UInt8]])
        /// Wait until a file is rendered or this time is reached.
        case wait(until: ContinuousClock.Instant?)
    }

    /// The result of installing a file.
    enum InstallResult: Equatable {
        /// The file already had these contents.
        case unchanged
        /// The file was installed; `before` is its previous contents.
        case installed(before: [UInt8]?)
        case failed(String)
    }

    /// The status of a file.
    enum Condition: Equatable {
        /// The file has not been rendered yet.
        case waiting
        /// The file is rendered, but not installed yet.
        case due
        case upToDate
        /// The file is installed, but the reload command has not succeeded since.
        case installed
        case failed(String)
    }

    private struct File {
        var desired: [UInt8]?
        /// The contents that are known to be installed.
        var installed: [UInt8]?
        /// The contents that the service last loaded.
        var loaded: [UInt8]?
        var condition = Condition.waiting
        /// Incremented whenever the desired contents change.
        var version = 0
        var retry = Retry()
        var hasCheck: Bool = false
        /// The contents that the restoration in progress has replaced.
        var withdrawn: [UInt8]?
        /// The contents that stay after a failed reload, because `loaded` did no better.
        var kept: [UInt8]?

        var isKept: Bool { kept != nil && kept == installed }
        /// The contents that a failed reload restores.
        var fallback: [UInt8]? { loaded == installed || isKept ? nil : loaded }
    }

    /// Exponential backoff after a failure.
    private struct Retry {
        private(set) var time: ContinuousClock.Instant?
        private var backoff = ReloadGroup.initialBackoff

        func isDue(at now: ContinuousClock.Instant) -> Bool { time.map { now >= $0 } ?? true }

        mutating func fail(at now: ContinuousClock.Instant) {
            time = now + backoff
            backoff = min(backoff * 2, ReloadGroup.maxBackoff)
        }
    }

    static let initialBackoff = Duration.seconds(1)
    static let maxBackoff = Duration.seconds(60)

    private var files: [String: File] = [:]
    private let hasCommand: Bool
    private var needsReload: Bool
    private var reloadRetry = Retry()
    /// Whether the previous files must be restored, because the reload failed with the new ones.
    private var isRestoring = false

    /// - Parameters:
    ///   - hasCommand: whether the files have a reload command.
    ///   - needsReload: whether the agent last stopped between installing files and reloading.
    init(hasCommand: Bool, needsReload: Bool) {
        self.hasCommand = hasCommand
        self.needsReload = needsReload && hasCommand
    }

    func condition(of path: String) -> Condition { files[path]?.condition ?? .waiting }

    /// The version of a file's desired contents, which identifies the contents that a failure
    /// refers to.
    func version(of path: String) -> Int { files[path]?.version ?? 0 }

    /// Whether the service may not have loaded the installed files yet.
    var isReloadDue: Bool { needsReload || isRestoring }

    /// Sets a file's desired contents. New contents reset the backoff, because they may fix the
    /// failure.
    mutating func setDesired(_ contents: [UInt8], at path: String, hasCheck: Bool = false) {
        files[path, default: File()].hasCheck = hasCheck
        var file = files[path] ?? File()
        guard file.desired != contents else { return }
        file.desired = contents
        file.version += 1
        file.retry = Retry()
        file.condition = normalCondition(of: file)
        files[path] = file
    }

    /// The status of a file that has not failed.
    private func normalCondition(of file: File) -> Condition {
        if file.desired != file.installed { return .due }
        return hasCommand && file.desired != file.loaded ? .installed : .upToDate
    }

    /// Stops managing a file, which stays on disk.
    mutating func forget(_ path: String) { files[path] = nil }

    // MARK: - Steps

    func next(at now: ContinuousClock.Instant) -> Step {
        if isRestoring {
            let old = files.compactMapValues(\.fallback)
            return old.isEmpty ? .reload : .restore(old)
        }
        let new = files.filter { $0.value.desired != $0.value.installed }
        let due = new.filter { $0.value.retry.isDue(at: now) }.compactMapValues(\.desired)
        if !due.isEmpty { return .install(due) }
        if needsReload, reloadRetry.isDue(at: now) { return .reload }
        let times = new.values.compactMap(\.retry.time) + (needsReload ? [reloadRetry.time] : [])
        return .wait(until: times.compactMap { $0 }.min())
    }

    /// Records the results of installing these contents. The desired contents may have changed
    /// meanwhile.
    mutating func installed(
        _ contents: [String: [UInt8]], _ results: [String: InstallResult],
        at now: ContinuousClock.Instant
    ) {
        for (path, result) in results {
            guard var file = files[path] else { continue }
            switch result {
            case .unchanged:
                file.installed = contents[path]
                file.loaded = contents[path]
                file.condition = needsReload ? .installed : .upToDate
            case .installed(let before):
                file.loaded = file.loaded ?? before
                file.installed = contents[path]
                file.condition = hasCommand ? .installed : .upToDate
                if hasCommand {
                    needsReload = true
                    reloadRetry = Retry()
                }
            case .failed(let reason):
                file.condition = .failed(reason)
                file.retry.fail(at: now)
            }
            // Newer contents do not inherit the failure or backoff of these.
            if file.desired != contents[path] {
                (file.condition, file.retry) = (normalCondition(of: file), Retry())
            }
            files[path] = file
        }
    }

    mutating func restored(_ paths: some Sequence<String>) {
        for path in paths {
            guard var file = files[path] else { continue }
            file.withdrawn = file.installed
            file.installed = file.loaded
            files[path] = file
        }
    }

    /// Records the result of the reload command; `failure` is nil if it succeeded.
    mutating func reloaded(_ failure: String?, at now: ContinuousClock.Instant) {
        if isRestoring { return finishRestoring(isReloaded: failure == nil) }
        guard let failure else {
            needsReload = false
            reloadRetry = Retry()
            for (path, file) in files where file.installed != nil {
                files[path]?.loaded = file.installed
                files[path]?.kept = nil
                if file.installed == file.desired {
                    files[path]?.condition = .upToDate
                    files[path]?.retry = Retry()
                }
            }
            return
        }
        for (path, file) in files where file.condition == .installed {
            files[path]?.condition = .failed(failure)
            files[path]?.retry.fail(at: now)
        }
        reloadRetry.fail(at: now)
        isRestoring = files.values.contains { $0.fallback != nil }
    }

    /// Records the result of the reload with the previous files.
    private mutating func finishRestoring(isReloaded: Bool) {
        isRestoring = false
        needsReload = false
        for (path, var file) in files {
            if isReloaded {
                if file.isKept { file.loaded = file.installed }
                file.kept = nil
            } else if file.hasCheck, file.withdrawn == file.desired {
                file.kept = file.desired
                file.retry = Retry()
            }
            file.withdrawn = nil
            if file.isKept || file.kept == file.desired {
                needsReload = true
            } else if file.installed != nil, file.installed == file.desired {
                file.condition = .upToDate
            }
            files[path] = file
        }
    }
}
