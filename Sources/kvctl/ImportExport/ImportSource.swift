import FoundationEssentials
import KVClient
import MartletClientCommand
import MartletSettings

/// The values that an import or a rollout is to give to the keys under a prefix.
struct ImportSource {
    /// Where the values come from.
    enum Origin {
        case directory(String)
        case prefix(DirectoryPrefix)
        case backup(Backup)
    }

    /// A file is read only when it is needed, because a directory may not fit into memory.
    enum Content: Equatable, Sendable {
        case file(directory: [UInt8], path: [UInt8])
        case stored(Data)

        func read() throws(CommandFailure) -> Data {
            switch self {
            case .file(let directory, let path):
                Data(try FileIO.read(FileTree.join(directory, path)))
            case .stored(let value): value
            }
        }
    }

    /// A key under the destination prefix, and its new value.
    struct Entry: Sendable {
        let key: [UInt8]
        let content: Content
        let byteCount: Int
    }

    /// What messages call the source and its parts.
    struct Wording {
        let name: String
        /// The argument that names the source.
        let argument: String
        let item: String
        /// What a key of the destination has in the source.
        let counterpart: String
        let skipReason: String
    }

    let wording: Wording
    let destination: DirectoryPrefix
    var entries: [Entry] = []
    /// The number of items that are neither imported nor excluded by the user.
    var skippedCount: Int = 0
    /// The number of items that could not be read. Their errors have been printed.
    var failureCount: Int = 0
    /// Whether the source would leave out a key, which is given without the destination prefix.
    let skips: ([UInt8]) -> Bool

    /// Reads a source, and reports what it leaves out.
    static func read(
        _ origin: Origin, for destination: DirectoryPrefix, _ options: FileTreeOptions,
        _ client: KVClient
    ) async throws -> ImportSource {
        switch origin {
        case .directory(let directory):
            let tree = try options.read(directory)
            let source = ImportSource(tree, in: directory, for: destination)
            try await UnmatchedExclusions(directory: directory, destination: destination.bytes)
                .check(
                    tree.unmatched,
                    sourceKeys: source.entries.map {
                        Array($0.key.dropFirst(destination.bytes.count))
                    },
                    client)
            return source
        case .prefix(let prefix):
            return try await ImportSource(
                prefix, for: destination, excluding: options.exclude, client)
        case .backup(let backup):
            return try await ImportSource(
                backup, for: destination, excluding: options.exclude, client)
        }
    }
}

extension ImportSource {
    fileprivate init(_ tree: FileTree, in directory: String, for destination: DirectoryPrefix) {
        self.init(
            wording: Wording(
                name: directory, argument: "the directory", item: "file", counterpart: "file",
                skipReason: "not a regular file"),
            destination: destination, skippedCount: tree.skipped.count,
            failureCount: tree.failures.count,
            skips: { tree.skips(KeyPathMapping.path(ofKey: $0)) })
        let root: [UInt8] = directory.rawBytes
        for file in tree.files {
            guard let key = destination.key(ofPath: file.path) else {
                Output.printError(
                    "\(String(rawBytes: file.path)): its key would be empty; set --prefix")
                failureCount += 1
                continue
            }
            let content: Content = .file(directory: root, path: file.path)
            entries.append(Entry(key: key, content: content, byteCount: file.byteCount))
        }
    }
}
