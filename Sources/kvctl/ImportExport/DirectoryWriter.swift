import Glibc
import MartletClientCommand
import MartletFileAccess
import MartletSettings

/// Writes the files of an export. Unchanged files are not rewritten. Existing links are followed as
/// `FileDestination` allows, and a key cannot create one.
struct DirectoryWriter {
    private let root: [UInt8]
    /// The directories known to exist, cached to save a system call per key.
    private var directories: Set<[UInt8]> = []
    /// The number of version-control directories that the root itself is in. Nil if files may be
    /// written into further ones.
    private var versionControlDepth: Int?

    /// Creates the directory and its parents.
    init(_ root: [UInt8], includesVersionControl: Bool = false) throws(CommandFailure) {
        guard !root.isEmpty else {
            throw .usage("the directory name is empty; use . for the current one")
        }
        try FileIO.checkDirectoryName(String(rawBytes: root))
        self.root = root
        var end = root.startIndex
        while end < root.endIndex {
            let next =
                root[end...].dropFirst().firstIndex(of: KeyPathMapping.slash) ?? root.endIndex
            end = next
            try makeDirectory(Array(root[..<end]), mayReplaceFile: false)
        }
        if !includesVersionControl { versionControlDepth = Self.versionControlDepth(of: root) }
    }

    /// - Parameter path: the path components, relative to the root.
    /// - Returns: false if the file was skipped as version-control metadata, from which Git and
    ///   others run commands.
    @discardableResult
    mutating func write(_ content: [UInt8], to path: [[UInt8]]) throws(CommandFailure) -> Bool {
        if versionControlDepth != nil, path.contains(where: Self.isVersionControl) { return false }
        var place = root
        for name in path.dropLast() {
            place = FileTree.join(place, name)
            guard directories.contains(place) || !leadsIntoVersionControl(place) else {
                return false
            }
            try makeDirectory(place, mayReplaceFile: true)
        }
        place = FileTree.join(place, path[path.count - 1])
        // The key has children, in this export or an earlier one.
        if Self.kind(place) == S_IFDIR {
            guard !leadsIntoVersionControl(place) else { return false }
            place = FileTree.join(place, KeyPathMapping.ownValue)
        }
        guard !Self.holds(place, content) else { return true }
        let name = String(rawBytes: place)
        if let target = try? FileDestination.regularFile(name), target != name {
            guard !leadsIntoVersionControl(FileDestination.directory(of: target).rawBytes),
                !leadsIntoVersionControl(target.rawBytes)
            else { return false }
        }
        try FileIO.write(content, to: name)
        return true
    }

    /// A checkout can contain a link into its own metadata.
    private func leadsIntoVersionControl(_ path: [UInt8]) -> Bool {
        versionControlDepth.map { Self.versionControlDepth(of: path) > $0 } ?? false
    }

    private static func versionControlDepth(of path: [UInt8]) -> Int {
        (FileIO.realPath(path) ?? []).split(separator: KeyPathMapping.slash)
            .count { isVersionControl(Array($0)) }
    }

    /// The file system may ignore case.
    static func isVersionControl(_ name: [UInt8]) -> Bool {
        FileTree.versionControlNames.contains(name.map { 0x41...0x5a ~= $0 ? $0 | 0x20 : $0 })
    }

    private mutating func makeDirectory(
        _ path: [UInt8], mayReplaceFile: Bool
    ) throws(CommandFailure) {
        guard !directories.contains(path) else { return }
        do { try FileDestination.checkLinks(toDirectory: String(rawBytes: path)) } catch {
            throw FileIO.failure(error)
        }
        if FileIO.withPath(path, { mkdir($0, FileIO.newDirectoryMode) }) != 0 {
            guard errno == EEXIST else {
                throw FileIO.failure("cannot create the directory", String(rawBytes: path))
            }
            switch Self.kind(path) {
            case S_IFDIR: break
            case S_IFREG where mayReplaceFile: try Self.moveIntoDirectory(path)
            default:
                throw CommandFailure(
                    "cannot create the directory \(String(rawBytes: path)): a file of that name exists; move it away"
                )
            }
        }
        directories.insert(path)
    }

    /// Turns the file of a key into a directory's `%value` file, when the key turns out to have
    /// children.
    private static func moveIntoDirectory(_ path: [UInt8]) throws(CommandFailure) {
        let aside = AtomicFile.temporaryPath(beside: String(rawBytes: path)).rawBytes
        let value = FileTree.join(path, KeyPathMapping.ownValue)
        guard rename(path, aside) == 0,
            FileIO.withPath(path, { mkdir($0, FileIO.newDirectoryMode) }) == 0,
            rename(aside, value) == 0
        else {
            throw FileIO.failure(
                "cannot replace the file with a directory at", String(rawBytes: path))
        }
    }

    private static func rename(_ from: [UInt8], _ to: [UInt8]) -> Int32 {
        FileIO.withPath(from) { from in FileIO.withPath(to) { Glibc.rename(from, $0) } }
    }

    /// The file type after following links; nil if the path does not exist.
    private static func kind(_ path: [UInt8]) -> mode_t? {
        var status = stat()
        return FileIO.withPath(path) { stat($0, &status) } == 0 ? status.st_mode & S_IFMT : nil
    }

    private static func holds(_ path: [UInt8], _ content: [UInt8]) -> Bool {
        var status = stat()
        guard FileIO.withPath(path, { stat($0, &status) }) == 0,
            status.st_mode & S_IFMT == S_IFREG, status.st_size == content.count,
            let present = try? FileIO.read(path)
        else { return false }
        return present == content
    }
}
