import ArgumentParser
import FoundationEssentials
import Glibc
import MartletChanges
import MartletClientCommand
import MartletSettings

/// The regular files under a directory, following symbolic links. Names are bytes and need not be
/// UTF-8.
struct FileTree {
    /// A file's relative path and its size.
    struct File: Sendable {
        let path: [UInt8]
        let byteCount: Int
    }

    /// Sorted by path.
    private(set) var files: [File] = []
    /// Entries that are neither directories nor regular files, such as sockets.
    private(set) var skipped: Set<[UInt8]> = []
    private(set) var failures: [String] = []
    /// Version-control metadata that was left out.
    private var excluded: [[UInt8]] = []
    private let includesVersionControl: Bool
    private let exclusions: [PathPattern]
    /// The exclusions that no entry has matched.
    private(set) var unmatched: [PathPattern]

    /// In a worktree or submodule, `.git` is a file.
    static let versionControlNames: Set<[UInt8]> = Set(
        [".git", ".hg", ".svn", ".bzr", ".jj", ".pijul", "_darcs"].map { Array($0.utf8) })

    /// Identifies a directory regardless of the links that lead to it.
    private struct Identity: Equatable {
        let device: dev_t
        let inode: ino_t

        init(_ status: stat) {
            device = status.st_dev
            inode = status.st_ino
        }
    }

    private struct Directory {
        let path: [UInt8]
        /// This directory and its ancestors. A link to one of them is a cycle.
        let chain: [Identity]
    }

    init(
        _ directory: String, includesVersionControl: Bool = false,
        excluding exclusions: [PathPattern] = []
    ) throws(CommandFailure) {
        self.exclusions = exclusions
        unmatched = exclusions
        self.includesVersionControl = includesVersionControl
        let root = directory.rawBytes
        var status = stat()
        guard FileIO.withPath(root, { stat($0, &status) }) == 0 else {
            throw FileIO.failure("cannot read", directory)
        }
        guard status.st_mode & S_IFMT == S_IFDIR else {
            throw CommandFailure(
                "cannot read \(directory): it is not a directory; to take keys from a snapshot, use `kvctl import --from-backup`"
            )
        }
        var waiting = [Directory(path: [], chain: [Identity(status)])]
        while let next = waiting.popLast() { list(next, in: root, &waiting) }
        files.sort { $0.path.precedes($1.path) }
    }

    /// Whether a file at this relative path would be left out, itself or with a parent.
    func skips(_ components: [[UInt8]]) -> Bool {
        var path: [UInt8] = []
        return components.contains { name in
            path = Self.join(path, name)
            let isSkippedByName: Bool =
                !includesVersionControl && Self.versionControlNames.contains(name)
            return skipped.contains(path) || isExcluded(path) || isSkippedByName
        }
    }

    private func isExcluded(_ path: [UInt8]) -> Bool { exclusions.contains { $0.matches(path) } }

    /// A note about the skipped version-control metadata; nil if there was none.
    var exclusionNote: String? {
        guard
            let first = excluded.min(by: { ($0.count, $0.first ?? 0) < ($1.count, $1.first ?? 0) })
        else { return nil }
        return "skipped version-control metadata: \(String(rawBytes: first).shellQuoted)"
            + (excluded.count > 1 ? " and \(excluded.count - 1) more" : "")
            + "; --include-vcs includes it"
    }

    private mutating func list(
        _ directory: Directory, in root: [UInt8], _ waiting: inout [Directory]
    ) {
        let path = Self.join(root, directory.path)
        guard var names = FileIO.names(inDirectory: path) else { return fail("cannot read", path) }
        // A mounted Kubernetes ConfigMap: the files are links into `..data`, and all entries that
        // start with `..` are internal.
        if names.contains(Array("..data".utf8)) {
            names.removeAll { $0.starts(with: [Self.dot, Self.dot]) }
        }
        for name in names { take(name, of: directory, at: Self.join(path, name), &waiting) }
    }

    private mutating func take(
        _ name: [UInt8], of directory: Directory, at path: [UInt8], _ waiting: inout [Directory]
    ) {
        let child = Self.join(directory.path, name)
        guard !isExcluded(child) else { return unmatched.removeAll { $0.matches(child) } }
        guard includesVersionControl || !Self.versionControlNames.contains(name) else {
            return excluded.append(child)
        }
        var status = stat()
        guard FileIO.withPath(path, { stat($0, &status) }) == 0 else {
            return fail("cannot read", path)
        }
        switch status.st_mode & S_IFMT {
        case S_IFDIR:
            let identity = Identity(status)
            guard !directory.chain.contains(identity) else {
                failures.append(
                    "\(String(rawBytes: path)) links to one of its parent directories; remove the link"
                )
                return
            }
            waiting.append(Directory(path: child, chain: directory.chain + [identity]))
        case S_IFREG: files.append(File(path: child, byteCount: Int(status.st_size)))
        default: skipped.insert(child)
        }
    }

    private mutating func fail(_ action: String, _ path: [UInt8]) {
        failures.append(FileIO.failure(action, String(rawBytes: path)).text)
    }

    private static let dot = UInt8(ascii: ".")

    static func join(_ directory: [UInt8], _ name: [UInt8]) -> [UInt8] {
        if directory.isEmpty { return name }
        if name.isEmpty { return directory }
        return directory + (directory.last == UInt8(ascii: "/") ? [] : [UInt8(ascii: "/")]) + name
    }
}

/// The flags of commands that read a directory.
struct FileTreeOptions: ParsableArguments {
    @Flag(help: "Also read version-control metadata, such as .git.")
    var includeVcs: Bool = false

    @Option(
        help: ArgumentHelp(
            "Skip the files, keys and directories that match, as in .gitignore but without \"!\". Can be repeated.",
            valueName: "glob"))
    var exclude: [PathPattern] = []

    /// Lists a directory, and reports what was left out.
    func read(_ directory: String) throws(CommandFailure) -> FileTree {
        let tree = try FileTree(directory, includesVersionControl: includeVcs, excluding: exclude)
        if let note = tree.exclusionNote { Output.note("kvctl: \(note)") }
        for failure in tree.failures { Output.printError(failure) }
        return tree
    }
}
