import Glibc
import MartletClientCommand
import MartletFileAccess
import MartletSettings

/// A directory with one file per key, all of which change together.
///
/// The link `..data` names the current version of the files. Every visible file is a link through
/// it, so replacing that one link changes them all. A link's target also shows that kvctl wrote it,
/// and nothing else is ever replaced or removed. Afterwards each changed file's link is replaced by
/// an equal one, for programs that read the file which an inotify event names.
///
/// Programs watch and walk this directory, so it holds as little else as possible:
///
/// - Versions and links are prepared in one permanent subdirectory. A watch of the directory itself
///   therefore gets one event for a hidden name, `..data`.
/// - A replaced version is removed before the program is told of the change, and one more event in
///   the directory itself follows. A program that walks it at each event ends with the new files.
/// - The copy for a check is made elsewhere; see `StagedCopy`.
///
/// The versions cannot be outside, because the directory may be all that a container has mounted.
struct SyncedDirectory {
    /// File contents by relative path.
    typealias Files = [[UInt8]: [UInt8]]

    private static let slash: UInt8 = KeyPathMapping.slash
    private static let currentLink: [UInt8] = Array("..data".utf8)
    /// Begins the name of `versions`, and that of each version which 0.10.0 has left beside it.
    private static let ownPrefix: [UInt8] = Array("..martlet-".utf8)
    private static let versions: [UInt8] = ownPrefix + "versions".utf8
    /// Where a file or a link is made, before it is moved into place.
    private static let scratch: [UInt8] = FileTree.join(versions, Array(".new".utf8))
    /// How long a replaced version stays. A reader that has just followed `..data` is still in it.
    private static let retention: Duration = .milliseconds(100)
    /// One sync of the file system is faster than many, but also waits for other programs' writes.
    private static let maxSeparateSyncs: Int = 32
    /// PATH_MAX, less room for the directory's own path and for the way up to `..data`.
    private static let maxPathBytes: Int = 1_024

    let path: String
    /// Holds the lock that excludes a second writer.
    private var root: OpenDirectory?
    private var current: OpenDirectory?
    private var written: Files = [:]
    /// The paths that may have a link.
    private var oldPaths: Set<[UInt8]> = []
    /// The link whose renewal ends the last change. It is that of a changed file if the directory
    /// itself has one, because Kratos pauses for a second at an event for `..data`.
    private var closingLink: [UInt8] = currentLink

    init(_ path: String) { self.path = path }

    /// The files for these keys, named as by `kvctl export`. A later prefix replaces a whole file.
    static func files(for prefixes: [PrefixValues], omissions: inout [Omission]) -> Files {
        var files: Files = [:]
        for prefix in prefixes {
            for (key, value) in prefix.values {
                let parts = KeyPathMapping.path(ofKey: Array(key[prefix.prefix.count...]))
                let path = Array(parts.joined(separator: [slash]))
                if let reason = omissionReason(for: parts, pathBytes: path.count) {
                    omissions.append(Omission(key: key, reason: reason, remedy: "rename it"))
                } else {
                    files[path] = value
                }
            }
        }
        for directory in directories(of: files.keys) {
            if let value = files.removeValue(forKey: directory) {
                files[FileTree.join(directory, KeyPathMapping.ownValue)] = value
            }
        }
        return files
    }

    private static func omissionReason(for parts: [[UInt8]], pathBytes: Int) -> String? {
        if pathBytes > maxPathBytes { return "its path exceeds \(maxPathBytes) bytes" }
        if parts[0] == currentLink || parts[0].starts(with: ownPrefix) {
            return "kvctl uses that name itself"
        }
        // Git and others run commands from their metadata.
        let isMetadata: Bool = parts.contains(where: DirectoryWriter.isVersionControl)
        return isMetadata ? "it would be version-control metadata" : nil
    }

    /// The directories that contain these paths, each after its own parent.
    private static func directories(of paths: some Sequence<[UInt8]>) -> [[UInt8]] {
        var found: Set<[UInt8]> = []
        for path in paths {
            var rest: ArraySlice<UInt8> = path[...]
            while let end = rest.lastIndex(of: slash), found.insert(Array(rest[..<end])).inserted {
                rest = rest[..<end]
            }
        }
        return found.sorted { $0.count < $1.count }
    }

    /// The target of the link at this path.
    private static func target(of path: [UInt8]) -> [UInt8] {
        Array(String(repeating: "../", count: path.count { $0 == slash }).utf8)
            + FileTree.join(currentLink, path)
    }

    // MARK: - Writing

