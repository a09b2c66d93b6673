import FoundationEssentials
import Glibc
import MartletFileAccess
import MartletFilePlanning

/// Installs a rendered file: checks a private copy, and then writes it next to the old one, syncs it
/// and renames it.
struct FileInstaller {
    enum Result: Equatable {
        /// Nothing was written, and no check has failed.
        case unchanged
        case installed
        /// The check has failed. Its output may quote secrets.
        case rejected(Command.Outcome)
        case failed(String)
    }

    let definition: TemplateDefinition

    /// A definition that gives a file its present owner and mode, even if it is removed meanwhile.
    static func definition(ofExisting path: String) -> TemplateDefinition {
        var definition = TemplateDefinition(.text(""), destination: path)
        var file = stat()
        definition.access =
            stat(path, &file) == 0
            ? .init(mode: file.st_mode & 0o7777, user: "\(file.st_uid)", group: "\(file.st_gid)")
            : .init(mode: 0o600)
        return definition
    }

    /// The destination after resolving symlinks, so that a symlink is not replaced.
    private var path: String {
        (try? FileDestination.regularFile(definition.destination)) ?? definition.destination
    }

    private var backupPath: String { definition.destination + ".bak" }

    /// The destination's name as a hidden one, in the same directory.
    private var hiddenPath: String {
        let path: String = path
        let slash = path.lastIndex(of: "/").map { path.index(after: $0) } ?? path.startIndex
        return path[..<slash] + ".kvagent.\(path[slash...])"
    }

    /// Where a file is until it is whole. Some programs skip hidden names, and others go by the
    /// extension.
    private var partPath: String { hiddenPath + ".part" }

    /// Whether the check names the staged file. Any other, such as `nginx -t`, reads the destination.
    var checksStagedFile: Bool {
        definition.check?.words.contains { $0.contains(PathPlaceholder.staged) } ?? false
    }

    /// Anything but a readable regular file counts as missing.
    func read() -> FileContents {
        guard let file = try? Self.regularFile(definition.destination),
            let data = try? Data(contentsOf: URL(filePath: file))
        else { return .missing }
        return .bytes(Array(data))
    }

    /// Whether the destination is a regular file with these contents.
    func holds(_ contents: [UInt8]) -> Bool {
        guard let file = try? Self.regularFile(definition.destination) else { return false }
        return (try? FileBytes.read(file, maxBytes: contents.count)) == contents
    }

    /// Replaces the destination, unless a check of the staged file fails.
    func place(_ contents: [UInt8]) async -> Result {
        do throws(DefinitionError) {
            let file: String = try Self.regularFile(definition.destination)
            // A killed agent of 0.11.0 may have left unchecked contents here, which Traefik loads.
            unlink(hiddenPath)
            let before = (try? Data(contentsOf: URL(filePath: file))).map { Array($0) }
            if before == contents {
                try applyAccess(to: path, like: path)
                if definition.keepsBackup { restrictBackup() }
                return .unchanged
            }
            try createDirectory()
            if checksStagedFile, let failure = await check(copyOf: contents) { return failure }
            let staged = try stage(contents)
            defer { staged.discard() }
            if let before, definition.keepsBackup { try backUp(before) }
            try commit(staged, contents)
            return .installed
        } catch {
            return .failed("\(error)")
        }
    }

    /// Checks the destination as it is.
    func checkInstalledFile() async -> Result {
        guard checksStagedFile else { return await runCheck(on: path) ?? .unchanged }
        do {
            return try await check(copyOf: Array(Data(contentsOf: URL(filePath: path))))
                ?? .unchanged
        } catch {
            return .failed("\(error)")
        }
    }

    /// Checks contents with the owner and mode that the destination would have. Nil if they pass.
    private func check(copyOf contents: [UInt8]) async -> Result? {
        do {
            let copy: StagedCopy = try StagedCopy(of: path, content: contents)
            defer { copy.remove() }
            try applyAccess(to: copy.path, like: path)
            return await runCheck(on: copy.path)
        } catch {
            return .failed("\(error)")
        }
    }

    /// Runs the check command; returns its failure, or nil if it succeeds.
    private func runCheck(on file: String) async -> Result? {
        guard let check = definition.check else { return nil }
        let words = check.inserting(path: file, for: PathPlaceholder.staged).words
        let outcome = await Command.run(words, timeout: check.timeout)
        return outcome.isSuccess ? nil : .rejected(outcome)
    }

    /// Restores earlier contents without running the check command. Nil removes the file.
    func restore(_ contents: [UInt8]?) throws(DefinitionError) {
        guard let contents else {
            let path: String = path
            guard unlink(path) == 0 || errno == ENOENT else {
                throw Self.fault("cannot be removed", path)
            }
            return
        }
        let staged = try stage(contents)
        defer { staged.discard() }
        try commit(staged, contents)
    }

    // MARK: - Files

    private static func regularFile(_ path: String) throws(DefinitionError) -> String {
        do { return try FileDestination.regularFile(path) } catch { throw fault(error) }
    }

