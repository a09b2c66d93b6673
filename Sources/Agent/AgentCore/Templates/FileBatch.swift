/// Installs files that may pass their checks only together, such as a certificate and its key.
struct FileBatch {
    typealias File = (installer: FileInstaller, contents: [UInt8])

    /// Bounds the search for the one file that makes the others fail.
    private static let maxOmissions: Int = 8

    /// The files that have been neither installed nor rejected for a reason of their own.
    private var pending: [String: File]
    private let group: [FileInstaller]
    private let filesWithCheck: [FileInstaller]
    private let journal: CheckJournal?
    private var results: [String: ReloadGroup.InstallResult] = [:]

    /// Tries all files, then each alone, then all but one of the rest, so that a bad file does not
    /// hold the others back.
    ///
    /// - Parameter group: all files of the reload command. Their checks also judge a file without one.
    static func install(
        _ files: [String: File], among group: [FileInstaller] = [],
        journal: CheckJournal? = nil
    ) async -> [String: ReloadGroup.InstallResult] {
        var batch = FileBatch(
            pending: files, group: group,
            filesWithCheck: group.filter { $0.definition.check != nil }, journal: journal)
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
        // A check of a staged file may compare it with the others, so those are in place by then.
        let staged: [String] = paths.filter { pending[$0]?.installer.checksStagedFile == true }
        for path in paths.filter({ !staged.contains($0) }) + staged where !Task.isCancelled {
            guard let file = pending.removeValue(forKey: path) else { continue }
            results[path] = await place(file)
            if case .installed(let before) = results[path] { placed.append((path, file, before)) }
        }
        guard let reason = await rejection(of: placed.map(\.file.installer)) else {
            for (path, _, _) in placed { journal?.end(path) }
            return
        }
        for (path, file, before) in placed {
            do throws(DefinitionError) {
                try file.installer.restore(before)
                journal?.end(path)
                results[path] = .failed(reason)
                pending[path] = file
            } catch {
                results[path] = .failed("\(reason); the previous file was not restored: \(error)")
            }
        }
    }

    /// Leaves a journal entry only if the destination holds contents that still need a check.
    private func place(_ file: File) async -> ReloadGroup.InstallResult {
        let definition: TemplateDefinition = file.installer.definition
        do throws(DefinitionError) {
            try journal?.recover(definition)
        } catch {
            return .failed(
                "the file has not passed its check, and the previous one was not restored: \(error)"
            )
        }
        let awaitsCheck: Bool = !judges(of: [file.installer]).isEmpty
        let result = await file.installer.place(file.contents, journal: awaitsCheck ? journal : nil)
        if case .failed = result { journal?.end(definition.destination) }
        return result
    }

    /// The files whose checks must still pass once these are in place.
    ///
    /// A key without a check must not replace one that its certificate's check needs. The check of
    /// a missing file would fail whatever the others hold.
    private func judges(of placed: [FileInstaller]) -> [FileInstaller] {
        let own: [FileInstaller] = placed.filter {
            $0.definition.check != nil && !$0.checksStagedFile
        }
        guard placed.contains(where: { $0.definition.check == nil }) else { return own }
        let paths = Set(placed.map(\.definition.destination))
        return own
            + filesWithCheck.filter { !paths.contains($0.definition.destination) && $0.exists }
    }

    /// Runs each of the remaining checks once, and returns the first failure.
    private func rejection(of placed: [FileInstaller]) async -> String? {
        let judges: [FileInstaller] = judges(of: placed)
        guard !judges.isEmpty else { return nil }
        // A check's output can quote any of the files.
        var redactor = ValueRedactor()
        for installer in placed + group { redactor.add(installer.redactor) }
        var seen: Set<TemplateDefinition.Action?> = []
        for var installer in judges
        where installer.checksStagedFile || seen.insert(installer.definition.check).inserted {
            installer.redactor = redactor
            guard let reason = await installer.checkInstalledFile() else { continue }
            let path: String = installer.definition.destination
            let isOwn: Bool = placed.allSatisfy {
                $0.definition.check == installer.definition.check
            }
            return isOwn
                ? reason : "\(reason) (the check of \(path), which has the same reload command)"
        }
        return nil
    }
}