    /// Makes these files the directory's content. Call `removeReplacedVersions` afterwards.
    mutating func write(_ files: Files) throws(CommandFailure) {
        let root: OpenDirectory = try openRoot()
        let directories: [[UInt8]] = Self.directories(of: files.keys)
        let unlinked: [[UInt8]] = files.keys.filter { !Self.isOwnLink($0, root) }
        guard current == nil || !unlinked.isEmpty || files != written else { return }
        try checkForOtherFiles(at: unlinked, files, directories, root)

        let previous: Files = current == nil ? existingFiles ?? [:] : written
        root.makeDirectory(Self.versions, mode: root.mode(Self.currentLink, if: S_IFDIR))
        let name: [UInt8] = FileTree.join(
            Self.versions, Array(String(UInt64.random(in: 0 ... .max), radix: 16).utf8))
        do throws(CommandFailure) {
            let version: OpenDirectory = try writeVersion(name, files, directories, root)
            // A link that is made now leads nowhere until the switch, so its file appears with it.
            for directory in directories { root.makeDirectory(directory) }
            for path in unlinked { _ = Self.link(path, root) }
            oldPaths.formUnion(unlinked)
            try Self.replace(Self.currentLink, withLinkTo: name, root)
            current = version
            written = files
        } catch {
            removeLinks(except: current == nil ? nil : written, root)
            for leftover in [name, Self.scratch] { root.removeTree(leftover) }
            throw error
        }
        // These come first, because Kratos pauses for a second at each file that it cannot read.
        let changed: Set<[UInt8]> = Set(files.keys.filter { files[$0] != previous[$0] }).union(
            unlinked)
        closingLink = changed.first { !$0.contains(Self.slash) } ?? Self.currentLink
        var remaining: Set<[UInt8]> = changed
        for path in changed where Self.isOwnLink(path, root) {
            let link: [UInt8] = Self.target(of: path)
            // The last step tries again, and reports a failure.
            guard (try? Self.replace(path, withLinkTo: link, root)) != nil else {
                break
            }
            remaining.remove(path)
        }
        removeLinks(except: files, root)
        oldPaths = Set(files.keys)
        // Until now, an identical file or an old link or directory may have been in the way.
        for directory in directories { root.makeDirectory(directory) }
        for path in remaining {
            try Self.replace(path, withLinkTo: Self.target(of: path), root)
        }
    }

    func stage(_ files: Files) throws(StagedCopy.Failure) -> StagedCopy {
        try StagedCopy(of: path, directories: Self.directories(of: files.keys), files: files)
    }

    /// What this or an earlier run has published.
    var existingFiles: Files? {
        OpenDirectory(FileTree.join(path.rawBytes, Self.currentLink)).map { version in
            version.files.reduce(into: [:]) { $0[$1] = try? FileIO.read(version.describe($1)) }
        }
    }

    /// Whether this or an earlier run has published any file.
    var hasFiles: Bool {
        OpenDirectory(FileTree.join(path.rawBytes, Self.currentLink))?.names.isEmpty == false
    }

    /// Removes all versions but the current one. A program that walks the directory would find their
    /// deleted files and old values.
    func removeReplacedVersions() async throws(CommandFailure) {
        guard let root, case let replaced = Self.replacedVersions(root), !replaced.isEmpty else {
            return
        }
        try? await Task.sleep(for: Self.retention)
        replaced.forEach(root.removeTree)
        guard let target = root.linkTarget(closingLink) else { return }
        try Self.replace(closingLink, withLinkTo: target, root)
    }

    private static func allVersions(_ root: OpenDirectory) -> [[UInt8]] {
        root.names.filter { $0.starts(with: ownPrefix) && $0 != versions }
            + (OpenDirectory(versions, in: root)?.names ?? []).map { FileTree.join(versions, $0) }
    }

    private static func replacedVersions(_ root: OpenDirectory) -> [[UInt8]] {
        let current: [UInt8]? = root.linkTarget(currentLink)
        return allVersions(root).filter { $0 != current }
    }

