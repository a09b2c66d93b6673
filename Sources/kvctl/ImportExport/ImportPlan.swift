import ClientCommand
import FoundationEssentials
import KVClient
import Settings

/// The files that an import must write, because their content differs from the store.
struct ImportPlan {
    struct Change: Equatable, Sendable {
        let file: [UInt8]
        let key: [UInt8]
        let byteCount: Int
        let isNew: Bool
    }

    /// A file with its key.
    private struct Source: Sendable {
        let file: FileTree.File
        let key: [UInt8]
    }

    let directory: [UInt8]
    let prefix: DirectoryPrefix
    private(set) var changes: [Change] = []
    private(set) var unchangedCount = 0
    private(set) var failures: [String] = []

    init(directory: [UInt8], prefix: DirectoryPrefix) {
        self.directory = directory
        self.prefix = prefix
    }

    /// Compares the files with the store, reading only their keys.
    mutating func compare(_ files: [FileTree.File], with client: KVClient) async throws {
        var sources: [Source] = []
        for file in files {
            if let key = prefix.key(ofPath: file.path) {
                sources.append(Source(file: file, key: key))
            } else {
                failures.append(
                    "\(String(rawBytes: file.path)): its key would be empty; set --prefix")
            }
        }
        let folder = directory
        let batches = Batches.of(sources, byteCount: \.file.byteCount)
        try await Batches.forEach(batches) { batch in
            try await Self.compare(batch, in: folder, with: client)
        } take: { result in
            changes += result.changes
            failures += result.failures
            unchangedCount += result.unchangedCount
        }
    }

    private struct Comparison: Sendable {
        var changes: [Change] = []
        var failures: [String] = []
        var unchangedCount = 0
    }

    private static func compare(
        _ sources: [Source], in directory: [UInt8], with client: KVClient
    ) async throws -> Comparison {
        var result = Comparison()
        let stored = try await client.values(of: sources.map(\.key))
        for source in sources {
            do throws(CommandFailure) {
                let content = try FileIO.read(FileTree.join(directory, source.file.path))
                let present = stored[Data(source.key)]
                if let present, present.elementsEqual(content) {
                    result.unchangedCount += 1
                } else {
                    result.changes.append(
                        Change(
                            file: source.file.path, key: source.key, byteCount: content.count,
                            isNew: present == nil))
                }
            } catch {
                result.failures.append(error.text)
            }
        }
        return result
    }

    func content(_ change: Change) throws(CommandFailure) -> [UInt8] {
        try FileIO.read(FileTree.join(directory, change.file))
    }
}