    private func createDirectory() throws(DefinitionError) {
        let path: String = path
        guard let slash = path.lastIndex(of: "/"), slash != path.startIndex else { return }
        do {
            try FileManager.default.createDirectory(
                atPath: String(path[..<slash]), withIntermediateDirectories: true)
        } catch {
            throw DefinitionError(file: path, cause: "cannot create the file's directory: \(error)")
        }
    }

    private func stage(_ contents: [UInt8]) throws(DefinitionError) -> AtomicFile {
        let file: AtomicFile
        do throws(FileError) {
            file = try AtomicFile(path, isPrivate: true, stagingPath: partPath)
            try file.write(contents)
            try file.stage(isSynced: true)
        } catch {
            throw Self.fault(error)
        }
        try applyAccess(to: partPath, like: path)
        return file
    }

    private func commit(_ staged: AtomicFile, _ contents: [UInt8]) throws(DefinitionError) {
        if definition.isWrittenInPlace { return try overwrite(with: contents) }
        do throws(FileError) {
            try staged.commit(isSynced: true)
        } catch {
            // Once the file is in place, its check and reload must run.
            if error.operation != .syncDirectory { throw Self.fault(error) }
        }
    }

    /// Gives the backup the owner of the current file, and at most its mode and the template's.
    private func backUp(_ contents: [UInt8]) throws(DefinitionError) {
        let backupPath: String = try Self.regularFile(backupPath)
        do throws(FileError) {
            try AtomicFile.write(contents, to: backupPath, isPrivate: true, isSynced: true)
        } catch {
            throw Self.fault(error)
        }
        var original = stat()
        // If the owner cannot be set, the backup stays private.
        guard stat(path, &original) == 0, lchown(backupPath, original.st_uid, original.st_gid) == 0
        else { return }
        chmod(backupPath, original.st_mode & (definition.access.mode ?? 0o777) & 0o777)
    }

    /// Tightens a backup that an earlier version, or an earlier `perms`, left too open.
    private func restrictBackup() {
        var file = stat()
        var backup = stat()
        guard stat(path, &file) == 0, lstat(backupPath, &backup) == 0,
            backup.st_mode & S_IFMT == S_IFREG
        else { return }
        let allowed: mode_t = backup.st_gid == file.st_gid ? 0o777 : 0o700
        chmod(backupPath, backup.st_mode & file.st_mode & allowed)
    }

    /// Writes into the destination itself, after giving it the staged file's owner and mode.
    private func overwrite(with contents: [UInt8]) throws(DefinitionError) {
        let descriptor = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw Self.fault("cannot be written", path) }
        defer { close(descriptor) }
        try applyAccess(to: path, like: partPath)
        guard ftruncate(descriptor, 0) == 0 else { throw Self.fault("cannot be written", path) }
        do { try FileBytes.write(contents, to: descriptor, name: path) } catch {
            throw Self.fault(error)
        }
        guard fsync(descriptor) == 0 else { throw Self.fault("cannot be synced to disk", path) }
    }

    private static func fault(_ error: FileError) -> DefinitionError {
        let action =
            switch error.operation {
            case .open, .read, .write: "written"
            case .sync, .syncDirectory: "synced to disk"
            case .rename: "replaced"
            }
        return DefinitionError(
            file: error.path, cause: "the file cannot be \(action): \(error.reason)",
            remedy: error.operation == .rename && error.code == EBUSY
                ? "it is a bind mount, so add in_place: true to its template" : "")
    }

    private static func fault(_ what: String, _ path: String) -> DefinitionError {
        DefinitionError(file: path, cause: "the file \(what): \(String(cString: strerror(errno)))")
    }

    // MARK: - Ownership and mode

    /// Sets the owner and mode from the template definition, or else from the old file.
    private func applyAccess(to target: String, like old: String) throws(DefinitionError) {
        var now = stat()
        guard stat(target, &now) == 0 else { throw Self.fault("cannot be inspected", target) }
        var model = stat()
        let hasModel = stat(old, &model) == 0
        let access = definition.access
        let user = try access.user.map(Self.user) ?? (hasModel ? model.st_uid : now.st_uid)
        let group = try access.group.map(Self.group) ?? (hasModel ? model.st_gid : now.st_gid)
        if user != now.st_uid || group != now.st_gid, chown(target, user, group) != 0 {
            throw Self.fault("cannot be given its owner", target)
        }
        let mode = access.mode ?? (hasModel ? model.st_mode & 0o7777 : 0o644)
        // `chown` may have cleared the setuid and setgid bits.
        if mode != now.st_mode & 0o7777 || user != now.st_uid, chmod(target, mode) != 0 {
            throw Self.fault("cannot be given its mode", target)
        }
    }

    private static func user(_ name: String) throws(DefinitionError) -> uid_t {
        if let number = uid_t(name) { return number }
        guard let entry = getpwnam(name) else {
            throw DefinitionError(cause: "the user \(name) does not exist on this node")
        }
        return entry.pointee.pw_uid
    }

    private static func group(_ name: String) throws(DefinitionError) -> gid_t {
        if let number = gid_t(name) { return number }
        guard let entry = getgrnam(name) else {
            throw DefinitionError(cause: "the group \(name) does not exist on this node")
        }
        return entry.pointee.gr_gid
    }
}