    /// Creates and locks the directory, and finds what an earlier run has left in it.
    private mutating func openRoot() throws(CommandFailure) -> OpenDirectory {
        if let root, root.isAtItsPath { return root }
        self = SyncedDirectory(path)
        _ = try DirectoryWriter(path.rawBytes)
        guard let root = OpenDirectory(path.rawBytes) else {
            throw FileIO.failure("cannot open", path)
        }
        guard flock(root.descriptor, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK else {
            throw CommandFailure(
                "another kvctl keeps \(path) up to date; stop it, or choose another directory")
        }
        guard
            root.kind(Self.currentLink) == nil
                || root.linkTarget(Self.currentLink)?.starts(with: Self.ownPrefix) == true
        else { throw Self.conflict(Self.currentLink, root) }
        guard [nil, S_IFDIR].contains(root.kind(Self.versions)) else {
            throw Self.conflict(Self.versions, root)
        }
        oldPaths = Set(Self.allVersions(root).flatMap { OpenDirectory($0, in: root)?.files ?? [] })
        self.root = root
        return root
    }

    /// Throws if something that kvctl did not write is in the way. A file that already has the
    /// right content, as after `kvctl export`, is taken over.
    private func checkForOtherFiles(
        at unlinked: [[UInt8]], _ files: Files, _ directories: [[UInt8]], _ root: OpenDirectory
    ) throws(CommandFailure) {
        for directory in directories where ![nil, S_IFDIR].contains(root.kind(directory)) {
            guard Self.isOwnLink(directory, root) else { throw Self.conflict(directory, root) }
        }
        for path in unlinked {
            let isReplaceable: Bool =
                switch root.kind(path) {
                case nil: true
                case S_IFREG: (try? FileIO.read(root.describe(path))) == files[path]
                case S_IFDIR:
                    OpenDirectory(path, in: root)?.files.allSatisfy {
                        Self.isOwnLink(FileTree.join(path, $0), root)
                    } ?? false
                default: false
                }
            guard isReplaceable else { throw Self.conflict(path, root) }
        }
    }

    /// Unchanged files are hard links to the current version, and keep their modification time. Every
    /// path keeps its mode.
    private func writeVersion(
        _ name: [UInt8], _ files: Files, _ directories: [[UInt8]], _ root: OpenDirectory
    ) throws(CommandFailure) -> OpenDirectory {
        let version: OpenDirectory = try Self.makeTree(name, directories, root)
        var created: [[UInt8]] = directories + [Array(".".utf8), Array("..".utf8)]
        for (path, content) in files {
            if let current, written[path] == content, version.hardLink(path, from: current) {
                continue
            }
            // A program that watches the whole tree must not find half of a file.
            root.remove(Self.scratch)
            try root.createFile(Self.scratch, content, mode: root.mode(path, if: S_IFREG))
            guard root.rename(Self.scratch, to: FileTree.join(name, path)) else {
                throw version.failure("cannot create", path)
            }
            created.append(path)
        }
        // After a power failure, the link must not lead to empty or missing files.
        if created.count > Self.maxSeparateSyncs {
            try root.syncFileSystem()
        } else {
            for path in created { try version.sync(path) }
        }
        return version
    }

    private static func makeTree(_ name: [UInt8], _ directories: [[UInt8]], _ root: OpenDirectory)
        throws(CommandFailure) -> OpenDirectory
    {
        func mode(_ path: [UInt8]) -> mode_t? {
            root.mode(FileTree.join(currentLink, path), if: S_IFDIR)
        }
        guard root.makeDirectory(name, mode: mode(Array(".".utf8))),
            let top = OpenDirectory(name, in: root)
        else {
            throw FileIO.failure("cannot write to", String(rawBytes: root.path))
        }
        for directory in directories where !top.makeDirectory(directory, mode: mode(directory)) {
            throw top.failure("cannot create", directory)
        }
        return top
    }

    /// Removes the links of old paths that are not among these files, and the directories that
    /// this leaves empty.
    private func removeLinks(except files: Files?, _ root: OpenDirectory) {
        let stale: [[UInt8]] = oldPaths.filter { path in
            let isNeeded: Bool =
                files.map { $0[path] != nil }
                ?? (root.kind(FileTree.join(Self.currentLink, path)) != nil)
            return !isNeeded && Self.isOwnLink(path, root)
        }
        for path in stale { root.remove(path) }
        for directory in Self.directories(of: stale).reversed() {
            root.remove(directory, flags: AT_REMOVEDIR)
        }
    }

    private static func isOwnLink(_ path: [UInt8], _ root: OpenDirectory) -> Bool {
        root.linkTarget(path) == target(of: path)
    }

    private static func link(_ path: [UInt8], _ root: OpenDirectory) -> Bool {
        root.symbolicLink(path, to: target(of: path))
    }

    private static func replace(_ path: [UInt8], withLinkTo target: [UInt8], _ root: OpenDirectory)
        throws(CommandFailure)
    {
        root.remove(scratch)
        guard root.symbolicLink(scratch, to: target), root.rename(scratch, to: path) else {
            throw root.failure("cannot create the link", path)
        }
    }

    private static func conflict(_ path: [UInt8], _ root: OpenDirectory) -> CommandFailure {
        CommandFailure(
            "\(root.describe(path)) is in the way, and kvctl did not write it; move it away, "
                + "and then restart kvctl or wait for the next change")
    }
}
