import ArgumentParser
import ClientCommand
import Glibc
import Settings

/// The regular files below a folder, links followed. Names are bytes; they need not be UTF-8.
struct FileTree {
    /// A file's path relative to the folder, and its size.
    struct File: Sendable {
        let path: [UInt8]
        let byteCount: Int
    }

    /// Sorted by path.
    private(set) var files: [File] = []
    /// What is neither a folder nor a regular file, such as sockets.
    private(set) var skipped: [[UInt8]] = []
    private(set) var failures: [String] = []
    /// Version-control metadata that was left out.
    private var excluded: [[UInt8]] = []
    private let includesVersionControl: Bool

    /// In a worktree or submodule, `.git` is a file.
    static let versionControlNames: Set<[UInt8]> = Set(
        [".git", ".hg", ".svn", ".bzr", ".jj", ".pijul", "_darcs"].map { Array($0.utf8) })

    /// Tells one folder from another, whatever links lead there.
    private struct Identity: Equatable {
        let device: dev_t
        let inode: ino_t

        init(_ status: stat) {
            device = status.st_dev
            inode = status.st_ino
        }
    }

    private struct Folder {
        let path: [UInt8]
        /// This folder and all around it: a link back to one of them would never end.
        let chain: [Identity]
    }

    init(_ folder: String, includesVersionControl: Bool = false) throws(CommandFailure) {
        self.includesVersionControl = includesVersionControl
        let root = folder.rawBytes
        var status = stat()
        guard FileIO.withPath(root, { stat($0, &status) }) == 0 else {
            throw FileIO.failure("can't read", folder)
        }
        guard status.st_mode & S_IFMT == S_IFDIR else {
            throw CommandFailure("can't read \(folder): it is no folder")
        }
        var waiting = [Folder(path: [], chain: [Identity(status)])]
        while let next = waiting.popLast() { list(next, in: root, &waiting) }
        files.sort { Self.precedes($0.path, $1.path) }
    }

    /// Says which version-control metadata was left out; nil if none.
    var exclusionNote: String? {
        guard
            let first = excluded.min(by: { ($0.count, $0.first ?? 0) < ($1.count, $1.first ?? 0) })
        else { return nil }
        return "skipped version-control metadata: \(String(rawBytes: first).shellQuoted)"
            + (excluded.count > 1 ? " and \(excluded.count - 1) more" : "")
            + "; --include-vcs includes it"
    }

    private mutating func list(_ folder: Folder, in root: [UInt8], _ waiting: inout [Folder]) {
        let path = Self.join(root, folder.path)
        guard var names = FileIO.names(inDirectory: path) else { return fail("can't read", path) }
        // A ConfigMap in a container: the files are links into a folder that `..data` names, and
        // what begins like it belongs to the machinery.
        if names.contains(Array("..data".utf8)) {
            names.removeAll { $0.starts(with: [Self.dot, Self.dot]) }
        }
        for name in names { take(name, of: folder, at: Self.join(path, name), &waiting) }
    }

    private mutating func take(
        _ name: [UInt8], of folder: Folder, at path: [UInt8], _ waiting: inout [Folder]
    ) {
        let child = Self.join(folder.path, name)
        guard includesVersionControl || !Self.versionControlNames.contains(name) else {
            return excluded.append(child)
        }
        var status = stat()
        guard FileIO.withPath(path, { stat($0, &status) }) == 0 else {
            return fail("can't read", path)
        }
        switch status.st_mode & S_IFMT {
        case S_IFDIR:
            let identity = Identity(status)
            guard !folder.chain.contains(identity) else {
                failures.append("\(String(rawBytes: path)) leads back to a folder around it")
                return
            }
            waiting.append(Folder(path: child, chain: folder.chain + [identity]))
        case S_IFREG: files.append(File(path: child, byteCount: Int(status.st_size)))
        default: skipped.append(child)
        }
    }

    private mutating func fail(_ action: String, _ path: [UInt8]) {
        failures.append(FileIO.failure(action, String(rawBytes: path)).text)
    }

    private static let dot = UInt8(ascii: ".")

    private static func precedes(_ left: [UInt8], _ right: [UInt8]) -> Bool {
        // Both are read up to the shorter one's end.
        let order = left.withUnsafeBytes { left in
            right.withUnsafeBytes { right in
                let count = min(left.count, right.count)
                guard count > 0, let first = left.baseAddress, let second = right.baseAddress
                else { return Int32(0) }
                return memcmp(first, second, count)
            }
        }
        return order == 0 ? left.count < right.count : order < 0
    }

    static func join(_ folder: [UInt8], _ name: [UInt8]) -> [UInt8] {
        if folder.isEmpty { return name }
        if name.isEmpty { return folder }
        return folder + (folder.last == UInt8(ascii: "/") ? [] : [UInt8(ascii: "/")]) + name
    }
}

/// The flag of commands that read a directory.
struct FileTreeOptions: ParsableArguments {
    @Flag(help: "Also read version-control metadata, such as .git.")
    var includeVcs: Bool = false

    /// Lists a directory, and reports what was left out.
    func read(_ folder: String) throws(CommandFailure) -> FileTree {
        let tree = try FileTree(folder, includesVersionControl: includeVcs)
        if let note = tree.exclusionNote { Output.note("kvctl: \(note)") }
        for failure in tree.failures { Output.complain(failure) }
        return tree
    }
}
