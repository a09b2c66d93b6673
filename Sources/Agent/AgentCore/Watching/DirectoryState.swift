import MartletTextDecoding

/// What is known of one directory's definition files, from scan to scan.
struct DirectoryState {
    /// All files by path. An unreadable directory appears as a failed entry, next to the files that
    /// were read before.
    typealias Files = [ExactText: DefinitionDirectory.Contents]

    let directory: DefinitionDirectory
    private var listing: Result<DefinitionDirectory.Listing, DefinitionError> = .success(.init())
    /// The listed files, and those whose removal has not settled.
    private var paths: Set<String> = []
    /// The entries that have no current contents, with the reason.
    private var unusable: [String: DefinitionError] = [:]
    /// Nil until the first result.
    private var contents: Files?
    private var fault: DefinitionError?

    init(_ directory: DefinitionDirectory) { self.directory = directory }

    /// Lists the directory, and returns the files to refresh before `news`.
    mutating func list(visit: (String) -> Void) -> [LocalInput] {
        listing = Result { () throws(DefinitionError) in try directory.scan(visit: visit) }
        if case .success(let found) = listing { paths.formUnion(found.files) }
        return paths.map(LocalInput.definition)
    }

    /// Returns the files, unless nothing has changed.
    mutating func news(after settled: Set<LocalInput>, in files: SettledFiles) -> Files? {
        switch listing {
        case .success(let found):
            let hasSettled: Bool = paths.contains { settled.contains(.definition($0)) }
            return update(skipping: found.skipped, hasSettled: hasSettled, files)
        case .failure(let error):
            guard error != fault else { return nil }
            fault = error
            var failed: Files = contents ?? [:]
            failed[(error.file + "/").exact] = .failure(error)
            return failed
        }
    }

    private mutating func update(
        skipping skipped: [String: DefinitionError], hasSettled: Bool, _ files: SettledFiles
    ) -> Files? {
        paths = paths.filter { !files.isGone(.definition($0)) }
        var errors: [String: DefinitionError] = skipped.filter { !paths.contains($0.key) }
        for path in paths where files.keepsChanging(.definition(path)) {
            errors[path] = DefinitionError(
                file: path, cause: "the file keeps changing, so it is not read",
                remedy: "stop the program that writes it")
        }
        guard hasSettled || errors != unusable || fault != nil || contents == nil else {
            return nil
        }
        var next: Files = [:]
        for (path, error) in errors { next[path.exact] = .failure(error) }
        for path in paths where errors[path] == nil {
            next[path.exact] = files.file(.definition(path))?.contents
            // At the start, a file that is left out would deregister its services.
            if contents == nil, next[path.exact] == nil { return nil }
        }
        contents = next
        unusable = errors
        fault = nil
        return next
    }
}
