/// Installs files that may pass their checks only together, such as a certificate and its key.
struct FileBatch {
    typealias File = (installer: FileInstaller, contents: [UInt8])

    /// Bounds the search for the one file that makes the others fail.
    private static let maxOmissions: Int = 8

    /// The files that have been neither installed nor rejected for a reason of their own.
    private var pending: [String: File]
    private let group: [FileInstaller]
    private let lastLoaded: [String: [UInt8]]
    private var results: [String: ReloadGroup.InstallResult] = [:]

    /// Tries all files, then each alone, then all but one of the rest, so that a bad file does not
    /// hold the others back.
    ///
    /// - Parameters:
    ///   - group: all files of the reload command. Their checks also judge a file without one.
    ///   - lastLoaded: the previous contents of files that a killed agent may have left unchecked.
    static func install(
        _ files: [String: File], among group: [FileInstaller] = [],
        lastLoaded: [String: [UInt8]] = [:]
    ) async -> [String: ReloadGroup.InstallResult] {
        var batch = FileBatch(pending: files, group: group, lastLoaded: lastLoaded)
        await batch.attempt(files.keys.sorted())
        guard batch.pending.count > 1 else { return batch.results }
        for path in batch.pending.keys.sorted() { await batch.attempt([path]) }
        for omitted in batch.pending.keys.sorted().prefix(maxOmissions)
        where batch.pending.count > 2 {
            await batch.attempt(batch.pending.keys.sorted().filter { $0 != omitted })
        }
        return batch.results
    }

    private mutating func attempt(_ paths: [String]) async {
        var placed: [(path: String, file: File, before: [UInt8]?)] = []
        for path in paths where !Task.isCancelled {
            guard let file = pending.removeValue(forKey: path) else { continue }
            results[path] = await place(file, at: path)
            if case .installed(let before) = results[path] { placed.append((path, file, before)) }
        }
        guard let reason = await Self.rejection(of: judges(of: placed.map(\.file.installer))) else {
            return
        }
        for (path, file, before) in placed {
            do throws(DefinitionError) {
                try file.installer.restore(before)
                results[path] = .failed(reason)
                pending[path] = file
            } catch {
                results[path] = .failed("\(reason); the previous file was not restored: \(error)")
            }
        }
    }

    private func place(_ file: File, at path: String) async -> ReloadGroup.InstallResult {
        let result: ReloadGroup.InstallResult = await file.installer.place(file.contents)
        if case .failed = result { return result }
        guard let loaded = lastLoaded[path], loaded != file.contents else { return result }
        return .installed(before: loaded)
    }

    /// A key without a check must not replace one that its certificate's check needs. The check of
    /// a missing file would fail whatever the others hold.
    private func judges(of placed: [FileInstaller]) -> [FileInstaller] {
        guard placed.contains(where: { $0.definition.check == nil }) else { return placed }
        return placed + group.filter(\.exists)
    }

    /// Runs each check that reads the destinations once, and returns the first failure.
    private static func rejection(of installers: [FileInstaller]) async -> String? {
        // A check's output can quote any of the files.
        var redactor = ValueRedactor()
        for installer in installers { redactor.add(installer.redactor) }
        var seen: Set<TemplateDefinition.Action?> = []
        for var installer in installers
        where !installer.checksStagedFile && seen.insert(installer.definition.check).inserted {
            installer.redactor = redactor
            if let reason = await installer.runCheck() { return reason }
        }
        return nil
    }
}
