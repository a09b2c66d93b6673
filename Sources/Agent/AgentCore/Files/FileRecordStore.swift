import Glibc
import MartletFileAccess
import MartletFilePlanning

/// Keeps each destination's `FileRecord` under `--state`.
///
/// `files` lists the records at rest, so it changes only with the definitions. 0.8.0 kept unfinished
/// work there too. That is now in `files-unfinished`, a `FileJournal`, whose records take precedence.
struct FileRecordStore {
    private let list: LocalCacheFile
    private var journal: FileJournal
    private var released: ReleasedFileRecords
    /// Whether another process owns the directory.
    private let isReadOnly: Bool
    private(set) var records: [String: FileRecord] = [:]
    /// Whether both files have the `records`. Otherwise the next save writes all of them.
    private var isSaved: Bool = false

    init(directory: String, isReadOnly: Bool) {
        list = LocalCacheFile(path: directory + "/files", isPrivate: true)
        journal = FileJournal(path: directory + "/files-unfinished")
        released = ReleasedFileRecords(directory: directory)
        self.isReadOnly = isReadOnly
        for (path, line) in list.read() ?? [] { records[path] = FileRecord(encoded: line) }
        records.merge(journal.read()) { $1 }
        records = records.filter { !$1.isFinished || access($0, F_OK) == 0 }
    }

    /// The record with which to adopt a file.
    mutating func record(of definition: TemplateDefinition) -> FileRecord? {
        var record: FileRecord? = released.take(definition) ?? records[definition.destination]
        // The owner's check may be running.
        if isReadOnly { record?.beforeCheck = nil }
        return record
    }

    /// Saves these records atomically, and deletes those of the `removed` paths.
    mutating func save(_ changes: [String: FileRecord], removing removed: [String] = [])
        throws(FileError)
    {
        var changed: [String: FileRecord] = changes.filter { records[$0] != $1 }
        guard !changed.isEmpty || !removed.isEmpty else { return }
        let isListCurrent: Bool =
            removed.isEmpty && changed.allSatisfy { records[$0]?.atRest == $1.atRest }
        records.merge(changed) { $1 }
        for path in removed { changed[path] = records.removeValue(forKey: path)?.atRest }
        guard !isReadOnly else { return }
        let wasSaved: Bool = exchange(&isSaved, with: false)
        // The journal goes first, or a kill could leave an edited command listed as having run.
        try journal.save(wasSaved ? changed : records.merging(changed) { $1 })
        if !isListCurrent || !wasSaved {
            try list.write(records.map { (key: $0, payload: $1.atRest.encoded) })
        }
        isSaved = true
        released.removeTaken()
    }
}
