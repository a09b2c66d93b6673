/// The state machine for the files that share a reload command. It does no I/O: `FileDeployer`
/// executes the step that `next` returns and reports the result.
///
/// A failed reload proves nothing about either version of a file, so every round can try both:
///
/// 1. The new files are checked and installed, and the reload command runs once for all of them.
/// 2. If it fails, the previous files are restored and it runs again.
/// 3. If that fails too, the service may be down because of the previous files. The new files that
///    have a check are installed again, and stay until the next round.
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

    private enum Phase { case idle, reloadingNew, restoring, reloadingOld, keeping }

    /// What has happened to a file's desired contents.
    private enum Progress: Equatable {
        case due
        /// They could not be installed, or have failed their check.
        case rejected(String)
        case installed
        case failedReload(String)
        case loaded
    }

    private struct File {
        var desired: [UInt8]
        /// The contents on disk; nil if they are unknown.
        var installed: [UInt8]?
        var progress: Progress = .due
        /// Incremented whenever the desired contents change.
        var version: Int = 1
        /// For rejected contents.
        var retry = Retry()
        var hasCheck: Bool = false

        var isOnDisk: Bool { desired == installed }
        var isRejected: Bool { if case .rejected = progress { true } else { false } }
        var hasFailedReload: Bool { if case .failedReload = progress { true } else { false } }
    }

    /// Exponential backoff after a failure.
    private struct Retry {
        private(set) var time: ContinuousClock.Instant?
        private var backoff: Duration = ReloadGroup.initialBackoff

        mutating func fail(at now: ContinuousClock.Instant, minPause: Duration = .zero) {
            let pause: Duration = max(backoff, minPause)
            time = now + pause
            backoff = min(pause * 2, ReloadGroup.maxBackoff)
        }
    }

    private static let initialBackoff: Duration = .seconds(1)
    private static let maxBackoff: Duration = .seconds(60)
    /// systemd's defaults of `StartLimitBurst=` and `StartLimitIntervalSec=`.
    private static let startLimit: Int = 5
    private static let startLimitInterval: Duration = .seconds(10)
    private static let maxRunsPerRound: Int = 2

    private let hasCommand: Bool
    private var files: [String: File] = [:]
    /// Files that someone has edited after a failure. They take no part in retries.
    private var edited: [String: File] = [:]
    /// The contents that the service last loaded, by path.
    private var loaded: [String: [UInt8]]
    private var phase: Phase = .idle
    /// Whether the service may not have loaded the installed files yet.
    private(set) var isReloadDue: Bool
    private var roundRetry = Retry()
    private var hasLastRoundFailed: Bool = false
    /// When the latest runs of the command ended.
    private var runs: [ContinuousClock.Instant] = []

    /// - Parameters:
    ///   - hasCommand: whether the files have a reload command.
    ///   - unfinished: the `previousContents` of an agent that stopped while a reload was due.
    init(hasCommand: Bool, unfinished: [String: [UInt8]]? = nil) {
        self.hasCommand = hasCommand
        loaded = unfinished ?? [:]
        isReloadDue = hasCommand && unfinished != nil
    }

    func condition(of path: String) -> Condition {
        switch (files[path] ?? edited[path])?.progress {
        case nil: .waiting
        case .due: .due
        case .rejected(let reason), .failedReload(let reason): .failed(reason)
        case .installed: .installed
        case .loaded: .upToDate
        }
    }

    /// The version of a file's desired contents, which identifies the contents that a failure
    /// refers to.
    func version(of path: String) -> Int { (files[path] ?? edited[path])?.version ?? 0 }

    /// What the file should hold, unless another program has written it.
    func installedContents(of path: String) -> [UInt8]? { files[path]?.installed }

    var isBetweenRounds: Bool { phase == .idle }

    /// The loaded contents that have been replaced, or are about to be.
    var previousContents: [String: [UInt8]] {
        loaded.filter { $1 != files[$0]?.installed || $1 != files[$0]?.desired }
    }

    private var fallbacks: [String: [UInt8]] {
        loaded.filter { path, contents in files[path]?.installed.map { $0 != contents } ?? false }
    }

    private var withdrawn: [String: File] { files.filter { $1.hasFailedReload && !$1.isOnDisk } }

    private var hasFailedReload: Bool { files.values.contains(where: \.hasFailedReload) }

    /// Sets a file's desired contents. New contents reset the backoff, because they may fix the
    /// failure.
    mutating func setDesired(_ contents: [UInt8], at path: String, hasCheck: Bool = false) {
        if var file = edited.removeValue(forKey: path) {
            file.installed = nil
            file.progress = .due
            files[path] = file
        }
        var file: File = files[path] ?? File(desired: contents)
        file.hasCheck = hasCheck
        let replacesFailure: Bool = file.desired != contents && file.hasFailedReload
        if file.desired != contents {
            file.desired = contents
            file.version += 1
            file.retry = Retry()
            file.progress = normalProgress(of: file)
        }
        files[path] = file
        if replacesFailure, !hasFailedReload { roundRetry = Retry() }
    }

    /// Installs a file again that another program has changed or removed.
    mutating func noteOverwrite(of path: String) {
        precondition(phase == .idle, "a round relies on the contents that it has installed")
        files[path]?.installed = nil
        files[path]?.progress = .due
    }

    /// Leaves a file alone until it is rendered again.
    mutating func noteEdit(of path: String) {
        precondition(phase == .idle, "a round relies on the contents that it has installed")
        if let file = files.removeValue(forKey: path) { edited[path] = file }
    }

    func isEdited(_ path: String) -> Bool { edited[path] != nil }

    /// Stops managing a file, which stays on disk.
    mutating func forget(_ path: String) {
        files[path] = nil
        edited[path] = nil
        loaded[path] = nil
    }

    private func normalProgress(of file: File) -> Progress {
        guard file.isOnDisk else { return .due }
        return isReloadDue ? .installed : .loaded
    }

    // MARK: - Steps

    func next(at now: ContinuousClock.Instant) -> Step {
        switch phase {
        case .idle: firstStep(at: now)
        case .reloadingNew, .reloadingOld: .reload
        case .restoring: .restore(fallbacks)
        case .keeping: .install(withdrawn.filter(\.value.hasCheck).mapValues(\.desired))
        }
    }

    private func firstStep(at now: ContinuousClock.Instant) -> Step {
        func dueTime(_ file: File) -> ContinuousClock.Instant? {
            switch file.progress {
            case .due, .installed: now
            case .rejected: file.retry.time
            case .failedReload: roundRetry.time ?? now
            case .loaded: nil
            }
        }
        let reloadTime: ContinuousClock.Instant? = isReloadDue ? roundRetry.time ?? now : nil
        guard let first = (files.values.map(dueTime) + [reloadTime]).compactMap(\.self).min()
        else { return .wait(until: nil) }
        let start: ContinuousClock.Instant = max(first, earliestRound ?? first)
        guard start <= now else { return .wait(until: start) }
        var batch: [String: File] = files.filter { _, file in
            !file.isOnDisk && dueTime(file).map { $0 <= now } == true
        }
        guard !batch.isEmpty else { return .reload }
        // A rejected certificate may pass together with its new key.
        if hasCommand { batch.merge(files.filter(\.value.isRejected)) { $1 } }
        return .install(batch.mapValues(\.desired))
    }

    /// After a failure, a round begins only if the start limit has room for all of its runs.
    private var earliestRound: ContinuousClock.Instant? {
        guard hasLastRoundFailed || hasFailedReload else { return nil }
        return runs.dropLast(Self.startLimit - Self.maxRunsPerRound).last
            .map { $0 + Self.startLimitInterval }
    }

    /// Records the results of installing these contents. The desired contents may have changed
    /// meanwhile.
    mutating func installed(
        _ contents: [String: [UInt8]], _ results: [String: InstallResult],
        at now: ContinuousClock.Instant
    ) {
        precondition(phase == .idle || phase == .keeping, "no installation was requested")
        var hasChanged: Bool = false
        for (path, result) in results where files[path] != nil {
            switch result {
            case .unchanged:
                loaded[path] = loaded[path] ?? contents[path]
                hasChanged = hasChanged || loaded[path] != contents[path]
            case .installed(let before):
                loaded[path] = loaded[path] ?? before
                hasChanged = true
            case .failed: continue
            }
            files[path]?.installed = contents[path]
        }
        let reloadsNow: Bool = hasCommand && hasChanged && phase == .idle
        isReloadDue = isReloadDue || reloadsNow
        for (path, result) in results {
            guard var file = files[path] else { continue }
            // Newer contents do not inherit the failure or backoff of these.
            let isSuperseded: Bool = file.desired != contents[path]
            if case .failed(let reason) = result, !isSuperseded {
                file.progress = .rejected(reason)
                file.retry.fail(at: now)
            } else if phase == .idle || !file.hasFailedReload {
                file.progress = normalProgress(of: file)
            }
            files[path] = file
        }
        phase = reloadsNow ? .reloadingNew : .idle
    }

    /// - Parameter paths: the files that have their previous contents again.
    mutating func restored(_ paths: some Sequence<String>) {
        precondition(phase == .restoring, "no restoration was requested")
        for path in paths {
            guard var file = files[path] else { continue }
            file.installed = loaded[path]
            if file.isOnDisk || file.progress == .installed {
                file.progress = normalProgress(of: file)
            }
            files[path] = file
        }
        phase = .reloadingOld
    }

    /// Records the result of the reload command; `failure` is nil if it succeeded.
    mutating func reloaded(_ failure: String?, at now: ContinuousClock.Instant) {
        precondition(isReloadDue && phase != .restoring && phase != .keeping, "no reload was due")
        runs = runs.suffix(Self.startLimit - 1) + [now]
        if let failure {
            for (path, file) in files where file.progress == .installed {
                files[path]?.progress = .failedReload(failure)
            }
        } else {
            isReloadDue = false
            loaded = files.compactMapValues(\.installed)
            for (path, file) in files where file.isOnDisk { files[path]?.progress = .loaded }
        }
        let hasTriedBoth: Bool = phase == .reloadingOld
        hasLastRoundFailed = failure != nil || hasTriedBoth
        phase = .idle
        if hasTriedBoth {
            // systemd counts its own restarts of the service too, so wait for a whole interval.
            roundRetry.fail(at: now, minPause: Self.startLimitInterval)
            if failure != nil, withdrawn.values.contains(where: \.hasCheck) { phase = .keeping }
        } else if failure == nil {
            if !hasFailedReload { roundRetry = Retry() }
        } else if fallbacks.isEmpty {
            roundRetry.fail(at: now)
        } else {
            phase = .restoring
        }
    }
}
